//! The positions of a connector or a SQL sink. Each partition has its own epoch, because it can move between tasks.
//!
//! Each table that a connector has written has a row there too, with its name as `topic_id`. So others can tell who writes a table, and no sink
//! needs a further right for that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_plugin::{Partition, Position};

use super::action::Action;
use super::cell::DatabaseValue;
use super::commit::Seal;
use super::dialect::DatabaseDialect;
use super::plan::Step;
use super::stored::Stored;
use super::table::TABLE_OPTIONS;
use super::table::Table;
use super::writers::check_unshared;
use super::{Driver, create_own, end};
use crate::SinkError;

pub(super) const POSITIONS: &str = "mainstem_connector_positions";

/// Starts the `connector` of a SQL sink's rows. Its table, a slash and its name follow, so a sink with another table starts from the beginning.
pub(crate) const SQL_SINK: &str = "sink:";

/// The `partition` of a row that names a table.
pub(super) const TABLE_PARTITION: i64 = -1;

/// The `partition` of a row that says that a table lacks earlier records. It is there until a repair has found the tables equal.
const GAP_PARTITION: i64 = -2;

/// What a table had before a connector's first row. This is the `epoch` of the row that names it.
#[derive(Clone, Copy)]
pub(super) enum Past {
    Empty = 0,
    /// If release 0.4 or earlier has run the connector, these may be its own.
    Rows = 1,
}

/// `next_offset` is null until the first commit.
const CREATE: &str = "CREATE TABLE IF NOT EXISTS mainstem_connector_positions (
    connector TEXT NOT NULL, topic TEXT NOT NULL, topic_id TEXT NOT NULL, partition INTEGER NOT NULL,
    epoch BIGINT NOT NULL, next_offset BIGINT, PRIMARY KEY (connector, topic_id, partition)
)";

/// Claims and reads in one statement. If it read first, an old worker could still commit afterwards.
const CLAIM: &str = "INSERT INTO mainstem_connector_positions AS claimed (connector, topic, topic_id, partition, epoch, next_offset)
    VALUES ($1, $2, $3, CAST($4 AS INTEGER), 1, NULL)
    ON CONFLICT (connector, topic_id, partition) DO UPDATE SET epoch = claimed.epoch + 1 RETURNING epoch, next_offset";

const CREATE_IN_MYSQL: &str = "CREATE TABLE IF NOT EXISTS mainstem_connector_positions (
    connector VARCHAR(512) NOT NULL, topic TEXT NOT NULL, topic_id VARCHAR(255) NOT NULL, `partition` INTEGER NOT NULL,
    epoch BIGINT NOT NULL, next_offset BIGINT, PRIMARY KEY (connector, topic_id, `partition`)
)";

/// The first statement locks the row that the second one reads.
const CLAIM_IN_MYSQL: &str = "INSERT INTO mainstem_connector_positions (connector, topic, topic_id, `partition`, epoch)
    VALUES ($1, $2, $3, $4, 1) ON DUPLICATE KEY UPDATE epoch = epoch + 1;
    SELECT epoch, next_offset FROM mainstem_connector_positions WHERE connector = $1 AND topic_id = $3 AND `partition` = $4";

/// The right to commit for some partitions.
pub(crate) struct Claims {
    pub(super) connector: String,
    table: Table,
    /// The same table, for the rows that name tables.
    written: Table,
    epochs: BTreeMap<Arc<Partition>, i64>,
}

impl Claims {
    pub(crate) async fn open(driver: &mut dyn Driver, connector: &str) -> Result<Self, SinkError> {
        let key = [
            ("connector", "text"),
            ("topic_id", "text"),
            ("partition", "int"),
            ("epoch", "bigint"),
        ];
        let values = [("next_offset", "bigint")];
        let table = Table::own(driver.dialect(), POSITIONS, &key, &values);
        let create = match driver.dialect() {
            DatabaseDialect::Postgres | DatabaseDialect::Sqlite => CREATE.to_owned(),
            DatabaseDialect::Mysql => format!("{CREATE_IN_MYSQL} {TABLE_OPTIONS}"),
        };
        create_own(driver, &table, &create).await?;
        Ok(Self {
            connector: connector.to_owned(),
            written: Table::own(
                driver.dialect(),
                &table.name,
                &key[..3],
                &[key[3], ("topic", "text")],
            ),
            table,
            epochs: BTreeMap::new(),
        })
    }

    /// Takes partitions over from any other task, and returns the positions that are stored for them.
    pub(crate) async fn claim(
        &mut self,
        driver: &mut dyn Driver,
        partitions: &[Arc<Partition>],
    ) -> Result<Vec<Position>, SinkError> {
        driver.begin().await?;
        let claimed = self.take(driver, partitions).await;
        end(driver, claimed).await
    }

    /// The same in the open transaction.
    pub(super) async fn take(
        &mut self,
        driver: &mut dyn Driver,
        partitions: &[Arc<Partition>],
    ) -> Result<Vec<Position>, SinkError> {
        let (mut epochs, mut positions) = (BTreeMap::new(), Vec::new());
        let stored = Stored {
            table: &self.table,
            owner: &self.connector,
        };
        let sql = match driver.dialect() {
            DatabaseDialect::Postgres | DatabaseDialect::Sqlite => CLAIM,
            DatabaseDialect::Mysql => CLAIM_IN_MYSQL,
        };
        stored.check_version(driver).await?;
        stored.positions(driver).await?;
        // Two claims in different orders would deadlock.
        for partition in BTreeSet::from_iter(partitions) {
            let (topic, index) = (&*partition.topic, partition.index.to_string());
            let parameters = [&*self.connector, topic, &partition.topic_id, &index];
            let [Some(epoch), next] = driver.query(sql, &parameters).await?.concat()[..] else {
                return Err(SinkError::Unclaimed);
            };
            epochs.insert(partition.clone(), epoch);
            let partition = partition.clone();
            positions.extend(next.map(|next| Position { partition, next }));
        }
        // A newer release may have changed the rows before the claim locked them.
        stored.check_version(driver).await?;
        self.epochs = epochs;
        Ok(positions)
    }

    /// What to store for a table. `None` if it has its row. Read `has_rows` first, because another task may store both meanwhile.
    pub(super) async fn past(
        &self,
        driver: &mut dyn Driver,
        table: &str,
        has_rows: bool,
    ) -> Result<Option<Past>, SinkError> {
        let partition = driver.dialect().quote("partition");
        let sql = format!(
            "SELECT epoch FROM {} WHERE topic_id = $1 AND connector = $2 AND {partition} = {TABLE_PARTITION}",
            self.table.quoted
        );
        let rows = driver.query(&sql, &[table, &self.connector]).await?;
        let past = if has_rows { Past::Rows } else { Past::Empty };
        Ok(rows.is_empty().then_some(past))
    }

    pub(super) async fn has_gap(&self, driver: &mut dyn Driver) -> Result<bool, SinkError> {
        let sql = format!("SELECT epoch {}", gaps(driver.dialect()));
        Ok(!driver.query(&sql, &[&self.connector]).await?.is_empty())
    }

    /// The step that names these tables as the connector's, and the one that has a gap.
    pub(super) fn written<'a>(
        &'a self,
        tables: &'a BTreeMap<String, Past>,
        gap: Option<&'a String>,
    ) -> Step<'a> {
        let named = tables
            .iter()
            .map(|(table, past)| (table, TABLE_PARTITION, *past));
        let all = named.chain(gap.map(|table| (table, GAP_PARTITION, Past::Empty)));
        let rows = all.map(|(table, partition, past)| {
            vec![
                DatabaseValue::from(&*self.connector),
                DatabaseValue::from(&**table),
                DatabaseValue::Int(partition),
                DatabaseValue::Int(past as i64),
                DatabaseValue::from(""),
            ]
        });
        Step::own(&self.written, Action::Upsert, rows)
    }

    /// Fails if emptying the table would delete the rows of another sink.
    pub(super) async fn check_unshared(
        &self,
        driver: &mut dyn Driver,
        table: &str,
    ) -> Result<(), SinkError> {
        let topics = Vec::from_iter(self.epochs.keys().map(|it| &*it.topic));
        check_unshared(driver, table, (&writer_name(&self.connector), &topics)).await
    }

    pub(crate) fn seal<'a>(&'a self, positions: &'a [Position]) -> Result<Seal<'a>, SinkError> {
        let rows = positions.iter().map(|Position { partition, next }| {
            Some(vec![
                DatabaseValue::from(&*self.connector),
                DatabaseValue::from(&*partition.topic_id),
                DatabaseValue::Int(partition.index.into()),
                DatabaseValue::Int(*self.epochs.get(partition)?),
                DatabaseValue::Int(*next),
            ])
        });
        let rows = rows
            .collect::<Option<Vec<_>>>()
            .ok_or(SinkError::Unclaimed)?;
        Ok(Seal {
            job: sink_name(&self.connector).unwrap_or(&self.connector),
            steps: vec![Step::own(&self.table, Action::Patch, rows)],
        })
    }
}

fn sink_name(connector: &str) -> Option<&str> {
    Some(connector.strip_prefix(SQL_SINK)?.rsplit_once('/')?.1)
}

/// See [`mainstem_plugin::TargetWriter::name`].
pub(super) fn writer_name(connector: &str) -> String {
    match sink_name(connector) {
        Some(name) => format!("sink {name}"),
        None => format!("connector {connector}"),
    }
}

/// Ends the warning about the gaps of a connector. It needs the right to delete only if there is one.
pub(super) async fn forget_gaps(driver: &mut dyn Driver, connector: &str) -> Result<(), SinkError> {
    let gaps = gaps(driver.dialect());
    if !driver
        .query(&format!("SELECT epoch {gaps}"), &[connector])
        .await?
        .is_empty()
    {
        driver.begin().await?;
        let deleted = driver.query(&format!("DELETE {gaps}"), &[connector]).await;
        end(driver, deleted).await?;
    }
    Ok(())
}

/// The end of a statement whose parameter is a connector.
fn gaps(dialect: DatabaseDialect) -> String {
    let partition = dialect.quote("partition");
    format!(
        "FROM mainstem_connector_positions WHERE connector = $1 AND {partition} = {GAP_PARTITION}"
    )
}
