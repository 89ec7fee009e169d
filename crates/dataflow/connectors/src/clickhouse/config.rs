//! The options of the ClickHouse sink.

use std::collections::BTreeMap;

use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, Password, String as Text};
use mainstem_plugin::{Config, InvalidOption, OptionDef};
use percent_encoding::percent_decode_str;
use reqwest::Url;

use crate::http;

const URL: &str = "clickhouse.url";
const TABLES: &str = "topic2TableMap";
const SETTINGS: &str = "clickhouseSettings";
pub(super) const TRUSTSTORE: [&str; 5] = [
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.key.password",
];

pub(super) const OPTIONS: &[OptionDef] = &[
    OptionDef::optional(
        "hostname",
        Text,
        "The server. Set this or `clickhouse.url`.",
    ),
    OptionDef::new(
        "port",
        Int(1, 65_535),
        "8443",
        "Its port for HTTP or HTTPS. Without TLS, that is usually 8123.",
    ),
    OptionDef::new("ssl", Boolean, "true", "Uses HTTPS."),
    OptionDef::new("database", Text, "default", "The database of the tables."),
    OptionDef::new("username", Text, "default", "The user."),
    OptionDef::optional("password", Password, "The user's password."),
    OptionDef::optional(
        URL,
        Text,
        "The options above in one: `https://USER:PASSWORD@HOST:8443/DATABASE`. They fill in a login or a database that it lacks.",
    ),
    OptionDef::optional(
        TABLES,
        List,
        "Pairs of `TOPIC=TABLE`. By default, a table has the name of its topic.",
    ),
    OptionDef::new(
        "exactlyOnce",
        Boolean,
        "false",
        "Fails if a table can't drop a repeated insert. Otherwise that is a warning.",
    ),
    OptionDef::new(
        "insert.mode",
        Choice(&["insert", "upsert"]),
        "insert",
        "With `upsert`, a row replaces the one with its key, and a tombstone deletes it.",
    ),
    OptionDef::optional(
        "pk.fields",
        List,
        "The key of an upsert. By default, the fields of the record's key.",
    ),
    OptionDef::new("auto.create", Boolean, "false", "Creates missing tables."),
    OptionDef::new(
        "auto.evolve",
        Boolean,
        "false",
        "Adds missing columns. Otherwise a record with such a field is refused.",
    ),
    OptionDef::new(
        "bufferFlushTime",
        Int(0, 86_400_000),
        "1000",
        "The milliseconds between inserts.",
    ),
    OptionDef::new(
        "timeoutSeconds",
        Int(1, 600),
        "30",
        "How long the server may be silent.",
    ),
    OptionDef::optional(
        SETTINGS,
        List,
        "Settings for each insert, such as `insert_quorum=2`.",
    ),
    OptionDef::optional(
        TRUSTSTORE[0],
        Text,
        "A PEM, PKCS#12 or JKS file that replaces the system's CA certificates.",
    ),
    OptionDef::optional(TRUSTSTORE[1], Password, "The truststore password."),
    OptionDef::optional(
        TRUSTSTORE[2],
        Text,
        "A file with the client's key and certificate.",
    ),
    OptionDef::optional(TRUSTSTORE[3], Password, "The keystore password."),
    OptionDef::optional(TRUSTSTORE[4], Password, "The private key password."),
];

const UNSUPPORTED: &[(&str, &str)] = &[
    ("bypassFieldCleanup", "false"),
    ("customInsertFormat", "false"),
    ("dateTimeFormats", ""),
    ("enableDbTopicSplit", "false"),
    ("jdbcConnectionProperties", ""),
    ("proxyType", "ignore"),
    ("suppressTableExistenceException", "false"),
];

/// The starts of settings with which an insert could be lost, doubled or read in another way.
const OWN_SETTINGS: [&str; 8] = [
    "async_insert",
    "wait_for_async",
    "insert_dedup",
    "deduplicate_insert",
    "input_format",
    "query",
    "database",
    "param_",
];

/// It has a password, so it isn't `Debug`.
pub(super) struct Settings {
    /// Without a login and a database.
    pub(super) server: Url,
    pub(super) user: String,
    pub(super) password: String,
    pub(super) database: String,
    tables: BTreeMap<String, String>,
    pub(super) for_inserts: BTreeMap<String, String>,
    pub(super) is_upsert: bool,
    pub(super) key: Vec<String>,
    pub(super) demands_once: bool,
    pub(super) may_create: bool,
    pub(super) may_evolve: bool,
}

impl Settings {
    pub(super) fn read(config: &Config) -> Result<Self, InvalidOption> {
        crate::unsupported::refuse(config, UNSUPPORTED)?;
        let mut server = match (config.get(URL), config.text("hostname")) {
            (Some(url), "") => http::base_url(URL, url)?,
            (None, host) if !host.is_empty() && !host.contains(['/', '@']) => {
                let scheme = if config.boolean("ssl") {
                    "https"
                } else {
                    "http"
                };
                let url = Url::parse(&format!("{scheme}://{host}:{}", config.text("port")));
                url.map_err(|_| {
                    InvalidOption::new("hostname", "expected a name or an address, without a port")
                })?
            }
            _ => {
                return Err(InvalidOption::new(
                    "hostname",
                    format!("set either this to the name of the server, or {URL}"),
                ));
            }
        };
        if server.query().is_some() {
            return Err(InvalidOption::new(
                URL,
                format!("it has no parameters; use {SETTINGS}"),
            ));
        }
        let or = |part: &str, option| match part {
            "" => config.text(option).to_owned(),
            part => percent_decode_str(part).decode_utf8_lossy().into_owned(),
        };
        let (user, password) = (
            or(server.username(), "username"),
            or(server.password().unwrap_or_default(), "password"),
        );
        let database = or(server.path().trim_matches('/'), "database");
        server = Url::parse(&server.origin().ascii_serialization()).expect("an origin is a URL");
        let for_inserts = pairs(config, SETTINGS)?;
        if let Some(name) = for_inserts
            .keys()
            .find(|name| OWN_SETTINGS.iter().any(|own| name.starts_with(own)))
        {
            return Err(InvalidOption::new(
                SETTINGS,
                format!("the sink sets {name} itself; remove it"),
            ));
        }
        Ok(Self {
            server,
            user,
            password,
            database,
            tables: pairs(config, TABLES)?,
            for_inserts,
            is_upsert: config.text("insert.mode") == "upsert",
            key: config
                .list("pk.fields")
                .into_iter()
                .map(str::to_owned)
                .collect(),
            demands_once: config.boolean("exactlyOnce"),
            may_create: config.boolean("auto.create"),
            may_evolve: config.boolean("auto.evolve"),
        })
    }

    pub(super) fn table_of<'a>(&'a self, topic: &'a str) -> &'a str {
        self.tables.get(topic).map_or(topic, String::as_str)
    }
}

fn pairs(config: &Config, option: &str) -> Result<BTreeMap<String, String>, InvalidOption> {
    let pair = |text: &str| match text.split_once('=') {
        Some((name, value)) => Ok((name.trim().to_owned(), value.trim().to_owned())),
        None => Err(InvalidOption::new(
            option,
            "expected pairs of NAME=VALUE, with commas",
        )),
    };
    config.list(option).into_iter().map(pair).collect()
}
