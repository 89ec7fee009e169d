//! The transaction of a snapshot, and its locks. A snapshot covers rows, but a query always uses the newest definition of its table.

use pgwire_replication::Lsn;

use super::catalog::TableEntry;
use super::error::{CaptureError, Result};
use super::position::parse_lsn;
use super::session::{Session, identifier, literal};

/// Releases the locks that the transaction of [`import`] has taken.
pub const UNLOCK: &str = "ROLLBACK TO unlocked";

/// Begins a transaction whose snapshot has an exact LSN. Only a new slot provides that.
pub async fn import(session: &mut Session, replication: &mut Session) -> Result<Lsn> {
    let [process] = replication.row("SELECT pg_backend_pid()").await?;
    let slot = identifier(&format!("mainstem_snapshot_{process}"));
    let [_, lsn, name, _] = replication
        .row(&format!(
            "CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT"
        ))
        .await?;
    session
        .execute(&format!(
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT {}; SAVEPOINT unlocked",
            literal(&name)
        ))
        .await?;
    replication
        .execute(&format!("DROP_REPLICATION_SLOT {slot}"))
        .await?;
    parse_lsn(&lsn)
}

/// A table that is truncated or rewritten looks empty to older snapshots. This prevents that, and checks that it hasn't just happened.
pub async fn lock(session: &mut Session, table: &TableEntry) -> Result<()> {
    let (name, oid) = (table.sql(), table.oid);
    // Unlike LOCK TABLE, a query also works if the user may read only some columns.
    let sql = format!(
        "SELECT FROM {name} LIMIT 0;
         SELECT count(*) FROM pg_class WHERE oid IN (SELECT {oid}::oid UNION SELECT relid FROM pg_partition_tree({oid}::oid))
             AND relkind = 'r' AND relfilenode IS DISTINCT FROM pg_relation_filenode(oid)"
    );
    match session
        .row(&sql)
        .await
        .map_err(CaptureError::of_listed_table)?
        == ["0"]
    {
        true => Ok(()),
        false => Err(CaptureError::Rewritten(table.full_name())),
    }
}

/// Locks a table, and checks that its name, columns and partitions are still those in the snapshot. `queries` sees the newest catalog.
pub async fn lock_unaltered(
    snapshot: &mut Session,
    queries: &mut Session,
    table: &TableEntry,
) -> Result<()> {
    lock(snapshot, table).await?;
    let oid = table.oid;
    let definition = format!(
        "WITH RECURSIVE tree (member) AS (
             SELECT {oid}::oid UNION ALL
             SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = member JOIN pg_class k ON k.oid = inhrelid AND relispartition
         )
         SELECT (SELECT json_build_array(nspname, relname) FROM pg_class k JOIN pg_namespace n ON n.oid = relnamespace WHERE k.oid = {oid}),
             ARRAY(SELECT (attname, atttypid, atttypmod) FROM pg_attribute WHERE attrelid = {oid} AND attnum > 0 ORDER BY attnum),
             ARRAY(SELECT member FROM tree ORDER BY 1)"
    );
    match snapshot.row::<3>(&definition).await? == queries.row(&definition).await? {
        true => Ok(()),
        false => Err(CaptureError::Rewritten(table.full_name())),
    }
}
