//! Turns the source of a database, or a sink of one, into the options of a connector. Pure.
//!
//! An option with a dot in its name goes to the connector as it is, and replaces what this file chooses.

use std::path::Path;

use mainstem_dialect::computed::parse;
use mainstem_plugin::Properties;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Statement, WithOptions};
use percent_encoding::percent_decode_str;

use crate::catalog::definitions::Definition;
use crate::catalog::definitions::connectors::tables_topic;

const POSTGRES_URL: &str = "postgres://user:password@host:5432/database";
const MYSQL_URL: &str = "mysql://user:password@host:3306/database";

/// A topic keeps the last version of each row, whatever its size. Each event repeats its schema, which compression removes.
const SOURCE: [(&str, &str); 7] = [
    ("drift.repair.enabled", "true"),
    ("topic.creation.default.cleanup.policy", "compact"),
    ("topic.creation.default.min.compaction.lag.ms", "600000"),
    ("topic.creation.default.compression.type", "zstd"),
    ("topic.creation.default.max.message.bytes", "104857600"),
    ("key.converter.replace.null.with.default", "false"),
    ("value.converter.replace.null.with.default", "false"),
];

/// One task applies each transaction whole. A row that the target refuses becomes a dead letter, so that the other tables continue.
const SINK: [(&str, &str); 3] = [
    ("errors.tolerance", "all"),
    ("key.converter.replace.null.with.default", "false"),
    ("value.converter.replace.null.with.default", "false"),
];

#[derive(Clone, Copy, PartialEq)]
enum System {
    Postgres,
    Mysql,
    MariaDb,
    Sqlite,
    Iceberg,
}

/// The parts of a URL. A reference to a secret stays as it is, because the worker resolves it.
struct Url {
    user: String,
    password: String,
    host: String,
    port: String,
    database: String,
    parameters: Vec<(String, String)>,
}

impl Url {
    fn take(options: &mut WithOptions, system: System) -> Result<Self, SqlError> {
        let (example, schemes, port) = match system {
            System::Postgres => (POSTGRES_URL, ["postgres", "postgresql"], "5432"),
            _ => (MYSQL_URL, ["mysql", "mariadb"], "3306"),
        };
        let text = options.require("url", example)?;
        Self::parse(&text, schemes, port).ok_or_else(|| {
            SqlError::new("the url needs a user, a host and a database").hint(format!(
                "for example: {example}; the password can be ${{env:NAME}}"
            ))
        })
    }

    fn parse(text: &str, schemes: [&str; 2], usual_port: &str) -> Option<Self> {
        let decoded = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let (_, rest) = text
            .split_once("://")
            .filter(|it| schemes.contains(&it.0))?;
        let (login, rest) = rest.rsplit_once('@')?;
        let (user, password) = split_outside(login, ':');
        let (rest, query) = split_outside(rest, '?');
        let (address, database) = split_outside(rest, '/');
        let (host, port) = match address.strip_prefix('[') {
            Some(rest) => rest
                .split_once(']')
                .map(|it| (it.0, it.1.trim_start_matches(':')))?,
            None => split_outside(address, ':'),
        };
        let pairs = query.split_terminator('&').map(|it| split_outside(it, '='));
        [user, host, database]
            .iter()
            .all(|it| !it.is_empty())
            .then(|| Self {
                user: decoded(user),
                password: decoded(password),
                host: decoded(host),
                port: if port.is_empty() { usual_port } else { port }.to_owned(),
                database: decoded(database),
                parameters: pairs.map(|it| (decoded(it.0), decoded(it.1))).collect(),
            })
    }
}

/// Splits at the first separator that isn't inside a reference such as `${env:NAME}`.
fn split_outside(text: &str, separator: char) -> (&str, &str) {
    let is_outside = |(at, _): &(usize, &str)| text[..*at].rfind("${") <= text[..*at].rfind('}');
    let found = text.match_indices(separator).find(is_outside);
    found.map_or((text, ""), |(at, _)| (&text[..at], &text[at + 1..]))
}

fn add(properties: &mut Properties, pairs: &[(&str, &str)]) {
    for (name, value) in pairs {
        properties.insert((*name).to_owned(), (*value).to_owned());
    }
}

/// The options of the connector that runs a definition.
pub(crate) fn properties(name: &str, definition: &Definition) -> Result<Properties, SqlError> {
    let mut own = Properties::new();
    let mut options = match parse(&definition.statement)?.pop().map(|it| it.statement) {
        Some(Statement::CreateCapture { mut options, .. }) => {
            source(&mut own, (name, definition.number), &mut options)?;
            options
        }
        Some(Statement::CreateSink {
            from, mut options, ..
        }) => {
            sink(
                &mut own,
                &from.text,
                definition.directory.as_ref(),
                &mut options,
            )?;
            options
        }
        _ => return Err(SqlError::new(format!("{name} isn't a connector"))),
    };
    while let Some((name, value, _)) = options.take_if(|it| it.contains('.')) {
        own.insert(name, value);
    }
    options.finish()?;
    Ok(own)
}

fn source(
    own: &mut Properties,
    (name, number): (&str, u64),
    options: &mut WithOptions,
) -> Result<(), SqlError> {
    let systems = [
        ("postgres-cdc", System::Postgres),
        ("mysql-cdc", System::Mysql),
        ("mariadb-cdc", System::MariaDb),
    ];
    let system = options.require_choice("connector", &systems)?;
    let url = Url::take(options, system)?;
    add(own, &SOURCE);
    let login = [
        ("database.hostname", &*url.host),
        ("database.port", &url.port),
        ("database.user", &url.user),
        ("database.password", &url.password),
        ("topic.prefix", name),
        ("tables.topic", &tables_topic(name)),
    ];
    add(own, &login);
    // The number keeps it apart from the sources of other clusters, and from a dropped one.
    let slot = format!("mainstem_{name:.30}_{number}");
    let database = format!("^{}$", url.database.replace('$', "[$]"));
    let specific: &[(&str, &str)] = match system {
        System::Postgres => &[
            ("connector.class", "postgres-source"),
            ("database.dbname", &url.database),
            ("topic.default.schema", "public"),
            ("slot.name", &slot),
            ("publication.name", &slot),
            ("publish.via.partition.root", "true"),
            // Otherwise an update lacks the large values that it doesn't change, and compaction would lose them.
            ("replica.identity.autoset.values", ".*:FULL"),
        ],
        _ => &[
            ("connector.class", "mysql-source"),
            ("database.include.list", &database),
            ("topic.default.schema", &url.database),
            ("include.schema.changes", "false"),
            ("bigint.unsigned.handling.mode", "precise"),
        ],
    };
    add(own, specific);
    for (name, value) in url.parameters {
        let name = match (&*name.to_lowercase().replace('-', ""), system) {
            ("sslmode", System::Mysql | System::MariaDb) => "ssl.mode".to_owned(),
            (name @ ("sslmode" | "sslrootcert" | "sslcert" | "sslkey"), _) => name.to_owned(),
            _ => {
                let error = SqlError::new(format!("the url has the unknown parameter {name:?}"));
                return Err(error.hint("use sslmode, sslrootcert, sslcert or sslkey"));
            }
        };
        own.insert(format!("database.{name}"), value);
    }
    Ok(())
}

fn sink(
    own: &mut Properties,
    source: &str,
    directory: &Path,
    options: &mut WithOptions,
) -> Result<(), SqlError> {
    let systems = [
        ("postgres", System::Postgres),
        ("postgresql", System::Postgres),
        ("mysql", System::Mysql),
        ("mariadb", System::MariaDb),
        ("sqlite", System::Sqlite),
        ("iceberg", System::Iceberg),
    ];
    let system = options.require_choice("connector", &systems)?;
    add(own, &SINK);
    let topics = format!(r"{source}\.(.*)");
    add(own, &[("topics.regex", &topics), ("transforms", "table")]);
    let local = |path: String| directory.join(path).display().to_string();
    if system == System::Iceberg {
        let warehouse = options.require("warehouse", "lake")?;
        let catalog = options.take("url").map(|it| it.0);
        let is_local = catalog.is_none() && !warehouse.contains("://");
        let warehouse = if is_local {
            local(warehouse)
        } else {
            warehouse
        };
        let interval = options.number("commit.interval.ms")?.unwrap_or(10_000);
        own.extend(catalog.map(|it| ("iceberg.catalog.uri".to_owned(), it)));
        let lake = [
            ("connector.class", "iceberg-sink"),
            ("iceberg.catalog.warehouse", &warehouse),
            ("iceberg.control.commit.interval-ms", &interval.to_string()),
            ("iceberg.tables.dynamic-enabled", "true"),
            ("iceberg.tables.route-field", "_topic"),
            ("iceberg.tables.upsert-mode-enabled", "true"),
            ("iceberg.tables.auto-create-enabled", "true"),
            ("iceberg.tables.evolve-schema-enabled", "true"),
            ("transforms.table.type", "InsertField$Value"),
            ("transforms.table.topic.field", "_topic"),
        ];
        add(own, &lake);
        return Ok(());
    }
    if system == System::Sqlite {
        let url = format!("jdbc:sqlite:{}", local(options.require("path", "copy.db")?));
        add(own, &[("connection.url", &url)]);
    } else {
        jdbc_login(own, Url::take(options, system)?, system);
    }
    let tables = [
        ("connector.class", "jdbc-sink"),
        ("mainstem.sql.source", source),
        ("insert.mode", "upsert"),
        ("pk.mode", "record_key"),
        ("delete.enabled", "true"),
        ("auto.create", "true"),
        ("auto.evolve", "true"),
        ("auto.widen", "true"),
        ("table.errors.tolerance", "all"),
        ("transforms.table.type", "RegexRouter"),
        ("transforms.table.regex", &topics),
        ("transforms.table.replacement", "$1"),
        // The target may lack the table's schema, and MySQL has none.
        ("transforms", "table,schema"),
        ("transforms.schema.type", "RegexRouter"),
        ("transforms.schema.regex", r"(.*)\.(.*)"),
        ("transforms.schema.replacement", "$1__$2"),
    ];
    add(own, &tables);
    Ok(())
}

fn jdbc_login(own: &mut Properties, url: Url, system: System) {
    let scheme = if system == System::Postgres {
        "postgresql"
    } else {
        "mysql"
    };
    let (open, close) = if url.host.contains("::") {
        ("[", "]")
    } else {
        ("", "")
    };
    let jdbc = format!(
        "jdbc:{scheme}://{open}{}{close}:{}/{}",
        url.host, url.port, url.database
    );
    let login = [
        ("connection.url", &*jdbc),
        ("connection.user", &url.user),
        ("connection.password", &url.password),
    ];
    add(own, &login);
    own.extend((url.parameters.into_iter()).map(|it| (format!("connection.{}", it.0), it.1)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_keeps_its_references_to_secrets() {
        for (text, wanted) in [
            ("postgres://a@h/d", Some("a||h|5432|d")),
            (
                "postgresql://a%40b:p%2F@ss@[::1]:7/d?x=1",
                Some("a@b|p/@ss|::1|7|d"),
            ),
            (
                "postgres://${env:U}:${file:/a/b:k}@${env:H}:${env:P}/d",
                Some("${env:U}|${file:/a/b:k}|${env:H}|${env:P}|d"),
            ),
            ("postgres://h/d", None),
            ("postgres://a@h", None),
            ("mysql://a@h/d", None),
            ("${env:URL}", None),
        ] {
            let url = Url::parse(text, ["postgres", "postgresql"], "5432");
            let parts = url.map(|it| [it.user, it.password, it.host, it.port, it.database]);
            assert_eq!(parts.map(|it| it.join("|")).as_deref(), wanted, "{text}");
        }
    }
}
