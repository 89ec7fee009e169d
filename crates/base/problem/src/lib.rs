//! Something that is wrong with a job or a connector: its kind, its subject, the condition that ends it, and its remedy.
//!
//! Example: a sink can't reach its database. The kind is [`ProblemKind::Unavailable`], the subject is the database's address, the problem ends with
//! the job's [recovery](EndCondition::Recovery), and the remedy is to [retry](Remedy::Retry). People read `copy: connection refused; retrying`.
//!
//! Invariant: code decides by those four fields. The texts are only for display, so any release may reword them.

mod kind;
#[cfg(test)]
mod tests;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use kind::{EndCondition, ProblemKind, Remedy};

/// Something that is wrong, although the job hasn't failed. Reports store it as JSON, and other releases read that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub kind: ProblemKind,
    /// `None` if it is about the job itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Subject>,
    pub ends: EndCondition,
    pub remedy: Remedy,
    /// What has happened, for people.
    pub cause: String,
    /// The job or task that the text starts with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reporter: Option<String>,
}

/// What a problem is about. Problems of different jobs with the same kind and subject have the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Subject {
    Topic {
        name: String,
    },
    /// Another system, such as a database at `db:5432`.
    System {
        address: String,
    },
    /// A newer release has written it.
    #[serde(other)]
    Unknown,
}

impl Subject {
    pub fn topic(name: &str) -> Self {
        let name = name.to_owned();
        Self::Topic { name }
    }

    pub fn system(address: &str) -> Self {
        let address = address.to_owned();
        Self::System { address }
    }
}

impl Problem {
    /// A problem with the end and the remedy of its kind.
    pub fn new(kind: ProblemKind, cause: impl Into<String>) -> Self {
        let (ends, remedy) = kind.course();
        Self {
            kind,
            subject: None,
            ends,
            remedy,
            cause: cause.into(),
            reporter: None,
        }
    }

    #[must_use]
    pub fn about(self, subject: impl Into<Option<Subject>>) -> Self {
        let subject = subject.into();
        Self { subject, ..self }
    }

    #[must_use]
    pub fn reported_by(self, reporter: &str) -> Self {
        let reporter = Some(reporter.to_owned());
        Self { reporter, ..self }
    }

    /// Hides secrets in the cause and in the address of a system.
    #[must_use]
    pub fn hiding(mut self, hide: &dyn Fn(&str) -> String) -> Self {
        self.cause = hide(&self.cause);
        if let Some(Subject::System { address }) = &mut self.subject {
            *address = hide(address);
        }
        self
    }

    /// True if the job can't work now, and continues by itself.
    pub fn is_interruption(&self) -> bool {
        self.ends == EndCondition::Recovery
    }

    /// The reporter and the cause, without the remedy.
    pub fn headline(&self) -> String {
        match &self.reporter {
            Some(reporter) => format!("{reporter}: {}", self.cause),
            None => self.cause.clone(),
        }
    }

    /// Other remedies need details, so the cause has them.
    fn ending(&self) -> &'static str {
        match self.remedy {
            Remedy::Retry => "; retrying",
            _ => "",
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}{}", self.headline(), self.ending())
    }
}

/// One line for several problems, or `None` without any. It doesn't repeat their reporter.
pub fn describe<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Option<String> {
    let (mut texts, mut reporter) = (Vec::new(), &None);
    for problem in problems {
        texts.push(match problem.reporter == *reporter {
            true => format!("{}{}", problem.cause, problem.ending()),
            false => problem.to_string(),
        });
        reporter = &problem.reporter;
    }
    (!texts.is_empty()).then(|| texts.join("; "))
}
