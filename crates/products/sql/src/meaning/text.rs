//! `SIMILAR TO`, whose pattern DataFusion takes for a regular expression, and `replace` of an empty text.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, exec_err};
use datafusion::logical_expr::{self as logical, Expr};

use super::kernel::Kernel;

/// What `replace` searches for in place of an empty text, which it would find everywhere. Unicode reserves these characters for such uses.
const NOWHERE: &str = "\u{FDD0}\u{FFFF}\u{FDEF}\u{FFFE}";

#[derive(Debug, PartialEq, Eq, Hash)]
enum Search {
    Similar { escape: char },
    Replaced,
}

#[allow(clippy::unnecessary_wraps, reason = "all rules have the same type")]
pub(super) fn correct(expr: &Expr, _: &DFSchema) -> Result<Option<Expr>> {
    let is_filled = |text: &Expr| {
        let text = text.as_literal().and_then(|text| text.try_as_str());
        text.flatten().is_some_and(|text| !text.is_empty())
    };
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
            _ => None,
        },
        _ => None,
    })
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
