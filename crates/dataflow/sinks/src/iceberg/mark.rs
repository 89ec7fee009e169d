//! Positions in the properties of a table.
//!
//! Invariant: a position that this release can't read is refused, because skipping it would repeat rows.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use iceberg::TableIdent;
use iceberg::table::Table;
use mainstem_plugin::{Partition, Position};

use super::catalog::SqliteCatalog;
use crate::database::Driver;
use crate::database::claims::{Claims, SQL_SINK};
use crate::database::old_positions::{JOBS, MOVED};
use crate::{SinkError, TableCopyJob};

/// The format of all positions in a table. Without this property, it is version 1.
const VERSION: &str = "mainstem.positions-version";
/// Release 0.5 and earlier put the name of a SQL sink after this. The value is `<topic id> 0:123 1:44`, or [`MOVED`] after a later commit.
pub(super) const JOB_PREFIX: &str = "mainstem.job.";
/// The name of a connector follows, then a topic id, a partition, and what the property holds.
const CONNECTOR_PREFIX: &str = "mainstem.connector.";
pub(super) const NEXT_OFFSET: &str = "next-offset";

/// The next offsets of a connector, by topic id and partition.
pub(super) type Offsets = BTreeMap<(String, i32), i64>;

/// The positions of a SQL sink. They are stored as those of a connector, but only the table's count, because it has no other.
pub(super) struct JobMark {
    job: TableCopyJob,
    table: TableIdent,
    /// True if the next commit must stop release 0.5 from continuing at its own positions.
    has_old_mark: bool,
}

impl JobMark {
    pub(super) fn new(job: TableCopyJob, table: TableIdent) -> Self {
        Self {
            job,
            table,
            has_old_mark: false,
        }
    }

    /// The owner of its epochs in the catalog.
    pub(super) fn connector(&self) -> String {
        crate::Database::sql_sink(&self.job.name, &self.table.to_string())
    }

    /// Takes the job over from any other worker, and returns its positions.
    pub(super) async fn claim(
        &mut self,
        (catalog, claims): (&mut SqliteCatalog, &mut Claims),
        partitions: &[Arc<Partition>],
    ) -> Result<Vec<Position>, SinkError> {
        // A refusal must change nothing, not even the epoch.
        self.read(catalog).await?;
        if catalog.database().connection.table_exists(None, JOBS)? {
            let fence = format!("UPDATE {JOBS} SET epoch = epoch + 1 WHERE job = $1");
            catalog
                .driver()
                .query(&fence, &[&self.connector()[SQL_SINK.len()..]])
                .await?;
        }
        claims.claim(catalog.driver(), partitions).await?;
        let stored = self.read(catalog).await?;
        let positions = partitions.iter().cloned().filter_map(|partition| {
            let next = *stored.get(&(self.job.topic_id.clone(), partition.index))?;
            Some(Position { partition, next })
        });
        Ok(positions.collect())
    }

    /// The positions as properties of the table.
    pub(super) fn properties(&self, positions: &[Position]) -> HashMap<String, String> {
        let own = positions.iter().map(|it| {
            let key = connector_key(&owner(&self.job), &it.partition, NEXT_OFFSET);
            (key, it.next.to_string())
        });
        let moved = self
            .has_old_mark
            .then(|| (property(&self.job), MOVED.to_owned()));
        own.chain(moved).collect()
    }

    async fn read(&mut self, catalog: &SqliteCatalog) -> Result<Offsets, SinkError> {
        let Some(now) = catalog.load(&self.table).await? else {
            return Ok(Offsets::new());
        };
        let mut offsets = connector_offsets(&now.table, &owner(&self.job))?;
        let old = old_offsets(&now.table, &self.job)?;
        self.has_old_mark = !old.is_empty();
        offsets.extend(old);
        let is_replaced = !offsets.is_empty() && offsets.keys().all(|it| it.0 != self.job.topic_id);
        match is_replaced && !self.job.refills {
            true => Err(SinkError::topic_replaced(&self.job)),
            false => Ok(offsets),
        }
    }
}

pub(super) fn check_version(table: &Table) -> Result<(), SinkError> {
    match table.metadata().properties().get(VERSION) {
        Some(version) => crate::check_version(&place(table, VERSION), version),
        None => Ok(()),
    }
}

pub(super) fn connector_key(connector: &str, input: &Partition, what: &str) -> String {
    let (topic_id, index) = (&input.topic_id, input.index);
    format!("{CONNECTOR_PREFIX}{connector}.{topic_id}.{index}.{what}")
}

/// The positions of a connector's last commit to a table.
pub(super) fn connector_offsets(table: &Table, connector: &str) -> Result<Offsets, SinkError> {
    check_version(table)?;
    let (prefix, mut offsets) = (format!("{CONNECTOR_PREFIX}{connector}."), Offsets::new());
    for (key, next) in table.metadata().properties() {
        let rest = key.strip_prefix(&prefix).unwrap_or_default();
        // With more parts, the key is that of a connector whose name starts like ours.
        if let [topic_id, index, NEXT_OFFSET] = Vec::from_iter(rest.split('.'))[..] {
            let (Ok(index), Ok(next)) = (index.parse(), next.parse()) else {
                return Err(SinkError::unreadable(
                    &place(table, key),
                    "expected a number",
                ));
            };
            offsets.insert((topic_id.to_owned(), index), next);
        }
    }
    Ok(offsets)
}

/// True if any sink has stored positions in the table.
pub(super) fn has_positions(table: &Table) -> bool {
    let mut names = table.metadata().properties().keys();
    names.any(|name| name.starts_with(JOB_PREFIX) || name.starts_with(CONNECTOR_PREFIX))
}

/// The number of sinks that have stored positions in the table.
pub(super) fn sinks(table: &Table) -> usize {
    let properties = table.metadata().properties().iter();
    let names = properties.filter_map(|(name, value)| Some(sink_of(name, value)?.0));
    names.collect::<BTreeSet<_>>().len()
}

/// Names a property in an error.
pub(super) fn place(table: &Table, property: &str) -> String {
    format!("table {}, property {property}", table.identifier())
}

/// True if a job with another name has copied the same topic to the table.
pub(super) fn has_other_copy(table: &Table, job: &TableCopyJob) -> bool {
    let mut properties = table.metadata().properties().iter();
    properties.any(|(name, value)| {
        sink_of(name, value)
            .is_some_and(|(sink, topic_id)| sink != job.name && topic_id == job.topic_id)
    })
}

/// The sink or connector whose positions a property has, and the id of their topic.
fn sink_of<'a>(name: &'a str, value: &'a str) -> Option<(&'a str, &'a str)> {
    if let Some(sink) = name.strip_prefix(JOB_PREFIX) {
        return Some((sink, parse(value)?.0));
    }
    let mut parts = name.strip_prefix(CONNECTOR_PREFIX)?.rsplitn(4, '.').skip(2);
    let (topic_id, owner) = (parts.next()?, parts.next()?);
    Some((owner.strip_prefix(SQL_SINK).unwrap_or(owner), topic_id))
}

/// The positions that release 0.5 or an earlier one has stored.
fn old_offsets(table: &Table, job: &TableCopyJob) -> Result<Offsets, SinkError> {
    let property = property(job);
    let Some(mark) = table.metadata().properties().get(&property) else {
        return Ok(Offsets::new());
    };
    match parse(mark) {
        Some((topic_id, positions)) if is_topic_id(topic_id) => Ok(positions
            .into_iter()
            .map(|(index, next)| ((topic_id.to_owned(), index), next))
            .collect()),
        _ => Err(SinkError::unreadable(
            &place(table, &property),
            "expected a topic id, then one PARTITION:OFFSET for each partition",
        )),
    }
}

/// Without its table, so that the positions stay valid if that is renamed.
fn owner(job: &TableCopyJob) -> String {
    format!("{SQL_SINK}{}", job.name)
}

fn property(job: &TableCopyJob) -> String {
    format!("{JOB_PREFIX}{}", job.name)
}

fn parse(mark: &str) -> Option<(&str, BTreeMap<i32, i64>)> {
    let mut words = mark.split(' ');
    let (topic_id, mut positions) = (words.next()?, BTreeMap::new());
    for word in words {
        let (partition, offset) = word.split_once(':')?;
        let earlier = positions.insert(partition.parse().ok()?, offset.parse().ok()?);
        if earlier.is_some() {
            return None;
        }
    }
    Some((topic_id, positions))
}

fn is_topic_id(word: &str) -> bool {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    !word.is_empty() && word.bytes().all(is_valid)
}
