//! Copies each topic to its own table of a remote catalog, which can't commit several tables atomically.
//!
//! The rule: each table has its own writer, and holds the positions of its own topic. So each is exactly once, however a commit of all is cut short.
//!
//! Example: a task is killed after its commit to `shop.orders`, and before that to `shop.refunds`. The next one continues `shop.orders` at the new
//! positions, and reads the last records of `shop.refunds` again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use mainstem_plugin::{
    BadRecord, Commit, Context, Error, Origin, Partition, Pending, Position, Record, Sink,
};
use mainstem_sinks::Upserts;

use super::IcebergSink;
use super::config::Settings;
use super::limits::CLAIMS_AT_ONCE;
use super::routes::{FIELD, check_name};

pub(super) struct SinkByTable {
    context: Context,
    settings: Arc<Settings>,
    /// By topic. One whose name no table can have is missing.
    writers: BTreeMap<Arc<str>, Writer>,
    /// One for all writers, because the limit of its keys is the task's.
    upserts: Upserts,
}

struct Writer {
    sink: IcebergSink,
    /// Those of its last claim or commit.
    positions: Vec<Position>,
}

impl SinkByTable {
    pub(super) fn new(context: Context, settings: Arc<Settings>) -> Self {
        Self {
            context,
            upserts: Upserts::new(settings.keys_max),
            settings,
            writers: BTreeMap::new(),
        }
    }

    async fn open(&self, topic: &str, inputs: &[Arc<Partition>]) -> Result<Writer, Error> {
        let (settings, table) = (self.settings.clone(), topic.to_lowercase());
        let mut sink = IcebergSink::open(&self.context, settings, &table).await?;
        let positions = sink.claim(inputs).await?;
        Ok(Writer { sink, positions })
    }

    /// The partitions of each topic. Fails if the rows of two topics would mix.
    fn split(
        &self,
        partitions: &[Arc<Partition>],
    ) -> Result<BTreeMap<Arc<str>, Vec<Arc<Partition>>>, Error> {
        let (mut topics, mut tables) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
        for input in partitions.iter().filter(|it| check_name(&it.topic).is_ok()) {
            let (topic, catalog) = (&input.topic, &self.settings.catalog);
            let table = catalog.stored_name(&topic.to_lowercase());
            if let Some(other) = tables
                .insert(table.clone(), topic)
                .filter(|it| *it != topic)
            {
                return Err(Error::fatal(format!(
                    "the topics {other} and {topic} would share the table {table}; leave one of them out"
                )));
            }
            topics.entry(topic.clone()).or_default().push(input.clone());
        }
        Ok(topics)
    }
}

impl Sink for SinkByTable {
    fn claim<'a>(&'a mut self, partitions: &'a [Arc<Partition>]) -> Pending<'a, Vec<Position>> {
        Box::pin(async {
            let (topics, mut claims) = (self.split(partitions)?, Vec::new());
            for (topic, inputs) in &topics {
                claims.push(self.open(topic, inputs));
            }
            let claims = futures::stream::iter(claims).buffered(CLAIMS_AT_ONCE);
            let writers: Vec<Writer> = claims.try_collect().await?;
            let positions = Vec::from_iter(writers.iter().flat_map(|it| it.positions.clone()));
            self.writers = topics.into_keys().zip(writers).collect();
            Ok(positions)
        })
    }

    /// A topic whose table doesn't exist yet has no positions. It has had no rows either, so reading it again repeats none.
    fn keeps_positions(&self) -> bool {
        true
    }

    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        let (topic, routes) = (&origin.partition.topic, &self.settings.routes);
        check_name(topic)?;
        let route = match record.value.value.is_null() {
            true => routes.of_tombstone(&record),
            false => routes.value(&record.value),
        };
        if route.is_some_and(|it| !it.eq_ignore_ascii_case(topic)) {
            return Err(BadRecord::new(format!(
                "with this catalog, the {FIELD} of a record must have the name of its topic"
            )));
        }
        let writer = self.writers.get_mut(topic).expect("the topic is claimed");
        writer.sink.put(origin, record)
    }

    fn is_due(&self, since: Duration) -> bool {
        since >= self.settings.interval || self.writers.values().any(|it| it.sink.is_due(since))
    }

    /// The other tables are stored even if one refuses records. The next commit then finds nothing to do for them.
    fn commit<'a>(&'a mut self, positions: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async move {
            let (mut refused, mut by_topic) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
            for it in positions {
                by_topic
                    .entry(&it.partition.topic)
                    .or_default()
                    .push(it.clone());
            }
            for (topic, writer) in &mut self.writers {
                let own = by_topic.remove(topic).unwrap_or_default();
                let is_stored = |it: &Position| writer.positions.contains(it);
                // Each commit adds a snapshot, and most tables of a database are quiet.
                if writer.sink.rows.is_empty() && own.iter().all(is_stored) {
                    continue;
                }
                std::mem::swap(&mut writer.sink.upserts, &mut self.upserts);
                let committed = writer.sink.commit(&own).await;
                std::mem::swap(&mut writer.sink.upserts, &mut self.upserts);
                match committed? {
                    Commit::Refused(records) => refused.extend(records),
                    _ => writer.positions = own,
                }
            }
            Ok(match refused.is_empty() {
                true => Commit::Stored,
                false => Commit::Refused(refused),
            })
        })
    }

    fn warning(&self) -> Option<String> {
        self.writers.values().find_map(|it| it.sink.warning())
    }
}
