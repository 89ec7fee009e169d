//! Turns the source of a database, or a sink of one, into the options of a connector. Pure.
//!
//! An option with a dot in its name goes to the connector as it is, and replaces what this file chooses.

use std::path::Path;

use mainstem_dialect::computed::parse;
use mainstem_exec::sink::LakeCatalog;
use mainstem_plugin::{DATABASE_URL, Properties, UrlError, url_options};
use mainstem_security::providers::placeholders;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Statement, WithOptions};

use crate::catalog::definitions::connectors::tables_topic;
use crate::catalog::definitions::{Definition, Details};

const POSTGRES_URL: &str = "postgres://user:password@host:5432/database";
const MYSQL_URL: &str = "mysql://user:password@host:3306/database";

/// A topic keeps the last version of each row, whatever its size.
const SOURCE: [(&str, &str); 4] = [
    ("topic.creation.default.cleanup.policy", "compact"),
    ("topic.creation.default.min.compaction.lag.ms", "600000"),
    ("topic.creation.default.compression.type", "zstd"),
    ("topic.creation.default.max.message.bytes", "104857600"),
];

const COMPACT: [(&str, &str); 2] = [
    ("key.converter.schemas.compact", "true"),
    ("value.converter.schemas.compact", "true"),
];

/// One task applies each transaction whole. A row that the target refuses becomes a dead letter, so that the other tables continue.
const SINK: [(&str, &str); 1] = [("errors.tolerance", "all")];

#[derive(Clone, Copy, PartialEq)]
enum System {
    Postgres,
    Mysql,
    MariaDb,
    Sqlite,
    Iceberg,
}

/// Adds the options for the URL. Call it after `connector.class` is set.
fn add_url(
    own: &mut Properties,
    options: &mut WithOptions,
    system: System,
) -> Result<(), SqlError> {
    let example = match system {
        System::Postgres => POSTGRES_URL,
        _ => MYSQL_URL,
    };
    let text = options.require("url", example)?;
    if placeholders(&text).any(|it| it.text == text) {
        own.insert(DATABASE_URL.to_owned(), text);
        return Ok(());
    }
    let found = url_options(&text, &own["connector.class"]).and_then(|found| {
        let url = found.get("connection.url");
        let fits =
            |url: &String| url.starts_with("jdbc:postgresql:") == (system == System::Postgres);
        url.is_none_or(fits)
            .then_some(found)
            .ok_or(UrlError::Incomplete)
    });
    own.extend(found.map_err(|error| {
        SqlError::new(error.to_string()).hint(format!(
            "for example: {example}; the password or the whole url can be ${{env:NAME}}"
        ))
    })?);
    Ok(())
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
            source(&mut own, (name, definition), &mut options)?;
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
    // Whoever chooses a converter gets its usual form.
    if own.contains_key("key.converter") || own.contains_key("value.converter") {
        own.retain(|name, _| COMPACT.iter().all(|it| it.0 != name));
    }
    // A transform can turn an event into a record with an envelope.
    if own.contains_key("tables.topic")
        && COMPACT
            .iter()
            .all(|it| own.get(it.0).is_some_and(|own| own == it.1))
        && !own.contains_key("transforms")
    {
        own.entry("unfit.values".to_owned())
            .or_insert_with(|| "text".to_owned());
    }
    if let Details::Connector {
        rebuilds: Some(table),
        ..
    } = &definition.details
    {
        own.insert("mainstem.sql.rebuild".to_owned(), table.clone());
    }
    Ok(own)
}

fn source(
    own: &mut Properties,
    (name, definition): (&str, &Definition),
    options: &mut WithOptions,
) -> Result<(), SqlError> {
    let systems = [
        ("postgres-cdc", System::Postgres),
        ("mysql-cdc", System::Mysql),
        ("mariadb-cdc", System::MariaDb),
    ];
    let system = options.require_choice("connector", &systems)?;
    add(own, &SOURCE);
    add(
        own,
        &[
            ("topic.prefix", name),
            ("tables.topic", &tables_topic(name)),
        ],
    );
    // The number keeps it apart from the sources of other clusters, and from a dropped one.
    let slot = format!("mainstem_{name:.30}_{}", definition.number);
    let is_new = matches!(
        definition.details,
        Details::Connector {
            has_exact_types: true,
            ..
        }
    );
    let types = if is_new { "exact" } else { "debezium" };
    let has_envelope = options.choose("envelope", &[("true", true), ("false", false)])?;
    if !has_envelope.unwrap_or(!is_new) {
        add(own, &COMPACT);
    }
    let specific: &[(&str, &str)] = match system {
        System::Postgres => &[
            ("connector.class", "postgres-source"),
            ("topic.default.schema", "public"),
            ("slot.name", &slot),
            ("publication.name", &slot),
            ("publish.via.partition.root", "true"),
            // A new source sends such values as text, and an old one keeps its columns.
            ("include.unknown.datatypes", "false"),
        ],
        _ => &[
            ("connector.class", "mysql-source"),
            ("include.schema.changes", "false"),
            ("bigint.unsigned.handling.mode", "precise"),
        ],
    };
    add(own, specific);
    add(own, &[("types.mode", types)]);
    add_url(own, options, system)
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
    if system == System::Iceberg {
        let catalog = LakeCatalog::take(options, directory)?;
        let places = [
            (catalog.kind).map(|it| ("iceberg.catalog.type", it.to_owned())),
            (catalog.warehouse).map(|it| ("iceberg.catalog.warehouse", it)),
            catalog.address,
        ];
        own.extend(
            places
                .into_iter()
                .flatten()
                .map(|(name, value)| (name.to_owned(), value)),
        );
        let interval = options.number("commit.interval.ms")?.unwrap_or(10_000);
        let lake = [
            ("connector.class", "iceberg-sink"),
            ("iceberg.control.commit.interval-ms", &interval.to_string()),
            ("iceberg.tables.dynamic-enabled", "true"),
            ("iceberg.tables.route-field", "_topic"),
            ("iceberg.tables.upsert-mode-enabled", "true"),
            ("iceberg.tables.auto-create-enabled", "true"),
            ("iceberg.tables.text-columns-enabled", "true"),
            ("transforms.table.type", "InsertField$Value"),
            ("transforms.table.topic.field", "_topic"),
        ];
        add(own, &lake);
        return Ok(());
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
    if system != System::Sqlite {
        return add_url(own, options, system);
    }
    let path = directory.join(options.require("path", "copy.db")?);
    let url = format!("jdbc:sqlite:{}", path.display());
    add(own, &[("connection.url", &url)]);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Definition, Details, properties};

    #[test]
    fn a_source_of_release_5_keeps_the_forms_of_its_events() {
        for (has_exact_types, wanted) in [(false, "debezium"), (true, "exact")] {
            let source = Definition {
                statement: "CREATE SOURCE s WITH (connector = 'postgres-cdc', url = 'postgres://app@localhost/shop')".to_owned(),
                ..Definition::new(Details::Connector {
                    is_source: true,
                    is_dropped: false,
                    rebuilds: None,
                    has_exact_types,
                })
            };
            let options = properties("s", &source).unwrap();
            assert_eq!(options["types.mode"], wanted);
            assert_eq!(
                options.contains_key("value.converter.schemas.compact"),
                has_exact_types
            );
        }
    }
}
