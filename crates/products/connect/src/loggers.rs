//! The levels of the log, as `/admin/loggers` shows them. A logger is `root`, or a module such as `mainstem_connectors.postgres`.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::error::RequestError;
use crate::limits::{LOGGERS_MAX, NAME_BYTES_MAX};

const ROOT: &str = "root";
const LISTED: [&str; 4] = [
    ROOT,
    "mainstem_client",
    "mainstem_connect",
    "mainstem_connectors",
];
/// Log4j's levels, and ours.
const LEVELS: [(&str, &str); 8] = [
    ("OFF", "off"),
    ("FATAL", "error"),
    ("ERROR", "error"),
    ("WARN", "warn"),
    ("INFO", "info"),
    ("DEBUG", "debug"),
    ("TRACE", "trace"),
    ("ALL", "trace"),
];

#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Logger {
    pub(crate) level: &'static str,
    #[serde(skip)]
    filter: &'static str,
    last_modified: Option<u64>,
}

impl Logger {
    /// A logger that is set now.
    pub(crate) fn parse(name: &str, level: &str) -> Result<Self, RequestError> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-$".contains(&byte);
        if name.len() > NAME_BYTES_MAX || !name.bytes().all(is_plain) {
            return Err(RequestError::NoLogger(name.to_owned()));
        }
        let found = LEVELS
            .into_iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(level));
        let (level, filter) = found.ok_or_else(|| RequestError::NoLevel(level.to_owned()))?;
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        Ok(Self {
            level,
            filter,
            last_modified: now.as_millis().try_into().ok(),
        })
    }
}

pub(crate) struct Loggers {
    pub(crate) all: BTreeMap<String, Logger>,
    set_filter: fn(&str),
}

impl Loggers {
    pub(crate) fn new(set_filter: fn(&str)) -> Self {
        let usual = Logger {
            level: "INFO",
            filter: "info",
            last_modified: None,
        };
        Self {
            all: LISTED.map(|name| (name.to_owned(), usual)).into(),
            set_filter,
        }
    }

    /// Sets a logger and those below it. Returns their names.
    pub(crate) fn set(&mut self, name: &str, logger: Logger) -> Vec<String> {
        if self.all.len() < LOGGERS_MAX {
            self.all.insert(name.to_owned(), logger);
        }
        let mut changed = Vec::new();
        for (other, old) in self
            .all
            .iter_mut()
            .filter(|(other, _)| name == ROOT || other.starts_with(name))
        {
            *old = logger;
            changed.push(other.clone());
        }
        (self.set_filter)(&self.filter());
        changed
    }

    /// Only our own modules can be raised: libraries log passwords and rows at their debug level.
    fn filter(&self) -> String {
        let changed = self
            .all
            .iter()
            .filter(|(_, logger)| logger.last_modified.is_some());
        let directives = changed.filter_map(|(name, logger)| {
            let module = if name == ROOT { "mainstem" } else { name };
            module
                .starts_with("mainstem")
                .then(|| format!("{}={}", module.replace('.', "::"), logger.filter))
        });
        directives.collect::<Vec<_>>().join(",")
    }
}
