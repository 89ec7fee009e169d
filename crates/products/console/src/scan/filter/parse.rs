//! Parses the text of a filter. `and` is optional, and binds tighter than `or`.

use std::cmp::Ordering;

use super::{Literal, Number, Operator, Subject, Term};
use crate::limits::FILTER_BYTES_MAX;

/// Longer operators come first, so that `<=` isn't read as `<`.
const OPERATORS: [(&str, Operator); 9] = [
    ("!=", Operator::Differs),
    ("<>", Operator::Differs),
    ("<=", Operator::Orders(Ordering::is_le)),
    (">=", Operator::Orders(Ordering::is_ge)),
    ("==", Operator::Equals),
    ("=", Operator::Equals),
    ("<", Operator::Orders(Ordering::is_lt)),
    (">", Operator::Orders(Ordering::is_gt)),
    ("~", Operator::Contains),
];

#[derive(Debug, thiserror::Error)]
pub(crate) enum FilterError {
    #[error("The filter is longer than {FILTER_BYTES_MAX} bytes.")]
    TooLong,
    #[error("The filter has no closing {quote}.")]
    OpenQuote { quote: char },
    #[error("The filter ends too early.")]
    Incomplete,
    #[error("The filter needs a word or quoted text at: {rest}")]
    Unexpected { rest: String },
}

pub(super) fn alternatives(text: &str) -> Result<Vec<Vec<Term>>, FilterError> {
    if text.len() > FILTER_BYTES_MAX {
        return Err(FilterError::TooLong);
    }
    let (mut rest, mut all, mut terms) = (text.trim(), Vec::new(), Vec::new());
    while !rest.is_empty() {
        let mut word = literal(&mut rest)?;
        let is = |keyword| !word.is_quoted && word.text.eq_ignore_ascii_case(keyword);
        if !terms.is_empty() && (is("and") || is("or")) {
            if is("or") {
                all.push(std::mem::take(&mut terms));
            }
            word = literal(&mut rest)?;
        }
        terms.push(match operator(rest) {
            Some((operator, after)) => {
                rest = after;
                Term::Condition(subject(&word.text), operator, literal(&mut rest)?)
            }
            None => Term::Text(word.text),
        });
    }
    all.push(terms);
    Ok(all)
}

fn operator(text: &str) -> Option<(Operator, &str)> {
    OPERATORS
        .iter()
        .find_map(|(sign, operator)| Some((*operator, text.strip_prefix(sign)?.trim_start())))
}

fn literal(rest: &mut &str) -> Result<Literal, FilterError> {
    let first = rest.chars().next().ok_or(FilterError::Incomplete)?;
    let is_quoted = matches!(first, '"' | '\'');
    let (text, after) = if is_quoted {
        rest[1..]
            .split_once(first)
            .ok_or(FilterError::OpenQuote { quote: first })?
    } else {
        // A parenthesis is an error. As part of a word, it would silently match nothing.
        let ends = |&(at, c): &(usize, char)| {
            c.is_whitespace() || "()".contains(c) || operator(&rest[at..]).is_some()
        };
        match rest.char_indices().find(ends) {
            Some((0, _)) => {
                return Err(FilterError::Unexpected {
                    rest: (*rest).to_owned(),
                });
            }
            Some((at, _)) => rest.split_at(at),
            None => (*rest, ""),
        }
    };
    *rest = after.trim_start();
    Ok(Literal {
        text: text.to_owned(),
        is_quoted,
        number: Number::parse(text).filter(|_| !is_quoted),
    })
}

fn subject(text: &str) -> Subject {
    if let Some(name) = text.strip_prefix("header.") {
        return Subject::Header(name.to_owned());
    }
    let names = text.split(['.', '[', ']']).filter(|name| !name.is_empty());
    let mut path = names.map(str::to_owned).peekable();
    match path
        .next_if(|name| name == "key" || name == "value")
        .as_deref()
    {
        Some("key") => Subject::Key(path.collect()),
        _ => Subject::Value(path.collect()),
    }
}
