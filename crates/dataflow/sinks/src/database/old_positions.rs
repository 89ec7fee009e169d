//! Moves the positions that release 0.5 and earlier have stored for a SQL sink to the table of all positions.
//!
//! Invariant: the move is part of a claim's transaction. The old row stays with an id that no topic has, so an old release stops instead of copying
//! the topic again.

use super::Driver;
use super::claims::{POSITIONS, SQL_SINK, TABLE_PARTITION};
use super::stored::Stored;
use super::table::Table;
use crate::SinkError;

pub(crate) const JOBS: &str = "mainstem_jobs";
/// Each job with each of its positions. The partition -1 says that its table was empty at its start.
pub(super) const OFFSETS: &str = "mainstem_positions";
/// The `topic_id` of a job after the move.
pub(crate) const MOVED: &str = "moved";

/// `connector` names the sink's rows among all positions.
pub(super) async fn migrate(
    driver: &mut dyn Driver,
    connector: &str,
    table: &str,
) -> Result<(), SinkError> {
    let (dialect, owner) = (driver.dialect(), &connector[SQL_SINK.len()..]);
    let [jobs, offsets] =
        [JOBS, OFFSETS].map(|it| Table::own(dialect, it, &[("job", "text")], &[]));
    if driver.columns(&jobs).await?.is_empty() {
        return Ok(());
    }
    let unmoved = format!("job = $1 AND topic_id <> '{MOVED}'");
    // This locks the row and fences an old worker, so the positions are final.
    let fence = format!("UPDATE {JOBS} SET epoch = epoch + 1 WHERE {unmoved}");
    driver.query(&fence, &[owner]).await?;
    let find = format!("SELECT epoch FROM {JOBS} WHERE {unmoved}");
    if driver.query(&find, &[owner]).await?.is_empty() {
        return Ok(());
    }
    let [jobs, offsets] = [&jobs, &offsets].map(|table| Stored { table, owner });
    jobs.check_version(driver).await?;
    offsets.check_version(driver).await?;
    if offsets
        .positions(driver)
        .await?
        .iter()
        .any(|it| it.1.is_none())
    {
        return Err(offsets.unreadable("an offset is null"));
    }
    let partition = dialect.quote("partition");
    let insert = format!(
        "INSERT INTO {POSITIONS} (connector, topic, topic_id, {partition}, epoch, next_offset)"
    );
    let from = format!("FROM {JOBS} JOIN {OFFSETS} USING (job)");
    let statements = [
        (
            format!("DELETE FROM {POSITIONS} WHERE connector = $1"),
            &[connector][..],
        ),
        (
            format!(
                "{insert} SELECT $1, topic, topic_id, {partition}, epoch, next_offset {from} WHERE job = $2 AND {partition} >= 0"
            ),
            &[connector, owner],
        ),
        (
            format!(
                "{insert} SELECT $1, '', $2, {TABLE_PARTITION}, CASE WHEN min({partition}) < 0 THEN 0 ELSE 1 END, NULL {from} WHERE job = $3 GROUP BY job"
            ),
            &[connector, table, owner],
        ),
        (
            format!("UPDATE {JOBS} SET topic_id = '{MOVED}' WHERE job = $1"),
            &[owner],
        ),
    ];
    for (statement, parameters) in statements {
        driver.query(&statement, parameters).await?;
    }
    Ok(())
}
