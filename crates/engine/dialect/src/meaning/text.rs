//! `SIMILAR TO`, whose pattern DataFusion takes for a regular expression, `replace` of an empty text, the case of letters, and values that become text.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, exec_err};
use datafusion::logical_expr::{self as logical, Case, Expr, lit};
use mainstem_rows::shape::element_type;

use super::kernel::Kernel;
use super::quoted::text_of;
use super::rewrite::type_of;

/// What `replace` searches for in place of an empty text, which it would find everywhere. Unicode reserves these characters for such uses.
const NOWHERE: &str = "\u{FDD0}\u{FFFF}\u{FDEF}\u{FFFE}";

#[derive(Debug, PartialEq, Eq, Hash)]
enum Search {
    Similar { escape: char },
    Replaced,
}

/// `upper` and `lower`, one character for one. DataFusion's make `SS` of `ß`.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Letters {
    Upper,
    Lower,
}

/// The function `pg_typeof`.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct TypeName;

#[allow(clippy::unnecessary_wraps, reason = "all rules have the same type")]
pub(super) fn correct(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    let is_filled = |text: &Expr| text_of(text).is_some_and(|text| !text.is_empty());
    let is_boolean = |value: &Expr| type_of(value, schema) == DataType::Boolean;
    Ok(match expr {
        Expr::SimilarTo(similar) => {
            let mut similar = similar.clone();
            let escape = similar.escape_char.take().unwrap_or('\\');
            let pattern = vec![std::mem::take(&mut *similar.pattern)];
            *similar.pattern = Search::Similar { escape }.call(pattern, DataType::Utf8);
            // DataFusion doesn't coerce the text to the type of the pattern.
            *similar.expr = logical::cast(std::mem::take(&mut *similar.expr), DataType::Utf8);
            Some(Expr::SimilarTo(similar))
        }
        Expr::ScalarFunction(call) => match (call.name(), &call.args[..]) {
            ("replace", [text, old, new]) if !is_filled(old) => {
                let old = Search::Replaced.call(vec![old.clone()], DataType::Utf8);
                Some(call.func.call(vec![text.clone(), old, new.clone()]))
            }
            ("to_hex", [number]) if type_of(number, schema) == DataType::Int32 => {
                let bits = logical::cast(number.clone(), DataType::Int64) & lit(0xFFFF_FFFF_i64);
                Some(call.func.call(vec![bits]))
            }
            ("concat" | "concat_ws" | "format", parts) if parts.iter().any(is_boolean) => {
                let parts = parts.iter().map(|part| match is_boolean(part) {
                    true => letter(part.clone()),
                    false => part.clone(),
                });
                Some(call.func.call(parts.collect()))
            }
            _ => None,
        },
        _ => None,
    })
}

pub(super) fn correct_case(expr: &Expr, schema: &DFSchema) -> Option<Expr> {
    let Expr::ScalarFunction(call) = expr else {
        return None;
    };
    let letters = match call.name() {
        "upper" => Letters::Upper,
        "lower" => Letters::Lower,
        _ => return None,
    };
    let is_text = matches!(&call.args[..], [text] if type_of(text, schema).is_string());
    is_text.then(|| letters.call(call.args.clone(), DataType::Utf8))
}

/// `t` or `f`.
fn letter(boolean: Expr) -> Expr {
    let letters = [(true, "t"), (false, "f")];
    let letters = letters.map(|(value, letter)| (Box::new(lit(value)), Box::new(lit(letter))));
    Expr::Case(Case::new(Some(Box::new(boolean)), letters.into(), None))
}

/// The regular expression for a pattern of `SIMILAR TO`.
fn regex(pattern: &str, escape: char) -> Result<String> {
    let mut regex = String::from("(?s)^(?:");
    let (mut characters, mut brackets) = (pattern.chars(), 0_usize);
    while let Some(character) = characters.next() {
        match character {
            _ if character == escape => match characters.next() {
                // Both have classes such as \d.
                Some(next) if next.is_ascii_alphanumeric() || "\\.+*?()|[]{}^$-".contains(next) => {
                    regex.extend(['\\', next]);
                }
                Some(next) => regex.push(next),
                None => return exec_err!("a pattern of SIMILAR TO ends with its escape character"),
            },
            '\\' => regex.push_str("\\\\"),
            '%' if brackets == 0 => regex.push_str(".*"),
            '_' if brackets == 0 => regex.push('.'),
            '.' | '^' | '$' if brackets == 0 => regex.extend(['\\', character]),
            _ => {
                brackets += usize::from(character == '[');
                brackets = brackets.saturating_sub(usize::from(character == ']'));
                regex.push(character);
            }
        }
    }
    Ok(regex + ")$")
}

impl Kernel for Search {
    fn name(&self) -> &'static str {
        "searched"
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let convert = |text: &str| match self {
            Self::Similar { escape } => regex(text, *escape),
            Self::Replaced => Ok(if text.is_empty() { NOWHERE } else { text }.to_owned()),
        };
        let texts = cast(&columns[0], result)?;
        let texts = texts.as_string::<i32>().iter();
        let texts = texts.map(|text| text.map(convert).transpose());
        Ok(Arc::new(texts.collect::<Result<StringArray>>()?))
    }
}

impl Letters {
    fn convert(&self, letter: char) -> char {
        match self {
            Self::Upper if letter.to_uppercase().len() > 1 => letter,
            Self::Upper => letter.to_uppercase().next().unwrap_or(letter),
            Self::Lower => letter.to_lowercase().next().unwrap_or(letter),
        }
    }
}

impl Kernel for Letters {
    fn name(&self) -> &str {
        match self {
            Self::Upper => "upper",
            Self::Lower => "lower",
        }
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let texts = cast(&columns[0], result)?;
        let convert = |text: &str| match self {
            Self::Upper if text.is_ascii() => text.to_ascii_uppercase(),
            Self::Lower if text.is_ascii() => text.to_ascii_lowercase(),
            _ => text.chars().map(|it| self.convert(it)).collect(),
        };
        let texts = texts.as_string::<i32>().iter().map(|it| it.map(convert));
        Ok(Arc::new(texts.collect::<StringArray>()))
    }
}

impl Kernel for TypeName {
    fn name(&self) -> &'static str {
        "pg_typeof"
    }

    fn apply(&self, columns: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
        let own = columns[0].data_type();
        let element = element_type(own).filter(|it| !it.is_nested());
        let name = match element.unwrap_or(own) {
            DataType::Null => "unknown",
            DataType::Boolean => "boolean",
            DataType::Int8 | DataType::Int16 => "smallint",
            DataType::Int32 => "integer",
            DataType::Float32 => "real",
            DataType::Float64 => "double precision",
            DataType::Decimal128(..) => "numeric",
            DataType::Binary => "bytea",
            DataType::Date32 => "date",
            DataType::Time32(_) | DataType::Time64(_) => "time without time zone",
            DataType::Timestamp(..) => "timestamp with time zone",
            DataType::Interval(_) | DataType::Duration(_) => "interval",
            other if other.is_integer() => "bigint",
            other if other.is_nested() => "json",
            _ => "text",
        };
        let name = format!("{name}{}", element.map_or("", |_| "[]"));
        let names = std::iter::repeat_n(name, columns[0].len());
        Ok(Arc::new(StringArray::from_iter_values(names)))
    }
}
