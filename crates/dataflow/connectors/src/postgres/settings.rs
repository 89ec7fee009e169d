//! The options in the form that the connector uses. Building them checks what the table of options can't.

use std::ops::Deref;

use mainstem_plugin::{Config, Files, InvalidOption};
use pgwire_replication::TlsConfig;
use regex::Regex;

use super::config::UNSUPPORTED;
use super::limits::NAME_BYTES_MAX;
use super::session::{Login, identifier};
use super::stored_undo::StoredUndo;
use crate::cdc::rules::{Filter, Rules, pattern, require};
use crate::cdc::warnings::repairs_drift;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SnapshotMode {
    Initial,
    InitialOnly,
    NoData,
    WhenNeeded,
    Always,
}

/// A replica identity that the user wants for some tables.
#[derive(Clone)]
pub struct Identity {
    pub tables: Regex,
    /// As in `pg_class.relreplident`.
    pub code: char,
    pub sql: String,
    /// Empty unless the identity is an index.
    pub index: String,
}

impl Identity {
    pub fn full() -> Self {
        Self {
            tables: Regex::new("").expect("an empty pattern is valid"),
            code: 'f',
            sql: "FULL".to_owned(),
            index: String::new(),
        }
    }

    pub fn of_index(name: &str) -> Self {
        Self {
            code: 'i',
            sql: format!("USING INDEX {}", super::session::identifier(name)),
            index: name.to_owned(),
            ..Self::full()
        }
    }
}

pub struct Settings {
    rules: Rules,
    pub database: String,
    pub slot: String,
    pub publication: String,
    pub snapshot: SnapshotMode,
    /// The tables whose drift the status shows.
    pub drift_tables: Filter,
    /// True if the runtime repairs drifted topics, so a warning needs no remedy.
    pub repairs_drift: bool,
    pub identities: Vec<Identity>,
    /// Empty if the source owns its publication.
    pub undo: StoredUndo,
    /// See [`mainstem_plugin::Context::is_recovered`].
    pub is_recovered: bool,
}

impl Deref for Settings {
    type Target = Rules;

    fn deref(&self) -> &Rules {
        &self.rules
    }
}

impl Settings {
    pub fn new(config: &Config) -> Result<Self, InvalidOption> {
        check(config)?;
        let snapshot = match config.text("snapshot.mode") {
            "initial" => SnapshotMode::Initial,
            "initial_only" => SnapshotMode::InitialOnly,
            "when_needed" => SnapshotMode::WhenNeeded,
            "always" => SnapshotMode::Always,
            _ => SnapshotMode::NoData,
        };
        let mut slot = config.text("slot.name").to_owned();
        if snapshot == SnapshotMode::InitialOnly {
            // This mode drops its slot at the end. That must not hit the slot of a stopped connector.
            slot.insert_str(0, "snapshot_");
            slot.truncate(NAME_BYTES_MAX);
        }
        Ok(Self {
            rules: Rules::new(config, "schema")?,
            database: config.text("database.dbname").to_owned(),
            slot,
            publication: config.text("publication.name").to_owned(),
            snapshot,
            drift_tables: Filter::exclude(config, "drift.ignore.list")?,
            repairs_drift: repairs_drift(config),
            identities: identities(config)?,
            undo: StoredUndo::default(),
            is_recovered: false,
        })
    }

    /// True if a snapshot includes the captured table with this full name.
    pub fn copies(&self, table: &str) -> bool {
        self.snapshot != SnapshotMode::NoData && self.is_in_snapshot(table)
    }

    pub fn login(&self, files: &Files) -> Result<Login, InvalidOption> {
        let config = &self.config;
        let file = |option| {
            let path = config.get(option).filter(|path| !path.is_empty());
            path.map(|path| files.permit(option, path)).transpose()
        };
        let host = config.text("database.hostname").to_owned();
        let default = mainstem_sinks::default_ssl_mode(&host, config.verifies_tls);
        let mode = mainstem_sinks::ssl_mode(config.get("database.sslmode").unwrap_or(default));
        let tls = TlsConfig {
            mode: mode
                .map_err(|error| InvalidOption::new("database.sslmode", error.to_string()))?,
            ca_pem_path: file("database.sslrootcert")?,
            // Without this, `verify-full` refuses IP addresses.
            sni_hostname: Some(host.clone()),
            client_cert_pem_path: file("database.sslcert")?,
            client_key_pem_path: file("database.sslkey")?,
        };
        Ok(Login {
            host,
            port: config.number("database.port"),
            user: config.text("database.user").to_owned(),
            password: config.text("database.password").to_owned(),
            database: self.database.clone(),
            tls,
        })
    }

    /// True if the connector takes a new snapshot after the loss of its slot, and then deletes the rows that are gone.
    pub fn heals(&self) -> bool {
        self.tables_topic.is_some() && self.repairs_drift && self.snapshot == SnapshotMode::Initial
    }

    /// True if events have the [generated columns](super::generated) that the stream lacks.
    pub fn computes_columns(&self) -> bool {
        self.owns_publication() && self.config.text("types.mode") == "exact"
    }

    /// True for a source of SQL. No other connector uses its publication.
    pub fn owns_publication(&self) -> bool {
        self.tables_topic.is_some()
            && self.publication == self.slot
            && self.publication_mode() == "filtered"
    }

    pub fn publication_mode(&self) -> &str {
        self.config.text("publication.autocreate.mode")
    }
}

fn check(config: &Config) -> Result<(), InvalidOption> {
    crate::unsupported::refuse(config, UNSUPPORTED)?;
    require(
        config,
        "slot.name",
        "up to 63 lowercase letters, digits and '_'",
        |name| {
            (1..=NAME_BYTES_MAX).contains(&name.len())
                && name
                    .chars()
                    .all(|c| matches!(c, 'a'..='z' | '0'..='9' | '_'))
        },
    )?;
    require(config, "publication.name", "1 to 63 bytes", |name| {
        (1..=NAME_BYTES_MAX).contains(&name.len())
    })?;
    require(
        config,
        "unavailable.value.placeholder",
        "a text; hex: isn't supported",
        |text| !text.is_empty() && !text.starts_with("hex:"),
    )
}

fn identities(config: &Config) -> Result<Vec<Identity>, InvalidOption> {
    const OPTION: &str = "replica.identity.autoset.values";
    let parse = |entry: &str| {
        let (tables, identity) = entry.rsplit_once(':').unwrap_or_default();
        let identity = identity.trim();
        let (word, index) = identity.split_once(' ').unwrap_or((identity, ""));
        let (code, sql) = match (word.to_uppercase().as_str(), index.is_empty()) {
            ("FULL", true) => ('f', word.to_owned()),
            ("DEFAULT", true) => ('d', word.to_owned()),
            ("INDEX", false) => ('i', format!("USING INDEX {}", identifier(index.trim()))),
            _ => {
                return Err(InvalidOption::new(
                    OPTION,
                    "expected pattern:FULL, pattern:DEFAULT or pattern:INDEX name",
                ));
            }
        };
        Ok(Identity {
            tables: pattern(OPTION, tables)?,
            code,
            sql,
            index: index.trim().to_owned(),
        })
    };
    config.list(OPTION).into_iter().map(parse).collect()
}
