//! `/connector-plugins`: the classes, their options, and validation. Tools build their forms from these responses.

use std::collections::BTreeSet;

use mainstem_convert::{CONVERTERS, PREDICATES, TRANSFORMS};
use mainstem_plugin::{InvalidOption, OptionDef, OptionType, Properties};
use mainstem_web::{Json, Path, Query};
use serde_json::{Value, json};

use super::body::Given;
use super::{Call, Reply, VERSION};
use crate::error::RequestError;
use crate::plan::secrets::HIDDEN;
use crate::plan::{Section, check, classes};

/// Stands in for an option that has a problem, but no row in a table.
const UNLISTED: OptionDef = OptionDef::optional("", OptionType::String, "");

pub(super) async fn list(call: Call, query: Query) -> Json<Value> {
    let connectors = call.service.environment.connectors.iter();
    let mut all: Vec<_> = connectors
        .map(|connector| (classes::kind(connector), connector.class.to_owned()))
        .collect();
    all.sort();
    if query.get("connectorsOnly").is_some() && !query.flag("connectorsOnly") {
        let others = [
            ("transformation", classes::names(TRANSFORMS)),
            ("predicate", classes::names(PREDICATES)),
            ("converter", classes::names(CONVERTERS)),
            ("header_converter", classes::names(CONVERTERS)),
        ];
        all.extend(
            others
                .into_iter()
                .flat_map(|(kind, names)| names.into_iter().map(move |class| (kind, class))),
        );
    }
    Json(
        all.into_iter()
            .map(|(kind, class)| json!({"class": class, "type": kind, "version": VERSION}))
            .collect(),
    )
}

pub(super) async fn options(call: Call, Path(class): Path<String>) -> Reply {
    let table = classes::connector(call.service.environment.connectors, &class)
        .map(|connector| connector.options)
        .or_else(|| Some(classes::plugin(CONVERTERS, &class)?.0.options))
        .or_else(|| Some(classes::plugin(TRANSFORMS, &class)?.0.options))
        .or_else(|| Some(classes::plugin(PREDICATES, &class)?.0.options));
    let rows = listed(table.ok_or(RequestError::NoPlugin(class))?);
    Ok(Json(
        rows.map(|(order, option)| definition(option.name, option, None, order))
            .collect(),
    ))
}

/// With `?warnings=true`, the response also lists unknown options. Strict clients would refuse that field.
pub(super) async fn validate(
    call: Call,
    Path(class): Path<String>,
    query: Query,
    Json(given): Json<Given>,
) -> Reply {
    let mut problems = given.nulls();
    let given = given.over(Properties::new())?;
    let own = given.get("connector.class").ok_or(RequestError::Body(
        "Connector config contains no connector type",
    ))?;
    let [in_url, in_body] = [&class, own].map(|name| {
        classes::connector(call.service.environment.connectors, name).map(|found| found.class)
    });
    if in_url != in_body {
        return Err(RequestError::OtherClass {
            config: own.clone(),
            url: class,
        });
    }
    let checked = check(&call.service.environment, &given);
    let guarantee = checked
        .plan
        .as_ref()
        .ok()
        .map(|plan| (plan.connector.guarantee)(&plan.config).name());
    problems.extend(checked.plan.err().unwrap_or_default());
    if in_body.is_none() {
        return Err(RequestError::Invalid(problems));
    }
    let mut seen = BTreeSet::new();
    let groups: Vec<&String> = checked
        .sections
        .iter()
        .map(|section| &section.group)
        .filter(|group| seen.insert(*group))
        .collect();
    let mut response = json!({"name": own, "error_count": problems.len(), "groups": groups, "configs": rows(&checked.sections, &given, &problems)});
    if query.flag("warnings") {
        response["warnings"] = checked.warnings.into();
        response["guarantee"] = guarantee.into();
    }
    Ok(Json(response))
}

/// The rows of a table that stand for one option each, numbered from 1.
fn listed(table: &[OptionDef]) -> impl Iterator<Item = (usize, &OptionDef)> {
    (1..).zip(table.iter().filter(|option| !option.name.ends_with('*')))
}

/// Each option once, with its value and its problems.
fn rows(sections: &[Section], given: &Properties, problems: &[InvalidOption]) -> Vec<Value> {
    let known = sections.iter().flat_map(|section| {
        listed(section.table).map(|(order, option)| {
            (
                [&section.prefix, option.name].concat(),
                option,
                Some(section.group.as_str()),
                order,
            )
        })
    });
    let others = problems
        .iter()
        .map(|problem| (problem.option.clone(), &UNLISTED, None, 0));
    let mut seen = BTreeSet::new();
    let rows = known.chain(others).filter(|(name, ..)| seen.insert(name.clone())).map(|(name, option, group, order)| {
        let errors: Vec<&String> = problems.iter().filter(|problem| problem.option == name).map(|problem| &problem.message).collect();
        let value = given.get(&name).map(String::as_str).or(option.default);
        let (value, recommended) = match option.kind {
            OptionType::Password => (value.map(|_| HIDDEN), &[][..]),
            OptionType::Choice(words) => (value, words),
            _ => (value, &[][..]),
        };
        let value = json!({"name": name, "value": value, "recommended_values": recommended, "errors": errors, "visible": true});
        json!({"definition": definition(&name, option, group, order), "value": value})
    });
    rows.collect()
}

fn definition(name: &str, option: &OptionDef, group: Option<&str>, order: usize) -> Value {
    let (kind, width) = match option.kind {
        OptionType::Boolean => ("BOOLEAN", "SHORT"),
        OptionType::Int(_, max) if i32::try_from(max).is_ok() => ("INT", "SHORT"),
        OptionType::Int(..) => ("LONG", "SHORT"),
        OptionType::Double => ("DOUBLE", "SHORT"),
        OptionType::Choice(_) => ("STRING", "SHORT"),
        OptionType::String => ("STRING", "LONG"),
        OptionType::Password => ("PASSWORD", "MEDIUM"),
        OptionType::List => ("LIST", "LONG"),
    };
    json!({
        "name": name,
        "type": kind,
        "required": option.is_required,
        "default_value": option.default,
        "importance": if option.is_required { "HIGH" } else { "MEDIUM" },
        "documentation": option.doc,
        "group": group,
        "width": width,
        "display_name": name,
        "dependents": [],
        "order_in_group": order,
    })
}
