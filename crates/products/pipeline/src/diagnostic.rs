//! Problems in a pipeline's files: the place, the cause and the remedy. They never show a secret.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use crate::folder::Folder;
use crate::limits::{SHOWN_LINE_CHARS, SHOWN_PROBLEMS};
use crate::secrets;

/// A line of a file in the folder. Lines count from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Place {
    pub file: String,
    pub line: usize,
}

impl Place {
    pub fn new(file: impl Into<String>, line: usize) -> Self {
        Self {
            file: file.into(),
            line,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.file, self.line)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Error,
    Warn,
    Off,
}

impl Level {
    pub(crate) const ALL: [Self; 3] = [Self::Off, Self::Warn, Self::Error];

    /// The value of a switch.
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Warn => "warn",
            Self::Error => "error",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Diagnostic {
    #[serde(flatten)]
    pub place: Place,
    pub level: Level,
    /// The lint rule. Other problems have no switch.
    pub rule: Option<&'static str>,
    pub message: String,
    /// Why the lint rule exists.
    pub reason: Option<&'static str>,
    pub remedy: String,
    /// The text of the line.
    pub source: Option<String>,
    /// True if the problem is a secret in plain text.
    #[serde(skip)]
    pub(crate) is_secret: bool,
}

impl Diagnostic {
    pub fn error(place: &Place, message: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            place: place.clone(),
            level: Level::Error,
            rule: None,
            message: mainstem_sql::hide_passwords(&message.into()),
            reason: None,
            remedy: remedy.into(),
            source: None,
            is_secret: false,
        }
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = if self.level == Level::Error {
            "error"
        } else {
            "warning"
        };
        write!(out, "{}: {label}: {}", self.place, printable(&self.message))?;
        if let Some(source) = &self.source {
            write!(out, "\n     | {}", printable(source))?;
        }
        if let Some(reason) = self.reason {
            write!(out, "\n  why: {reason}")?;
        }
        write!(out, "\n  fix: {}", printable(&self.remedy))?;
        self.rule
            .map_or(Ok(()), |rule| write!(out, "\n   or: lint: {{{rule}: off}}"))
    }
}

/// Problems, sorted by place.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
pub struct Diagnostics(Vec<Diagnostic>);

impl Diagnostics {
    /// Adds the source lines.
    pub fn new(mut problems: Vec<Diagnostic>, folder: &Folder) -> Self {
        problems.sort();
        problems.dedup();
        for problem in problems.iter_mut().take(SHOWN_PROBLEMS) {
            let text = folder.get(&problem.place.file);
            let line = text.and_then(|text| secrets::shown_line(text, problem.place.line));
            problem.source = line.map(|line| line.chars().take(SHOWN_LINE_CHARS).collect());
        }
        Self(problems)
    }

    /// Hides secrets that a variable or an alias carried to other places.
    pub(crate) fn without(mut self, found: &secrets::Found) -> Self {
        // Another problem of the same line could quote a part of the secret.
        let secret = self.iter().filter(|problem| problem.is_secret);
        let places: BTreeSet<_> = secret.map(|problem| problem.place.clone()).collect();
        self.0
            .retain(|problem| problem.is_secret || !places.contains(&problem.place));
        let hide = found.hider();
        for problem in &mut self.0 {
            if !problem.is_secret {
                problem.message = hide(&problem.message);
            }
            problem.source = problem.source.as_deref().map(&hide);
        }
        self
    }

    pub fn iter(&self) -> impl Iterator<Item = &Diagnostic> {
        self.0.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn count(&self, level: Level) -> usize {
        self.iter().filter(|problem| problem.level == level).count()
    }
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown: Vec<_> = self
            .iter()
            .take(SHOWN_PROBLEMS)
            .map(ToString::to_string)
            .collect();
        if self.0.len() > shown.len() {
            shown.push(format!("and {} more", self.0.len() - shown.len()));
        }
        out.write_str(&shown.join("\n\n"))
    }
}

/// The remedy for a name that isn't one of `known`.
pub(crate) fn suggest<'a>(
    name: &str,
    known: impl IntoIterator<Item = &'a str>,
    otherwise: &str,
) -> String {
    match mainstem_stdx::nearest(name, known) {
        Some(near) => format!("did you mean {near:?}?"),
        None => otherwise.to_owned(),
    }
}

/// Like [`suggest`], but lists the choices if none is near.
pub(crate) fn one_of<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known: Vec<_> = known.into_iter().collect();
    let all = format!("write one of {}", known.join(", "));
    suggest(name, known, &all)
}

/// A file must not control the terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
