//! The filter language of the lists, such as `orders -test behind>1m size>=10GiB cleanup=compact`.
//!
//! A row must match every word. An unknown figure matches no comparison.

use std::cmp::Ordering::{self, Equal, Greater, Less};

use mainstem_stdx::units::{DAY, HOUR, MILLISECOND, SECOND, SHORT_MINUTE, SIZES, Suffix};

use super::Row;
use crate::limits::LIST_FILTER_BYTES_MAX;

type Units = &'static [Suffix];
type Figure<R> = fn(&R) -> Option<f64>;
/// A figure to compare or to sort by, with its name and its units.
pub(crate) type Field<R> = (&'static str, Units, Figure<R>);
/// A fixed word, such as `cleanup=compact`, and its test.
pub(crate) type Tag<R> = (&'static str, fn(&R) -> bool);

pub(crate) const COUNT: Units = &[("k", 1e3), ("M", 1e6)];
pub(crate) const TIME: Units = &[MILLISECOND, SECOND, SHORT_MINUTE, HOUR, DAY];
pub(crate) const SIZE: Units = SIZES;

/// Longer operators come first, because `>=` contains `>`.
const OPERATORS: &[(&str, &[Ordering])] = &[
    (">=", &[Greater, Equal]),
    ("<=", &[Less, Equal]),
    ("!=", &[Less, Greater]),
    (">", &[Greater]),
    ("<", &[Less]),
    ("=", &[Equal]),
];

#[derive(Debug, thiserror::Error)]
pub(crate) enum FilterError {
    #[error("The filter is longer than {LIST_FILTER_BYTES_MAX} bytes. Use fewer words.")]
    TooLong,
    #[error("There is no field \"{name}\". Use one of {}.", known.join(", "))]
    Field {
        name: String,
        known: Vec<&'static str>,
    },
    #[error("\"{word}\" needs a number. Its unit can be {}.", units.join(", "))]
    Amount {
        word: String,
        units: Vec<&'static str>,
    },
}

enum Term<R> {
    Name(String),
    NotName(String),
    Tag(fn(&R) -> bool),
    Compare(Figure<R>, &'static [Ordering], f64),
}

pub(super) struct Filter<R>(Vec<Term<R>>);

impl<R: Row> Filter<R> {
    pub(super) fn parse(text: &str) -> Result<Self, FilterError> {
        if text.len() > LIST_FILTER_BYTES_MAX {
            return Err(FilterError::TooLong);
        }
        text.to_lowercase()
            .split_whitespace()
            .map(term)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    pub(super) fn matches(&self, row: &R) -> bool {
        let name = row.name().to_lowercase();
        self.0.iter().all(|term| match term {
            Term::Name(part) => name.contains(part),
            Term::NotName(part) => !name.contains(part),
            Term::Tag(holds) => holds(row),
            Term::Compare(figure, accepted, bound) => figure(row)
                .and_then(|value| value.partial_cmp(bound))
                .is_some_and(|order| accepted.contains(&order)),
        })
    }
}

fn term<R: Row>(word: &str) -> Result<Term<R>, FilterError> {
    if let Some((_, holds)) = R::TAGS.iter().find(|(tag, _)| *tag == word) {
        return Ok(Term::Tag(*holds));
    }
    let comparison = OPERATORS
        .iter()
        .find_map(|(sign, accepted)| Some((word.split_once(sign)?, accepted)));
    let Some(((name, value), accepted)) = comparison else {
        return Ok(match word.strip_prefix('-') {
            Some(part) if !part.is_empty() => Term::NotName(part.to_owned()),
            _ => Term::Name(word.to_owned()),
        });
    };
    let (units, figure) = field(name)?;
    let bound = amount(value, units).ok_or_else(|| FilterError::Amount {
        word: word.to_owned(),
        units: units.iter().map(|(name, _)| *name).collect(),
    })?;
    Ok(Term::Compare(figure, accepted, bound))
}

pub(super) fn field<R: Row>(name: &str) -> Result<(Units, Figure<R>), FilterError> {
    let found = R::FIELDS.iter().find(|(known, ..)| *known == name);
    found
        .map(|&(_, units, figure)| (units, figure))
        .ok_or_else(|| FilterError::Field {
            name: name.to_owned(),
            known: R::FIELDS
                .iter()
                .map(|field| field.0)
                .chain(R::TAGS.iter().map(|tag| tag.0))
                .collect(),
        })
}

fn amount(text: &str, units: Units) -> Option<f64> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let factor = match text.strip_prefix(number)? {
        "" => 1.0,
        unit => {
            units
                .iter()
                .find(|(name, _)| name.eq_ignore_ascii_case(unit))?
                .1
        }
    };
    Some(number.parse::<f64>().ok()? * factor)
}
