//! What `SET` and `SHOW` work on. Drivers set many things that mean nothing here; those are only stored.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::error::{PsqlError, Result, check_limit};
use crate::limits::{SETTING_BYTES_MAX, SETTINGS_MAX};
use crate::zone::Zone;
use mainstem_stdx::units::{HOUR, MILLISECOND, MINUTE, SECOND, milliseconds};

/// Tools choose their catalog queries by this version.
pub(crate) const SERVER_VERSION: &str = concat!("15.0 (Mainstem ", env!("CARGO_PKG_VERSION"), ")");
pub(crate) const READ_ONLY: &str = "default_transaction_read_only";
pub(crate) const NOW_READ_ONLY: &str = "transaction_read_only";
const ZONE: &str = "timezone";
const TIMEOUT: &str = "statement_timeout";
/// This setting was removed. It decided which times get stored, so ignoring it would change data unnoticed.
const LEGACY: &str = "mainstem.legacy";

/// These never change. A client gets them after its login.
pub(crate) const FIXED: [(&str, &str); 11] = [
    ("server_version", SERVER_VERSION),
    ("server_version_num", "150000"),
    ("server_encoding", "UTF8"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO, MDY"),
    ("IntervalStyle", "postgres"),
    ("integer_datetimes", "on"),
    ("standard_conforming_strings", "on"),
    ("in_hot_standby", "off"),
    ("search_path", "public"),
    ("transaction_isolation", "read committed"),
];

/// A client gets these after its login, and whenever they have changed.
pub(crate) const REPORTED: [&str; 3] = ["TimeZone", "application_name", READ_ONLY];

const DEFAULTS: [(&str, &str); 10] = [
    (ZONE, "UTC"),
    (TIMEOUT, "0"),
    (READ_ONLY, "off"),
    (NOW_READ_ONLY, "off"),
    ("application_name", ""),
    ("default_table_access_method", "heap"),
    ("default_transaction_isolation", "read committed"),
    ("jit", "off"),
    ("max_identifier_length", "249"),
    ("max_index_keys", "32"),
];

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct Settings {
    pub(crate) user: String,
    pub(crate) database: String,
    /// By name in lower case.
    pub(crate) values: BTreeMap<String, String>,
    initial: BTreeMap<String, String>,
    /// About the settings of the login, until the client has got them.
    pub(crate) warnings: Vec<String>,
}

impl Settings {
    pub(crate) fn new((user, database): (&str, &str), given: &[(String, String)]) -> Result<Self> {
        let all = FIXED.iter().chain(&DEFAULTS);
        let mut settings = Self {
            user: user.to_owned(),
            database: database.to_owned(),
            values: all
                .map(|(name, value)| (name.to_lowercase(), (*value).to_owned()))
                .collect(),
            initial: BTreeMap::new(),
            warnings: Vec::new(),
        };
        for (name, value) in given {
            let name = name.to_lowercase().replace('-', "_");
            match settings.set(&name, value) {
                // Drivers send the zone of their machine unasked.
                Err(_) if name == ZONE => settings.warnings.push(unknown_zone(value, "UTC")),
                Ok(Some(warning)) if name == ZONE => settings.warnings.push(warning),
                other => drop(other?),
            }
        }
        settings.initial = settings.values.clone();
        Ok(settings)
    }

    /// Returns a warning if the setting keeps another value.
    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<Option<String>> {
        check_limit(
            "bytes in a setting",
            name.len() + value.len(),
            SETTING_BYTES_MAX,
        )?;
        if let Some((name, fixed)) = FIXED.iter().find(|(it, _)| it.eq_ignore_ascii_case(name)) {
            let is_same = fixed
                .to_lowercase()
                .starts_with(&value.to_lowercase().replace('-', ""));
            return Ok((!is_same).then(|| format!("{name} is always {fixed}")));
        }
        let zone = (name == ZONE).then(|| Zone::named(value)).flatten();
        let checked = match name {
            LEGACY => return Err(PsqlError::Legacy),
            ZONE if zone.is_none() && !value.contains('/') => {
                return Ok(Some(unknown_zone(value, &self.values[ZONE])));
            }
            ZONE => zone.as_deref(),
            TIMEOUT => duration(value).map(|_| value),
            READ_ONLY | NOW_READ_ONLY => {
                boolean(value).map(|is_on| if is_on { "on" } else { "off" })
            }
            "role" | "session_authorization" => None,
            _ => Some(value),
        };
        let refused = || PsqlError::Setting {
            name: name.to_owned(),
            value: value.to_owned(),
        };
        let count = self.values.len() + usize::from(!self.values.contains_key(name));
        check_limit("settings", count, SETTINGS_MAX)?;
        self.values
            .insert(name.to_owned(), checked.ok_or_else(refused)?.to_owned());
        Ok(None)
    }

    /// The name may be `all`. The current transaction keeps its mode.
    pub(crate) fn reset(&mut self, name: &str) {
        let mode = self.values[NOW_READ_ONLY].clone();
        match self.initial.get(name) {
            _ if name == "all" => self.values = self.initial.clone(),
            Some(value) => drop(self.values.insert(name.to_owned(), value.clone())),
            None => drop(self.values.remove(name)),
        }
        self.values.insert(NOW_READ_ONLY.to_owned(), mode);
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        duration(self.values.get(TIMEOUT)?).filter(|it| !it.is_zero())
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.values.get(NOW_READ_ONLY).is_some_and(|it| it == "on")
    }

    /// Gives the next transaction its default mode.
    pub(crate) fn reset_mode(&mut self) {
        if self.values[NOW_READ_ONLY] != self.values[READ_ONLY] {
            self.values
                .insert(NOW_READ_ONLY.to_owned(), self.values[READ_ONLY].clone());
        }
    }

    pub(crate) fn zone(&self) -> Zone {
        Zone(
            self.values
                .get(ZONE)
                .filter(|it| *it != "UTC")
                .map(|it| it.as_str().into()),
        )
    }
}

fn unknown_zone(wanted: &str, kept: &str) -> String {
    format!(
        "the time zone stays {kept}, because {wanted} is unknown, has several meanings, or is an offset with minutes; name a place, such as Europe/Berlin"
    )
}

pub(crate) fn boolean(text: &str) -> Option<bool> {
    let is_among = |words: [&str; 6]| words.iter().any(|it| it.eq_ignore_ascii_case(text));
    match is_among(["t", "true", "y", "yes", "on", "1"]) {
        true => Some(true),
        false => is_among(["f", "false", "n", "no", "off", "0"]).then_some(false),
    }
}

fn duration(text: &str) -> Option<Duration> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = match &text[number.len()..] {
        "" => 1,
        unit => milliseconds(unit, &[MILLISECOND, SECOND, MINUTE, HOUR])?,
    };
    let count = number
        .trim()
        .parse()
        .ok()
        .filter(|it| (0.0..=f64::from(u32::MAX)).contains(it))?;
    Some(Duration::from_millis(unit).mul_f64(count))
}
