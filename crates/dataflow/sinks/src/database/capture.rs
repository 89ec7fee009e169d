//! Keeps a sink from writing to the tables that its own source captures. It would overwrite new rows with old ones, and those would circulate.
//!
//! The servers identify themselves, so the spelling of a URL doesn't matter.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Driver;
use super::dialect::DatabaseDialect;
use super::scan::{text_literal, texts};
use super::writers::split;
use crate::{CapturedTable, SinkError, TableCopyJob};

/// The tables in which sinks keep their positions. A source that captured one would get a change for each of its own commits.
pub const POSITION_TABLES: [&str; 3] = [
    "mainstem_connector_positions",
    "mainstem_jobs",
    "mainstem_positions",
];

/// Identifies a server of MySQL or MariaDB. MariaDB has no UUID, and many servers have the id 1. Each reads only one of the comments.
pub const MYSQL_IDENTITY: &str = "SELECT /*M! CONCAT_WS(' ', @@server_id, @@hostname, @@port, @@datadir) */ /*!50700 @@server_uuid */ AS id";

/// What a source captures. Sources store this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CapturedDatabase {
    Postgres {
        /// The system identifier.
        system: String,
        database: String,
        publication: String,
    },
    Mysql {
        /// The result of [`MYSQL_IDENTITY`].
        server: String,
        databases: BTreeSet<String>,
    },
}

/// The comment on a table that a sink has created in the database of its own source.
pub fn copy_comment(publication: &str) -> String {
    format!("A copy by Mainstem. The publication {publication} leaves it out.")
}

/// Fails if the source captures one of the tables. Returns the comment for new tables, if the source would otherwise capture them.
pub(super) async fn check(
    driver: &mut dyn Driver,
    source: &CapturedDatabase,
    tables: &[String],
) -> Result<Option<String>, SinkError> {
    let dialect = driver.dialect();
    match (source, dialect) {
        (
            CapturedDatabase::Postgres {
                system,
                database,
                publication,
            },
            DatabaseDialect::Postgres,
        ) => {
            let [name, database] = [publication, database].map(|it| text_literal(dialect, it));
            // Most targets lack the publication, and so need no right to read the system identifier.
            let listed = format!(
                "SELECT pubname::text FROM pg_publication WHERE pubname = {name} AND current_database() = {database}"
            );
            let own = "SELECT system_identifier::text FROM pg_control_system()";
            if texts::<1>(driver, &listed).await?.is_empty()
                || texts::<1>(driver, own).await? != [[system.clone()]]
            {
                return Ok(None);
            }
            check_unpublished(driver, publication, tables).await?;
            Ok(Some(copy_comment(publication)))
        }
        (CapturedDatabase::Mysql { server, databases }, DatabaseDialect::Mysql) => {
            let sql = format!("{MYSQL_IDENTITY}, database() AS db");
            for [own, default] in texts(driver, &sql).await? {
                let is_captured = |table: &&String| {
                    let database = split(dialect, table).0.unwrap_or(&default);
                    own == *server && databases.iter().any(|it| it.eq_ignore_ascii_case(database))
                };
                if let Some(table) = tables.iter().find(is_captured).cloned() {
                    return Err(SinkError::Captured { table });
                }
            }
            Ok(None)
        }
        _ => Ok(None),
    }
}

/// The same for a job. The sink of a view may write to other tables of the source than those that its rows come from.
pub(super) async fn check_job(
    driver: &mut dyn Driver,
    job: &TableCopyJob,
    table: &str,
) -> Result<Option<String>, SinkError> {
    let (schema, name) = split(driver.dialect(), table);
    let is_meant = |it: &CapturedTable| {
        it.name.eq_ignore_ascii_case(name)
            && schema.is_none_or(|schema| it.schema.eq_ignore_ascii_case(schema))
    };
    // For each source: whether the table may be one that the rows come from.
    let mut sources = BTreeMap::from_iter(job.topic.split_once('.').map(|it| (it.0, true)));
    for it in &job.upstream {
        match (&it.server, it.topic.split_once('.')) {
            (Some(server), _) if is_meant(it) => {
                let (server, databases) = (server.clone(), [it.schema.clone()].into());
                check(
                    driver,
                    &CapturedDatabase::Mysql { server, databases },
                    &[table.to_owned()],
                )
                .await?;
            }
            (None, Some((source, _))) => *sources.entry(source).or_default() |= is_meant(it),
            _ => {}
        }
    }
    let mut comment = None;
    for (source, is_suspect) in sources {
        for publication in publications(driver, source).await? {
            if is_suspect {
                check_unpublished(driver, &publication, &[table.to_owned()]).await?;
            }
            comment = Some(copy_comment(&publication));
        }
    }
    Ok(comment)
}

/// The source `shop` has a slot and a publication such as `mainstem_shop_7`. Neither a dump nor a base backup has the slot, so only the
/// source's own database has both.
async fn publications(driver: &mut dyn Driver, source: &str) -> Result<Vec<String>, SinkError> {
    let dialect @ DatabaseDialect::Postgres = driver.dialect() else {
        return Ok(Vec::new());
    };
    let start = text_literal(dialect, &format!("mainstem_{source:.30}_"));
    let sql = format!(
        "SELECT pubname::text FROM pg_publication WHERE rtrim(pubname::text, '0123456789') = {start}"
    );
    let mut found = Vec::new();
    for [publication] in texts(driver, &sql).await? {
        let slot = format!(
            "SELECT slot_name::text FROM pg_replication_slots WHERE slot_name = {} AND database = current_database()",
            text_literal(dialect, &publication)
        );
        if !texts::<1>(driver, &slot).await?.is_empty() {
            found.push(publication);
        }
    }
    Ok(found)
}

async fn check_unpublished(
    driver: &mut dyn Driver,
    publication: &str,
    tables: &[String],
) -> Result<(), SinkError> {
    let dialect = driver.dialect();
    let sql = format!(
        "SELECT schemaname::text, tablename::text, pg_table_is_visible(c.oid)::int::text FROM pg_publication_tables
         JOIN pg_namespace n ON nspname = schemaname JOIN pg_class c ON relnamespace = n.oid AND relname = tablename WHERE pubname = {}",
        text_literal(dialect, publication)
    );
    for [schema, name, is_visible] in texts(driver, &sql).await? {
        let is_meant = |table: &String| {
            let (of, table) = split(dialect, table);
            table == name && of.map_or(is_visible == "1", |of| of == schema)
        };
        if tables.iter().any(is_meant) {
            let table = format!("{schema}.{name}");
            return Err(SinkError::Captured { table });
        }
    }
    Ok(())
}
