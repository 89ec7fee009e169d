//! The ends of a source. A repair appends the rows that differ to their topics, as a snapshot would, so that every reader gets them.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_client::when::now_ms;
use mainstem_client::{
    Cluster, Deliveries, NewRecord, OffsetSpec, Record, TransactionOutcome, TransactionalWriter,
    WriterOptions,
};
use mainstem_jobs::reconcile::{Flow, REPAIR_HEADER, ReconcileEnds};
use mainstem_plugin::{
    self as plugin, BadRecord, Captured, Context, Error, Keys, Part, Pending, RowFingerprint,
    RowFingerprints, SavedRows, Unchecked,
};
use mainstem_protocol::Str;

use super::{Comparison, verdict};
use crate::task::stages::{Failure, Stages};
use crate::topics::Follower;
use crate::topics::offsets::Offsets;

/// The cell of a field that is present and null. A missing field counts as [`RowFingerprint::NULL`].
const EXPLICIT_NULL: u32 = u32::MAX;
/// The cell of a placeholder that must be replaced. No row of a table has it.
const MISSING: u32 = u32::MAX - 1;

type OpenTables = fn(Context) -> Pending<'static, Box<dyn Captured>>;

pub(super) struct SourceEnds {
    tables: Box<dyn Captured>,
    stages: Stages,
    /// The topic of each table after the transforms, by its topic before them.
    routes: BTreeMap<Arc<str>, Arc<str>>,
    /// The same for the tables that aren't scanned. Their records may share a topic with those of the others.
    other_routes: BTreeMap<Arc<str>, Arc<str>>,
    /// The topics whose tables have drifted, and may have other columns now.
    altered: Vec<Str>,
    /// True if the topics are compacted, so that the last record of each row must have all its values.
    needs_whole_rows: bool,
    starts_late: bool,
    offsets: Follower<Offsets>,
    /// The client and the transactional id of a repair.
    repairer: (Cluster, String),
    writer: Option<TransactionalWriter>,
}

impl SourceEnds {
    pub(super) async fn new(
        of: &Comparison,
        (open, mut context): (OpenTables, Context),
        mut stages: Stages,
        repairer: (Cluster, String),
        altered: Vec<Str>,
    ) -> Result<Self, Error> {
        let (cluster, topic) = (&of.topics.cluster, &of.topics.names.offsets);
        let offsets = Follower::open(cluster, topic, Offsets::new(&of.name)).await;
        let offsets = offsets.map_err(Error::retry)?;
        let reached = offsets.reach(OffsetSpec::LastStable).await;
        reached.map_err(Error::retry)?;
        context.source_offsets = offsets.read(Offsets::all);
        let mut tables = open(context).await?;
        if let Some(only) = &of.only {
            tables.retain(std::slice::from_ref(only));
        }
        let all = tables.topics();
        let mut route = |topic: Arc<str>| (topic.clone(), stages.route(topic));
        let routes = all
            .iter()
            .map(|(topic, _)| route(topic.clone()))
            .collect::<BTreeMap<_, _>>();
        let others = tables.unchecked().into_keys();
        let other_routes = others
            .map(|topic| route(topic.into()))
            .collect::<BTreeMap<_, _>>();
        if all.is_empty() && tables.unchecked().is_empty() {
            return Err(Error::fatal("it captures no table"));
        }
        Ok(Self {
            routes,
            other_routes,
            altered,
            needs_whole_rows: of.definition.properties.contains_key("tables.topic"),
            starts_late: all.iter().any(|(_, has_old_rows)| !has_old_rows),
            offsets,
            tables,
            stages,
            repairer,
            writer: None,
        })
    }

    async fn decode(&mut self, stored: &Record) -> Result<plugin::Record, Failure> {
        let topic = self.routes.values().find(|topic| stored.topic == ***topic);
        Ok(plugin::Record {
            topic: topic.cloned().unwrap_or_default(),
            key: self.stages.decode(Part::Key, stored).await?,
            value: self.stages.decode(Part::Value, stored).await?,
            ..plugin::Record::default()
        })
    }

    /// A sink keeps the value of a column that a record lacks. A new column may have the name of a dropped one, so after a change of the
    /// columns, only a record with that field can stand for NULL.
    fn print(&mut self, record: &plugin::Record) -> Result<RowFingerprint, BadRecord> {
        let mut print = self.tables.print(record)?;
        if self.altered.iter().any(|it| **it == *record.topic) {
            for cell in &mut print.cells {
                *cell = match *cell {
                    RowFingerprint::NULL => EXPLICIT_NULL,
                    RowFingerprint::UNCHANGED if self.needs_whole_rows => MISSING,
                    other => other,
                };
            }
        }
        Ok(print)
    }

    /// The next rows of the tables, as the task would write them.
    async fn next_rows(&mut self) -> Result<Option<Vec<(RowFingerprint, plugin::Record)>>, Error> {
        let Some(records) = self.tables.scan().await? else {
            return Ok(None);
        };
        let mut rows = Vec::with_capacity(records.len());
        for record in records {
            let transformed = self
                .stages
                .transform(record)
                .map_err(|it| Error::fatal(it.explain()))?;
            if let Some(record) = transformed {
                rows.push((self.print(&record).map_err(Error::fatal)?, record));
            }
        }
        Ok(Some(rows))
    }

    /// The present rows of these keys, and deletes for those that have none.
    async fn corrections(
        &mut self,
        history: &[Record],
        keys: &Keys,
    ) -> Result<Vec<plugin::Record>, Error> {
        let mut corrections = BTreeMap::new();
        for stored in history {
            let record = verdict(self.decode(stored).await)?.map_err(Error::fatal)?;
            let place = self.tables.print(&record).map_err(Error::fatal)?.place();
            corrections.insert(place, self.tables.deletion(record));
        }
        while let Some(rows) = self.next_rows().await? {
            let rows = rows
                .into_iter()
                .map(|(print, record)| (print.place(), vec![record]));
            corrections.extend(rows.filter(|(place, _)| keys.contains(place)));
        }
        // A table that wasn't read to its end would lose its rows.
        let unchecked = self.unchecked();
        match keys.iter().find_map(|(table, _)| unchecked.get(table)) {
            Some(why) => Err(Error::retry(why.clone())),
            None => Ok(corrections.into_values().flatten().collect()),
        }
    }

    /// Begins a transaction with copies of stored records, and with new ones.
    async fn append(
        &mut self,
        stored: &[Record],
        records: Vec<plugin::Record>,
    ) -> Result<(), Error> {
        let appended = self.write(stored, records).await;
        if appended.is_err() {
            // An open transaction would hold back all readers.
            let _ = self.conclude(false).await;
        }
        appended
    }

    async fn write(
        &mut self,
        stored: &[Record],
        records: Vec<plugin::Record>,
    ) -> Result<(), Error> {
        let mut encoded = Vec::new();
        for record in &records {
            let parts = verdict(self.stages.encode(record).await)?.map_err(Error::fatal)?;
            encoded.push((Str::from(&*record.topic), parts));
        }
        let claimed = TransactionalWriter::claim(
            &self.repairer.0,
            &self.repairer.1,
            WriterOptions::default(),
        )
        .await;
        let (writer, mut deliveries) = (
            self.writer.insert(claimed.map_err(Error::retry)?),
            Deliveries::default(),
        );
        for record in stored {
            let own = record.headers.iter().filter(|it| it.0 != REPAIR_HEADER);
            let mut headers = Vec::from_iter(own.map(|it| (&it.0[..], it.1.as_deref())));
            headers.push((REPAIR_HEADER.as_bytes(), None));
            let copy = NewRecord {
                headers: &headers,
                ..NewRecord::new(
                    &record.topic,
                    record.key.as_deref(),
                    record.value.as_deref(),
                )
            };
            deliveries.push(writer.append(copy).await.map_err(Error::retry)?);
        }
        for (topic, [key, value]) in &encoded {
            let record = NewRecord {
                headers: &[(REPAIR_HEADER.as_bytes(), None)],
                timestamp: now_ms(),
                ..NewRecord::new(topic, key.as_deref(), value.as_deref())
            };
            deliveries.push(writer.append(record).await.map_err(Error::retry)?);
        }
        // Only now is it certain which records come before these.
        deliveries.settle().await.map_err(Error::retry)
    }
}

impl ReconcileEnds for SourceEnds {
    fn topics(&self) -> Vec<Str> {
        let mut topics = Vec::from_iter(self.routes.values().map(|topic| Str::from(&**topic)));
        topics.sort();
        topics.dedup();
        topics
    }

    fn flow(&self) -> Flow {
        Flow::In
    }

    fn read<'a>(&'a mut self, records: &'a [Record]) -> Pending<'a, RowFingerprints> {
        Box::pin(async move {
            let mut prints = RowFingerprints::with_capacity(records.len());
            for (at, stored) in records.iter().enumerate() {
                let record: Result<_, BadRecord> = verdict(self.decode(stored).await)?;
                prints.push((at, record.and_then(|record| self.print(&record))));
            }
            // Without their keys, all rows would look missing.
            match prints.iter().find_map(|(_, print)| print.as_ref().err()) {
                Some(cause) => Err(Error::fatal(format!(
                    "a record of its topics can't be read as a row: {cause}"
                ))),
                None => Ok(prints),
            }
        })
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<RowFingerprint>>> {
        Box::pin(async {
            Ok(self
                .next_rows()
                .await?
                .map(|rows| rows.into_iter().map(|row| row.0).collect()))
        })
    }

    fn has_arrived(&mut self) -> Pending<'_, bool> {
        Box::pin(async {
            self.offsets
                .reach(OffsetSpec::LastStable)
                .await
                .map_err(Error::retry)?;
            self.tables.is_sent(&self.offsets.read(Offsets::all)).await
        })
    }

    fn unchecked(&self) -> Unchecked {
        let routed = |topic: String| {
            let route = self.routes.get(&*topic).or(self.other_routes.get(&*topic));
            route.map_or(topic, ToString::to_string)
        };
        let mut unchecked = Unchecked::from_iter(
            self.tables
                .unchecked()
                .into_iter()
                .map(|(topic, why)| (routed(topic), why)),
        );
        let mut topics = Vec::from_iter(self.routes.values());
        topics.sort();
        let shared = topics.windows(2).filter(|pair| pair[0] == pair[1]);
        unchecked.extend(shared.map(|pair| {
            (
                pair[0].to_string(),
                "several tables share the topic".to_owned(),
            )
        }));
        unchecked
    }

    fn starts_late(&self) -> bool {
        self.starts_late
    }

    fn rewrite<'a>(&'a mut self, history: Vec<Record>, keys: &'a Keys) -> Pending<'a, SavedRows> {
        Box::pin(async move {
            let corrections = self.corrections(&history, keys).await?;
            self.append(&[], corrections).await?;
            Ok(SavedRows::new())
        })
    }

    fn revert(&mut self, earlier: Vec<Record>, added: Vec<Record>) -> Pending<'_, ()> {
        Box::pin(async move {
            let mut deletions = Vec::new();
            for stored in &added {
                let record = verdict(self.decode(stored).await)?.map_err(Error::fatal)?;
                deletions.extend(self.tables.deletion(record));
            }
            self.append(&earlier, deletions).await
        })
    }

    fn conclude(&mut self, commits: bool) -> Pending<'_, ()> {
        Box::pin(async move {
            match self.writer.take() {
                Some(mut writer) if commits => match writer.commit().await {
                    TransactionOutcome::Committed => Ok(()),
                    TransactionOutcome::Aborted(error) => Err(Error::retry(error)),
                    TransactionOutcome::Unknown(error) => Err(Error::retry(error)),
                },
                Some(mut writer) => writer.abort().await.map_err(Error::retry),
                None => Ok(()),
            }
        })
    }
}
