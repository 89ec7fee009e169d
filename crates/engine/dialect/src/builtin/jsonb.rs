//! The operators and functions of PostgreSQL's `jsonb`. They take any text that is JSON.

use datafusion::common::{Result, exec_datafusion_err, exec_err};
use mainstem_rows::limits::JSON_DEPTH_MAX;
use mainstem_rows::scalar::ScalarValue;
use mainstem_rows::scalar::jsonb::{Jsonb, Key};

use super::Parameter::{Printed, Text, Texts, Whole};
use super::{Arguments, Builtin, Computed, ParseCache, Returns, builtin, text_value};
use crate::array_literal::array_elements;
use crate::limits::CALL_COMPARISONS_MAX;

pub(super) const ALL: &[Builtin] = &[
    builtin("jsonb_contains", &[Text, Text], Returns::Boolean, contained),
    builtin("jsonb_exists", &[Text, Text], Returns::Boolean, |it, _| {
        truth(has_key(&parsed_json(it.text(0))?, it.text(1)))
    }),
    builtin("jsonb_exists_any", &[Text, Text], Returns::Boolean, any),
    builtin("jsonb_exists_any", &[Text, Texts], Returns::Boolean, any),
    builtin("jsonb_exists_all", &[Text, Text], Returns::Boolean, all),
    builtin("jsonb_exists_all", &[Text, Texts], Returns::Boolean, all),
    builtin("jsonb_concat", &[Text, Text], Returns::Text, concat),
    builtin("jsonb_delete", &[Text, Text], Returns::Text, delete),
    builtin("jsonb_delete", &[Text, Texts], Returns::Text, delete),
    builtin("jsonb_delete", &[Text, Whole], Returns::Text, delete),
    builtin("jsonb_delete_path", &[Text, Text], Returns::Text, set),
    builtin("jsonb_delete_path", &[Text, Texts], Returns::Text, set),
    builtin(
        "jsonb_set",
        &[Text, Text, Text, Printed],
        Returns::Text,
        set,
    )
    .optional(1),
    builtin(
        "jsonb_set",
        &[Text, Texts, Text, Printed],
        Returns::Text,
        set,
    )
    .optional(1),
    builtin("jsonb_strip_nulls", &[Text], Returns::Text, |it, _| {
        let mut json = parsed_json(it.text(0))?;
        strip_nulls(&mut json);
        shown(&json)
    }),
];

/// True for a function whose text is a JSONB.
pub(crate) fn gives_jsonb(name: &str) -> bool {
    ALL.iter()
        .any(|it| it.name == name && matches!(it.result, Returns::Text))
}

pub(crate) fn parsed_json(text: &str) -> Result<Jsonb> {
    Jsonb::parse(text).ok_or_else(|| {
        exec_datafusion_err!("'{text:.60}' isn't JSON, or has more than {JSON_DEPTH_MAX} levels")
    })
}

#[expect(clippy::unnecessary_wraps, reason = "all functions have the same type")]
fn truth<'a>(value: bool) -> Computed<'a> {
    Ok(Some(ScalarValue::Boolean(value)))
}

#[expect(clippy::unnecessary_wraps, reason = "all functions have the same type")]
fn shown<'a>(json: &Jsonb) -> Computed<'a> {
    Ok(Some(text_value(json.to_string())))
}

/// The second argument, which is an array or a text such as `{a,b}`.
fn names(it: Arguments<'_>) -> Result<Vec<String>> {
    match &it.0[1] {
        ScalarValue::Nested(all) => {
            let texts = (0..all.len()).filter_map(|at| Arguments(all).optional_text(at));
            Ok(texts.map(str::to_owned).collect())
        }
        _ => match array_elements(it.text(1)) {
            Some(all) => Ok(all.into_iter().flatten().collect()),
            None => exec_err!("malformed array literal: '{:.60}'", it.text(1)),
        },
    }
}

fn has_key(json: &Jsonb, name: &str) -> bool {
    let is_name = |it: &Jsonb| matches!(it, Jsonb::Text(text) if text == name);
    match json {
        Jsonb::Object(fields) => fields.contains_key(&Key::new(name)),
        Jsonb::Array(elements) => elements.iter().any(is_name),
        scalar => is_name(scalar),
    }
}

/// For each name, whether the JSON has it.
fn found_keys(it: Arguments<'_>) -> Result<Vec<bool>> {
    let (json, names) = (parsed_json(it.text(0))?, names(it)?);
    check_pairs(it.text(0).len(), names.len())?;
    Ok(names.iter().map(|name| has_key(&json, name)).collect())
}

/// Each part of one side may meet each part of the other.
fn check_pairs(one: usize, other: usize) -> Result<()> {
    match one.saturating_mul(other) > CALL_COMPARISONS_MAX {
        true => exec_err!("both sides of this JSON operator are too long"),
        false => Ok(()),
    }
}

fn any<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    truth(found_keys(it)?.contains(&true))
}

fn all<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    truth(!found_keys(it)?.contains(&false))
}

fn contained<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    check_pairs(it.text(0).len(), it.text(1).len())?;
    let (whole, part) = (parsed_json(it.text(0))?, parsed_json(it.text(1))?);
    // Only at the top does an array contain a single value.
    truth(match (&whole, part) {
        (_, part @ (Jsonb::Array(_) | Jsonb::Object(_))) => contains(&whole, &part),
        (Jsonb::Array(_), scalar) => contains(&whole, &Jsonb::Array(vec![scalar])),
        (_, scalar) => contains(&whole, &scalar),
    })
}

fn contains(whole: &Jsonb, part: &Jsonb) -> bool {
    fn digits(number: &str) -> &str {
        match number.contains('.') {
            true => number.trim_end_matches('0').trim_end_matches('.'),
            false => number,
        }
    }
    match (whole, part) {
        (Jsonb::Object(fields), Jsonb::Object(wanted)) => wanted
            .iter()
            .all(|(key, part)| fields.get(key).is_some_and(|it| contains(it, part))),
        (Jsonb::Array(elements), Jsonb::Array(wanted)) => wanted
            .iter()
            .all(|part| elements.iter().any(|it| contains(it, part))),
        (Jsonb::Number(one), Jsonb::Number(other)) => digits(one) == digits(other),
        _ => whole == part,
    }
}

fn concat<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    let elements = |json: Jsonb| match json {
        Jsonb::Array(elements) => elements,
        other => vec![other],
    };
    shown(
        &match (parsed_json(it.text(0))?, parsed_json(it.text(1))?) {
            (Jsonb::Object(mut fields), Jsonb::Object(more)) => {
                fields.extend(more);
                Jsonb::Object(fields)
            }
            (left, right) => Jsonb::Array([elements(left), elements(right)].concat()),
        },
    )
}

/// Negative places count from the end.
fn place(elements: &[Jsonb], index: i64) -> Option<usize> {
    let distance = usize::try_from(index.unsigned_abs()).ok()?;
    match index < 0 {
        true => elements.len().checked_sub(distance),
        false => (distance < elements.len()).then_some(distance),
    }
}

fn delete<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    let mut json = parsed_json(it.text(0))?;
    let gone = || match it.optional_text(1) {
        Some(name) => Ok(vec![name.to_owned()]),
        None => names(it),
    };
    match (&mut json, it.optional_whole(1)) {
        (Jsonb::Array(elements), Some(index)) => {
            if let Some(at) = place(elements, index) {
                elements.remove(at);
            }
        }
        (Jsonb::Array(elements), None) => {
            let gone = std::collections::BTreeSet::from_iter(gone()?);
            elements.retain(|it| !matches!(it, Jsonb::Text(text) if gone.contains(text)));
        }
        (Jsonb::Object(fields), None) => {
            for name in gone()? {
                fields.remove(&Key::new(&name));
            }
        }
        _ => return exec_err!("- deletes a key from an object, or an element from an array"),
    }
    shown(&json)
}

/// Without a third argument, it deletes the value at the path.
fn set<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    let (mut json, path) = (parsed_json(it.text(0))?, names(it)?);
    let new = it.optional_text(2).map(parsed_json).transpose()?;
    let creates = it.optional_text(3) != Some("false");
    if !matches!(json, Jsonb::Array(_) | Jsonb::Object(_)) {
        return exec_err!("only an object or an array has a path");
    }
    let index = |step: &str| {
        let wrong = |_| exec_datafusion_err!("the step '{step:.60}' into an array isn't a number");
        step.parse::<i64>().map_err(wrong)
    };
    let (mut parent, steps) = (Some(&mut json), path.split_last());
    for step in steps.iter().flat_map(|it| it.1) {
        parent = match parent {
            Some(Jsonb::Object(fields)) => fields.get_mut(&Key::new(step)),
            Some(Jsonb::Array(all)) => place(all, index(step)?).map(|at| &mut all[at]),
            _ => None,
        };
    }
    match (parent, steps) {
        (Some(Jsonb::Object(fields)), Some((last, _))) => {
            let existed = fields.remove(&Key::new(last)).is_some();
            fields.extend(
                new.filter(|_| creates || existed)
                    .map(|it| (Key::new(last), it)),
            );
        }
        (Some(Jsonb::Array(all)), Some((last, _))) => {
            let index = index(last)?;
            let end = if index < 0 { 0 } else { all.len() };
            match place(all, index) {
                Some(at) => drop(all.splice(at..=at, new)),
                None => drop(all.splice(end..end, new.filter(|_| creates))),
            }
        }
        _ => {}
    }
    shown(&json)
}

fn strip_nulls(json: &mut Jsonb) {
    match json {
        Jsonb::Array(elements) => elements.iter_mut().for_each(strip_nulls),
        Jsonb::Object(fields) => {
            fields.retain(|_, it| *it != Jsonb::Null);
            fields.values_mut().for_each(strip_nulls);
        }
        _ => {}
    }
}
