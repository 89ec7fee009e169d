//! Keeps a sink from writing to the tables that its own source captures. It would overwrite new rows with old ones, and those would circulate.
//!
//! The servers identify themselves, so the spelling of a URL doesn't matter.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Driver;
use super::dialect::DatabaseDialect;
use super::scan::{text_literal, texts};
use super::writers::split;
use crate::{SinkError, TableCopyJob};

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
            refuse(published(driver, publication, tables).await?.into_iter())?;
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
    let (name, tables) = (split(driver.dialect(), table).1, [table.to_owned()]);
    for it in job
        .upstream
        .iter()
        .filter(|it| it.name.eq_ignore_ascii_case(name))
    {
        if let Some(server) = it.server.clone() {
            let databases = [it.schema.clone()].into();
            check(
                driver,
                &CapturedDatabase::Mysql { server, databases },
                &tables,
            )
            .await?;
        }
    }
    let topics = job.upstream.iter().map(|it| &it.topic).chain([&job.topic]);
    let mut comment = None;
    for source in BTreeSet::from_iter(topics.filter_map(|it| source_of(it))) {
        let is_avoided = |[schema, name]: &[String; 2]| {
            let mut upstream = job.upstream.iter();
            source_of(&job.topic) == Some(source)
                || upstream.any(|it| it.schema == *schema && it.name == *name)
        };
        for publication in publications(driver, source).await? {
            refuse(
                published(driver, &publication, &tables)
                    .await?
                    .into_iter()
                    .filter(is_avoided),
            )?;
            comment = Some(copy_comment(&publication));
        }
    }
    Ok(comment)
}

fn source_of(topic: &str) -> Option<&str> {
    Some(topic.split_once('.')?.0)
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

/// The schema and the name of each published table that a write to one of `tables` can change: through a view, or as a partition.
async fn published(
    driver: &mut dyn Driver,
    publication: &str,
    tables: &[String],
) -> Result<Vec<[String; 2]>, SinkError> {
    let dialect = driver.dialect();
    let named = tables.iter().map(|table| {
        let (schema, name) = split(dialect, table);
        let [schema, name] = [schema.unwrap_or_default(), name].map(|it| text_literal(dialect, it));
        format!(", ({schema}, {name})")
    });
    let sql = format!(
        "WITH RECURSIVE named (of_schema, name) AS (VALUES ('', ''){}),
         written (oid) AS (
             SELECT c.oid FROM named JOIN pg_class c ON relname = name JOIN pg_namespace n ON n.oid = relnamespace
             WHERE CASE of_schema WHEN '' THEN pg_table_is_visible(c.oid) ELSE nspname = of_schema END
             UNION SELECT refobjid FROM written w JOIN pg_rewrite r ON ev_class = w.oid
             JOIN pg_depend ON classid = 'pg_rewrite'::regclass AND objid = r.oid AND refclassid = 'pg_class'::regclass)
         SELECT schemaname::text, tablename::text FROM pg_publication_tables
         JOIN pg_namespace n ON nspname = schemaname JOIN pg_class c ON relnamespace = n.oid AND relname = tablename
         WHERE pubname = {} AND c.oid IN (SELECT oid FROM written UNION SELECT relid FROM written, pg_partition_ancestors(oid))",
        String::from_iter(named),
        text_literal(dialect, publication)
    );
    texts(driver, &sql).await
}

fn refuse(mut captured: impl Iterator<Item = [String; 2]>) -> Result<(), SinkError> {
    captured.next().map_or(Ok(()), |it| {
        Err(SinkError::Captured {
            table: it.join("."),
        })
    })
}
