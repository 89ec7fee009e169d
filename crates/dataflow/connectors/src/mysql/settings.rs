//! The options in the form that the connector uses. Building them checks what the table of options can't.

use std::sync::Arc;
use std::time::Duration;

use mainstem_plugin::{Config, Files, InvalidOption, Schema};
use mainstem_sinks::{MysqlServer, MysqlSslMode};

use super::config::UNSUPPORTED;
use super::ddl::TableId;
use super::provenance;
use super::session::Login;
use crate::cdc::rules::{Filter, Rules};
use crate::cdc::warnings::repairs_drift;

const SYSTEM_DATABASES: [&str; 4] = ["mysql", "sys", "information_schema", "performance_schema"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SnapshotMode {
    Initial,
    InitialOnly,
    NoData,
    WhenNeeded,
    Always,
    Recovery,
}

pub struct Settings {
    pub rules: Rules,
    /// `mysql` or `mariadb`, by the class. It only names the events: either class reads either server.
    pub connector: &'static str,
    pub source_schema: Arc<Schema>,
    pub snapshot: SnapshotMode,
    pub server_id: u32,
    pub has_queries: bool,
    /// The tables whose drift the status shows.
    pub drift_tables: Filter,
    /// True if the runtime repairs drifted topics, so a warning needs no remedy.
    pub repairs_drift: bool,
}

impl Settings {
    pub fn new(config: &Config, connector: &'static str) -> Result<Self, InvalidOption> {
        crate::unsupported::refuse(config, UNSUPPORTED)?;
        if connector == "mariadb" {
            // The library can't ask for the events that have the statements.
            crate::unsupported::refuse(config, &[("include.query", "false")])?;
        }
        if config.text("database.sslcert").is_empty() != config.text("database.sslkey").is_empty() {
            return Err(InvalidOption::new(
                "database.sslkey",
                "set both this and database.sslcert, or neither",
            ));
        }
        Ok(Self {
            rules: Rules::new(config, "database")?,
            connector,
            source_schema: provenance::schema(connector),
            snapshot: match config.text("snapshot.mode") {
                "initial" => SnapshotMode::Initial,
                "initial_only" => SnapshotMode::InitialOnly,
                "when_needed" => SnapshotMode::WhenNeeded,
                "always" => SnapshotMode::Always,
                "recovery" | "schema_only_recovery" => SnapshotMode::Recovery,
                _ => SnapshotMode::NoData,
            },
            server_id: match config.number("database.server.id") {
                // People choose small ids.
                0 => uuid::Uuid::new_v4().as_fields().0 | (1 << 31),
                id => id,
            },
            has_queries: config.boolean("include.query"),
            drift_tables: Filter::exclude(config, "drift.ignore.list")?,
            repairs_drift: repairs_drift(config),
        })
    }

    pub fn captures(&self, id: &TableId) -> bool {
        !SYSTEM_DATABASES.contains(&id.database.as_str())
            && self.rules.captures(&id.database, &id.name)
    }

    /// True if the connector takes a new snapshot after its binlog was purged, and then deletes the rows that are gone.
    pub fn heals(&self) -> bool {
        self.rules.tables_topic.is_some()
            && self.repairs_drift
            && self.snapshot == SnapshotMode::Initial
    }

    pub fn captures_database(&self, name: &str) -> bool {
        !SYSTEM_DATABASES.contains(&name) && self.rules.schemas.allows(name)
    }

    /// True if a snapshot includes the rows of this captured table.
    pub fn copies(&self, id: &TableId) -> bool {
        self.snapshot != SnapshotMode::NoData && self.rules.is_in_snapshot(&id.to_string())
    }

    pub fn login(&self, files: &Files) -> Result<Login, InvalidOption> {
        let config = &self.rules.config;
        let file = |option| {
            let path = config.get(option).filter(|path| !path.is_empty());
            path.map(|path| files.permit(option, path)).transpose()
        };
        let mut server = MysqlServer::new(
            config.text("database.hostname"),
            config.number("database.port"),
        );
        server.user = config.text("database.user").to_owned();
        server.password = config.get("database.password").map(str::to_owned);
        let default = mainstem_sinks::default_ssl_mode(&server.host, config.verifies_tls);
        server.ssl_mode =
            MysqlSslMode::parse(config.get("database.ssl.mode").unwrap_or(default))
                .map_err(|error| InvalidOption::new("database.ssl.mode", error.to_string()))?;
        server.roots = file("database.sslrootcert")?;
        server.identity = file("database.sslcert")?.zip(file("database.sslkey")?);
        Ok(Login {
            server: Arc::new(server),
            max_wait: match config.number("database.query.timeout.ms") {
                0 => Duration::MAX,
                millis => Duration::from_millis(millis),
            },
            lock_seconds: config
                .number::<u64>("snapshot.lock.timeout.ms")
                .div_ceil(1000),
        })
    }
}
