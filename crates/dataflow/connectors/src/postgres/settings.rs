//! The options in the form that the connector uses. Building them checks what the table of options can't.

use std::time::Duration;

use mainstem_convert::java::whole_match;
use mainstem_plugin::{Config, Files, Problem};
use pgwire_replication::TlsConfig;
use regex::Regex;

use super::config::UNSUPPORTED;
use super::limits::NAME_BYTES_MAX;
use super::session::{Login, identifier};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SnapshotMode {
    Initial,
    InitialOnly,
    NoData,
    WhenNeeded,
    Always,
}

/// An include list or an exclude list.
pub struct Filter {
    patterns: Vec<Regex>,
    is_include: bool,
}

/// A replica identity that the user wants for some tables.
pub struct Identity {
    pub tables: Regex,
    /// As in `pg_class.relreplident`.
    pub code: char,
    pub sql: String,
    /// Empty unless the identity is an index.
    pub index: String,
}

pub struct Settings {
    /// For the options that are read once per start or per table.
    pub config: Config,
    pub prefix: String,
    pub database: String,
    pub slot: String,
    pub publication: String,
    pub snapshot: SnapshotMode,
    schemas: Filter,
    tables: Filter,
    pub columns: Filter,
    pub snapshot_tables: Filter,
    /// The tables whose drift the status shows.
    pub drift_tables: Filter,
    /// Patterns for a table, and for the columns of its key.
    pub keys: Vec<(Regex, Vec<Regex>)>,
    pub identities: Vec<Identity>,
    /// The codes of the skipped operations.
    skipped: Vec<char>,
    pub has_tombstones: bool,
    pub heartbeat: Option<Duration>,
}

impl Settings {
    pub fn new(config: &Config) -> Result<Self, Problem> {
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
        let heartbeat = Duration::from_millis(config.number("heartbeat.interval.ms"));
        Ok(Self {
            config: config.clone(),
            prefix: config.text("topic.prefix").to_owned(),
            database: config.text("database.dbname").to_owned(),
            slot,
            publication: config.text("publication.name").to_owned(),
            snapshot,
            schemas: Filter::either(config, "schema")?,
            tables: Filter::either(config, "table")?,
            columns: Filter::either(config, "column")?,
            snapshot_tables: Filter::include(config, "snapshot.include.collection.list")?,
            drift_tables: Filter::exclude(config, "drift.ignore.list")?,
            keys: keys(config)?,
            identities: identities(config)?,
            skipped: config
                .list("skipped.operations")
                .iter()
                .filter_map(|code| code.parse().ok())
                .collect(),
            has_tombstones: config.boolean("tombstones.on.delete"),
            heartbeat: (!heartbeat.is_zero()).then_some(heartbeat),
        })
    }

    pub fn captures(&self, schema: &str, table: &str) -> bool {
        self.schemas.allows(schema) && self.tables.allows(&format!("{schema}.{table}"))
    }

    /// True if a snapshot includes the captured table with this full name.
    pub fn copies(&self, table: &str) -> bool {
        self.snapshot != SnapshotMode::NoData && self.snapshot_tables.allows(table)
    }

    pub fn skips(&self, operation: char) -> bool {
        self.skipped.contains(&operation)
    }

    pub fn has_custom_key(&self, table: &str) -> bool {
        self.keys.iter().any(|(pattern, _)| pattern.is_match(table))
    }

    pub fn topic(&self, schema: &str, table: &str) -> String {
        let topic = [&*self.prefix, schema, table].join(self.config.text("topic.delimiter"));
        topic.replace(|character| !is_topic_character(character), "_")
    }

    pub fn login(&self, files: &Files) -> Result<Login, Problem> {
        let config = &self.config;
        let file = |option| {
            let path = config.get(option).filter(|path| !path.is_empty());
            path.map(|path| files.permit(option, path)).transpose()
        };
        let host = config.text("database.hostname").to_owned();
        let mode = mainstem_sinks::ssl_mode(config.text("database.sslmode"));
        let tls = TlsConfig {
            mode: mode.map_err(|error| Problem::new("database.sslmode", error.to_string()))?,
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

    pub fn publication_mode(&self) -> &str {
        self.config.text("publication.autocreate.mode")
    }
}

impl Filter {
    /// An empty list allows everything.
    fn include(config: &Config, option: &str) -> Result<Self, Problem> {
        let patterns = patterns(option, config.text(option))?;
        Ok(Self {
            is_include: !patterns.is_empty(),
            patterns,
        })
    }

    fn exclude(config: &Config, option: &str) -> Result<Self, Problem> {
        Ok(Self {
            patterns: patterns(option, config.text(option))?,
            is_include: false,
        })
    }

    fn either(config: &Config, kind: &str) -> Result<Self, Problem> {
        let (include, exclude) = (
            format!("{kind}.include.list"),
            format!("{kind}.exclude.list"),
        );
        match (config.text(&include), config.text(&exclude)) {
            (_, "") => Self::include(config, &include),
            ("", _) => Self::exclude(config, &exclude),
            _ => Err(Problem::new(
                &exclude,
                format!("set either this or {include}, not both"),
            )),
        }
    }

    pub fn allows(&self, name: &str) -> bool {
        self.patterns.iter().any(|pattern| pattern.is_match(name)) == self.is_include
    }
}

fn is_topic_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-".contains(character)
}

fn check(config: &Config) -> Result<(), Problem> {
    crate::unsupported::refuse(config, UNSUPPORTED)?;
    let require =
        |option, expected: &str, is_valid: fn(&str) -> bool| match is_valid(config.text(option)) {
            true => Ok(()),
            false => Err(Problem::new(option, format!("expected {expected}"))),
        };
    for option in ["topic.prefix", "topic.delimiter", "topic.heartbeat.prefix"] {
        require(option, "letters, digits, '.', '_' and '-'", |name| {
            !name.is_empty() && name.chars().all(is_topic_character)
        })?;
    }
    require(
        "slot.name",
        "up to 63 lowercase letters, digits and '_'",
        |name| {
            (1..=NAME_BYTES_MAX).contains(&name.len())
                && name
                    .chars()
                    .all(|c| matches!(c, 'a'..='z' | '0'..='9' | '_'))
        },
    )?;
    require("publication.name", "1 to 63 bytes", |name| {
        (1..=NAME_BYTES_MAX).contains(&name.len())
    })?;
    require(
        "unavailable.value.placeholder",
        "a text; hex: isn't supported",
        |text| !text.is_empty() && !text.starts_with("hex:"),
    )?;
    require("skipped.operations", "c, u, d, t or none", |list| {
        list.split(',')
            .all(|code| matches!(code.trim(), "c" | "u" | "d" | "t" | "none" | ""))
    })
}

fn pattern(option: &str, text: &str) -> Result<Regex, Problem> {
    whole_match(option, &format!("(?i){}", text.trim()))
}

fn patterns(option: &str, list: &str) -> Result<Vec<Regex>, Problem> {
    let items = list.split(',').filter(|item| !item.trim().is_empty());
    items.map(|item| pattern(option, item)).collect()
}

fn keys(config: &Config) -> Result<Vec<(Regex, Vec<Regex>)>, Problem> {
    const OPTION: &str = "message.key.columns";
    let parse = |entry: &str| match entry.rsplit_once(':') {
        Some((table, columns)) => Ok((pattern(OPTION, table)?, patterns(OPTION, columns)?)),
        None => Err(Problem::new(OPTION, "expected schema.table:column,column")),
    };
    config
        .text(OPTION)
        .split_terminator(';')
        .map(parse)
        .collect()
}

fn identities(config: &Config) -> Result<Vec<Identity>, Problem> {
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
                return Err(Problem::new(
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
