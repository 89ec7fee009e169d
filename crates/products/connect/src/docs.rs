//! Generates `docs/connectors/` from the tables of options that validation uses.

use std::collections::BTreeMap;

use mainstem_convert::{CONVERTERS, PREDICATES, TRANSFORMS};
use mainstem_plugin::{Connector, OptionDef, OptionType, Plugin};

use crate::plan::{classes, options};

const NOTICE: &str =
    "<!-- Generated from the code. `UPDATE=1 cargo tests` writes this page. -->\n\n";
const INDEX: &str = "# Connectors

[Run connectors](run.md) shows how to use them. All accept the [common options](options.md), [converters](converters.md) and
[transforms](transforms.md). For other systems, [run a Java connector](../how-to/java-connectors.md) or [write your own](write-a-connector.md).

| connector | type | `connector.class` |
|---|---|---|
";
const SMT_HEADING: &str = "Transforms

Single message transforms (SMTs) change one record at a time. [Converters and SMTs](differences.md) shows how to configure one.";

/// The Markdown of each page, by file name.
pub fn pages(connectors: &[&Connector]) -> BTreeMap<String, String> {
    let mut index = INDEX.to_owned();
    let mut pages = vec![
        ("options", common()),
        ("converters", plugins("Converters", CONVERTERS)),
        (
            "transforms",
            plugins(SMT_HEADING, TRANSFORMS) + "\n" + &plugins("Predicates", PREDICATES),
        ),
    ];
    for connector in connectors {
        let Connector {
            class,
            alias,
            readme,
            ..
        } = connector;
        let title = readme
            .lines()
            .next()
            .unwrap_or_default()
            .trim_start_matches("# ");
        let names = format!("`{class}` or `{alias}`");
        index += &format!(
            "| [{title}]({alias}.md) | {} | {names} |\n",
            classes::kind(connector)
        );
        let options = table(connector.options);
        pages.push((alias, format!("{readme}\n## Options\n\n`connector.class` is {names}. [Common options](options.md) also apply.\n{options}")));
    }
    pages.push(("README", index));
    pages
        .into_iter()
        .map(|(name, text)| (format!("{name}.md"), [NOTICE, &text].concat()))
        .collect()
}

fn common() -> String {
    let sections = [
        ("All connectors", options::COMMON),
        ("Errors", options::ERRORS),
        ("Sinks", options::SINK),
        ("Sources", options::SOURCE),
        ("After `transforms.NAME.`", options::TRANSFORM),
        ("After `predicates.NAME.`", options::PREDICATE),
    ];
    let sections = sections.map(|(title, options)| format!("\n## {title}\n{}", table(options)));
    format!("# Common options\n{}", sections.concat())
}

fn plugins<T: ?Sized>(title: &str, plugins: &[Plugin<T>]) -> String {
    let section = |Plugin {
                       class,
                       summary,
                       has_parts,
                       options,
                       ..
                   }: &Plugin<T>| {
        let name = class.rsplit('.').next().unwrap_or(class);
        let parts = if *has_parts {
            " with `$Key` or `$Value`"
        } else {
            ""
        };
        format!(
            "\n## {name}\n\n`{class}`{parts}. {summary}\n{}",
            table(options)
        )
    };
    format!(
        "# {title}\n{}",
        plugins.iter().map(section).collect::<String>()
    )
}

fn table(options: &[OptionDef]) -> String {
    match options {
        [] => String::new(),
        _ => format!(
            "\n| option | values | default | meaning |\n|---|---|---|---|\n{}",
            options.iter().map(row).collect::<String>()
        ),
    }
}

fn row(option: &OptionDef) -> String {
    let values = match option.kind {
        OptionType::Boolean => "`true`, `false`".to_owned(),
        OptionType::Int(min, _) if min <= i32::MIN.into() => "whole number".to_owned(),
        OptionType::Int(min, max) if max >= i32::MAX.into() => format!("{min} or more"),
        OptionType::Int(min, max) => format!("{min} to {max}"),
        OptionType::Double => "number".to_owned(),
        OptionType::String => "text".to_owned(),
        OptionType::Password => "password".to_owned(),
        OptionType::List => "list".to_owned(),
        OptionType::Choice(words) => format!("`{}`", words.join("`, `")),
    };
    let default = match option.default {
        None if option.is_required => "**required**".to_owned(),
        None | Some("") => String::new(),
        Some(value) => format!("`{value}`"),
    };
    format!(
        "| `{}` | {values} | {default} | {} |\n",
        option.name,
        option.doc.replace('|', "\\|")
    )
}
