//! The outcome of a case, as data and as text.

use std::fmt;

use serde::Serialize;

use super::Variant;
use crate::Place;
use crate::diagnostic::printable;
use crate::limits::SHOWN_ROWS;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Outcome {
    pub name: String,
    #[serde(flatten)]
    pub place: Place,
    pub seed: u64,
    pub passed: Vec<Variant>,
    pub skipped: Vec<Variant>,
    /// How often an injected fault made a job start again.
    pub crashes: u32,
    pub failure: Option<Failure>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Failure {
    pub variant: Variant,
    pub differences: Vec<Difference>,
    /// The likely reason, and the remedy.
    pub advice: Option<[&'static str; 2]>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    #[serde(flatten)]
    pub place: Place,
    pub message: String,
    pub missing: Vec<MissingRow>,
    pub unexpected: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MissingRow {
    pub line: usize,
    pub row: String,
}

impl Difference {
    pub(super) fn new(place: &Place, message: String) -> Self {
        Self {
            place: place.clone(),
            message,
            missing: Vec::new(),
            unexpected: Vec::new(),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = printable(&self.name);
        let Some(failure) = &self.failure else {
            write!(out, "ok      {name}")?;
            return self
                .skipped
                .iter()
                .try_for_each(|variant| write!(out, " (not {})", variant.name()));
        };
        let variant = failure.variant.name();
        write!(out, "FAILED  {name} ({variant})")?;
        for difference in &failure.differences {
            write!(
                out,
                "\n  {}: {}",
                difference.place,
                printable(&difference.message)
            )?;
            let missing = difference
                .missing
                .iter()
                .map(|MissingRow { line, row }| format!("{row}  (line {line})"));
            list(out, "- expected", &missing.collect::<Vec<_>>())?;
            list(out, "+ found   ", &difference.unexpected)?;
        }
        failure.advice.map_or(Ok(()), |[reason, remedy]| {
            write!(
                out,
                "\n  why: {reason}\n  fix: {remedy}\n   or: skip: [{variant}]"
            )
        })
    }
}

fn list(out: &mut fmt::Formatter<'_>, label: &str, rows: &[String]) -> fmt::Result {
    for row in rows.iter().take(SHOWN_ROWS) {
        write!(out, "\n    {label} {}", printable(row))?;
    }
    match rows.len().saturating_sub(SHOWN_ROWS) {
        0 => Ok(()),
        more => write!(out, "\n    {label} {more} more"),
    }
}
