//! Parses the text of a filter. `and` is optional, and binds tighter than `or`.
//!
//! SQL's keywords are also words that people search for. So they count only in SQL's form: `logged in` and `not found` are words.

use std::cmp::Ordering;

use super::{Literal, Number, Operator, Subject, Term};
use crate::limits::{FILTER_BYTES_MAX, FILTER_DEPTH_MAX};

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
    #[error("The filter has more than {FILTER_DEPTH_MAX} levels of parentheses.")]
    TooDeep,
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
    let mut rest = text.trim();
    let all = group(&mut rest, 0)?;
    match rest.is_empty() {
        true => Ok(all),
        false => Err(FilterError::Unexpected {
            rest: rest.to_owned(),
        }),
    }
}

/// Reads up to the end, or up to a closing parenthesis.
fn group(rest: &mut &str, depth: usize) -> Result<Vec<Vec<Term>>, FilterError> {
    let (mut all, mut terms) = (Vec::new(), Vec::new());
    while !rest.is_empty() && (terms.is_empty() || !rest.starts_with(')')) {
        if !terms.is_empty() && !keyword(rest, "and") && keyword(rest, "or") {
            all.push(std::mem::take(&mut terms));
        }
        terms.push(term(rest, depth)?);
    }
    all.push(terms);
    Ok(all)
}

fn term(rest: &mut &str, depth: usize) -> Result<Term, FilterError> {
    if depth > FILTER_DEPTH_MAX {
        return Err(FilterError::TooDeep);
    }
    if sign(rest, '(') {
        return closed(group(rest, depth + 1)?, rest);
    }
    let mut ahead = *rest;
    if keyword(&mut ahead, "not") && !ahead.is_empty() && operator(ahead).is_none() {
        let negated = term(&mut ahead, depth + 1)?;
        if !matches!(negated, Term::Text(_)) {
            *rest = ahead;
            return Ok(Term::Not(Box::new(negated)));
        }
    }
    let start = *rest;
    let word = literal(rest)?.text;
    // As a word and a group, a call such as `lower(name)` would silently match nothing.
    if start
        .strip_prefix(word.as_str())
        .is_some_and(|after| after.starts_with('('))
    {
        return Err(FilterError::Unexpected {
            rest: (*rest).to_owned(),
        });
    }
    if let Some((operator, after)) = operator(rest) {
        *rest = after;
        return Ok(Term::Condition(subject(&word), operator, literal(rest)?));
    }
    let mut ahead = *rest;
    let Some(condition) = sql_condition(&word, &mut ahead)? else {
        return Ok(Term::Text(word));
    };
    *rest = ahead;
    Ok(condition)
}

/// `IS NULL`, `LIKE`, `ILIKE`, `IN` and `BETWEEN`, each also with `NOT`.
fn sql_condition(field: &str, rest: &mut &str) -> Result<Option<Term>, FilterError> {
    let condition = |operator, literal| Term::Condition(subject(field), operator, literal);
    let (has_is, is_negated) = (keyword(rest, "is"), keyword(rest, "not"));
    let Some(word) = ["null", "like", "ilike", "in", "between"]
        .into_iter()
        .find(|word| keyword(rest, word))
    else {
        return Ok(None);
    };
    let mut ahead = *rest;
    let term = match (has_is, word, literal(&mut ahead)) {
        (true, "null", _) => condition(Operator::Equals, literal(&mut "null")?),
        (false, "like" | "ilike", Ok(pattern))
            if pattern.is_quoted || pattern.text.contains('%') =>
        {
            *rest = ahead;
            condition(
                Operator::Like {
                    ignores_case: word == "ilike",
                },
                pattern,
            )
        }
        (false, "between", Ok(low))
            if (low.is_quoted || low.number.is_some()) && keyword(&mut ahead, "and") =>
        {
            *rest = ahead;
            Term::Any(vec![vec![
                condition(Operator::Orders(Ordering::is_ge), low),
                condition(Operator::Orders(Ordering::is_le), literal(rest)?),
            ]])
        }
        (false, "in", _) if sign(rest, '(') => {
            let mut values = Vec::new();
            while values.is_empty() || sign(rest, ',') {
                values.push(vec![condition(
                    Operator::Equals,
                    literal_before(rest, "(),")?,
                )]);
            }
            closed(values, rest)?
        }
        _ => return Ok(None),
    };
    Ok(Some(if is_negated {
        Term::Not(Box::new(term))
    } else {
        term
    }))
}

fn closed(alternatives: Vec<Vec<Term>>, rest: &mut &str) -> Result<Term, FilterError> {
    match sign(rest, ')') {
        true => Ok(Term::Any(alternatives)),
        false => Err(FilterError::OpenQuote { quote: ')' }),
    }
}

/// Skips the sign if it comes next.
fn sign(rest: &mut &str, sign: char) -> bool {
    let Some(after) = rest.strip_prefix(sign) else {
        return false;
    };
    *rest = after.trim_start();
    true
}

/// Skips the word if it comes next, in any case.
fn keyword(rest: &mut &str, word: &str) -> bool {
    let mut ahead = *rest;
    let is_next =
        literal(&mut ahead).is_ok_and(|it| !it.is_quoted && it.text.eq_ignore_ascii_case(word));
    if is_next {
        *rest = ahead;
    }
    is_next
}

fn operator(text: &str) -> Option<(Operator, &str)> {
    OPERATORS
        .iter()
        .find_map(|(sign, operator)| Some((*operator, text.strip_prefix(sign)?.trim_start())))
}

fn literal(rest: &mut &str) -> Result<Literal, FilterError> {
    literal_before(rest, "()")
}

fn literal_before(rest: &mut &str, signs: &str) -> Result<Literal, FilterError> {
    let first = rest.chars().next().ok_or(FilterError::Incomplete)?;
    let is_quoted = matches!(first, '"' | '\'');
    let (text, after) = if is_quoted {
        rest[1..]
            .split_once(first)
            .ok_or(FilterError::OpenQuote { quote: first })?
    } else {
        let ends = |&(at, c): &(usize, char)| {
            c.is_whitespace() || signs.contains(c) || operator(&rest[at..]).is_some()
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
