//! The task: it hands the records of its [`Reader`] to the runtime together with the position.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use mainstem_plugin::{Batch, Context, Error, Pending, Record, Source, SourceOffset, TopicDrift};
use mainstem_sinks::CapturedDatabase;
use pgwire_replication::Lsn;
use tokio::time::Instant;

use super::captured_tables::CapturedTables;
use super::catalog;
use super::error::{CaptureError, Result};
use super::events::Events;
use super::facts::Facts;
use super::hold::Hold;
use super::monitor::{Monitor, log_new};
use super::position::{Copied, Position, partition};
use super::reader::{Reader, is_done};
use super::settings::{Settings, SnapshotMode};
use super::snapshot::Scan;
use super::startup;
use super::stored_undo::{FailedStart, StoredUndo};
use super::upkeep::Upkeep;
use crate::cdc::descriptions::TableDescriptions;
use crate::cdc::envelope;
use crate::cdc::incremental::Incremental;
use crate::cdc::mark::LogMark;
use crate::cdc::origin::Origin;
use crate::cdc::warnings::Warnings;

pub struct Capture {
    settings: Settings,
    reader: Reader,
    /// The last position that the runtime got.
    reported: Option<Position>,
    monitor: Monitor,
    upkeep: Upkeep,
    incremental: Option<Incremental>,
    warnings: Warnings,
    /// The list of captured tables's warnings. `None` before the first batch.
    drifts: Option<Vec<String>>,
    drifted: Vec<TopicDrift>,
    descriptions: TableDescriptions,
    /// The tables as they were at their last description, by topic.
    described: BTreeMap<String, Facts>,
    /// The snapshot whose tables are described.
    described_snapshot: Option<Lsn>,
    /// True if the list of captured tables may have changed since the last descriptions.
    has_new_facts: bool,
    last_heartbeat: Instant,
    is_slot_dropped: bool,
    hold: Option<Hold>,
    mark: Option<LogMark<Lsn>>,
    origin: Origin,
}

impl Capture {
    pub async fn start(
        context: &Context,
        offsets: &[SourceOffset],
    ) -> Result<Box<dyn Source>, Error> {
        let mut settings = Settings::new(&context.config)?;
        settings.is_recovered = context.is_recovered;
        let stored = offsets
            .iter()
            .find(|stored| stored.partition == partition(&settings));
        let stored = stored
            .map(|stored| Position::from_offset(&stored.offset))
            .transpose()?;
        let captured_tables = match stored {
            Some(_) => CapturedTables::from_offsets(&settings.prefix, offsets)?,
            None => CapturedTables::default(),
        };
        settings.load_topics(offsets).map_err(Error::fatal)?;
        settings.topics.assign_beside(captured_tables.topics());
        settings.hide_keys_beside(captured_tables.topics());
        settings.undo = StoredUndo::from_offsets(&settings.prefix, offsets)?;
        let login = settings.login(&context.files)?;
        let (incremental, drifted) = (
            Incremental::new(&settings, offsets)?,
            captured_tables.drifts(&settings),
        );
        let reader = match Reader::open(login, &settings, stored.clone(), captured_tables).await {
            Ok(reader) => reader,
            Err(error) => {
                let offsets = settings.undo.take_offsets(&settings.prefix);
                if offsets.is_empty() {
                    return Err(error.into());
                }
                let error = Some(error.into());
                return Ok(Box::new(FailedStart { offsets, error }));
            }
        };
        // From now on, only another client can move the slot.
        settings.is_recovered = false;
        Ok(Box::new(Self {
            incremental,
            drifted,
            reader,
            hold: Hold::new(settings.config.number("slot.hold.bytes")),
            settings,
            reported: stored,
            monitor: Monitor::default(),
            upkeep: Upkeep::default(),
            warnings: Warnings::default(),
            drifts: None,
            descriptions: TableDescriptions::default(),
            described: BTreeMap::new(),
            described_snapshot: None,
            has_new_facts: true,
            last_heartbeat: Instant::now(),
            is_slot_dropped: false,
            mark: None,
            origin: Origin::default(),
        }))
    }

    async fn keep_up(&mut self) -> Result<()> {
        // A new table should have its identity when the monitor finds it.
        if self.monitor.is_due() {
            self.upkeep.make_due();
        }
        let (is_streaming, session) = (self.reader.is_streaming(), &mut self.reader.queries);
        let upkeep = self
            .upkeep
            .run_if_due(session, &self.settings, is_streaming);
        upkeep.await?;
        // Readers must learn at once that a table was swapped or rewritten.
        if self.upkeep.take_news() && self.settings.tables_topic.is_some() {
            self.monitor.make_due();
        }
        Ok(())
    }

    async fn next_batch(&mut self) -> Result<Batch, Error> {
        let Self {
            settings, reader, ..
        } = self;
        // During a snapshot, the list of captured tables lacks the tables that are still to be copied.
        let captured_tables = reader.is_streaming().then_some(&mut reader.captured_tables);
        let new_tables = self
            .monitor
            .check_if_due(&mut reader.queries, settings, captured_tables)
            .await?;
        if reader.is_streaming() {
            reader.captured_tables.flag_recovery();
        }
        let mut events = Events::new(settings);
        let has_more = if reader.is_streaming() && !new_tables.is_empty() {
            reader.plan_copy(&new_tables, &mut events).await?;
            // This makes the runtime store the plan before the next poll publishes the tables.
            false
        } else {
            if let Some(incremental) = &mut self.incremental
                && let Some(mut chunks) = reader.chunks(settings, &mut self.warnings)
            {
                incremental.read(settings, &mut chunks).await?;
            }
            match (reader.poll(&mut events).await, &mut reader.snapshot) {
                (Err(error), Some(snapshot)) => {
                    return Err(snapshot.watch.check().await.err().unwrap_or(error).into());
                }
                (polled, _) => polled?,
            }
        };
        let Events {
            mut records,
            warnings,
            sightings,
            incomplete,
            ..
        } = events;
        for topic in incomplete {
            reader.captured_tables.note_incomplete(&topic);
        }
        let has_sightings = !sightings.is_empty() && settings.tables_topic.is_some();
        for sighting in sightings {
            reader.captured_tables.note(settings, sighting);
        }
        if has_sightings && reader.captured_tables.needs_look() {
            self.monitor.make_due();
        }
        self.warnings.extend(warnings);
        if reader.is_streaming()
            && settings
                .heartbeat
                .is_some_and(|interval| self.last_heartbeat.elapsed() >= interval)
        {
            self.last_heartbeat = Instant::now();
            if let Some(sql) = settings.config.get("heartbeat.action.query") {
                reader.queries.execute(sql).await?;
            }
            records.push(envelope::heartbeat(
                settings,
                Timestamp::now().as_microsecond(),
            ));
        }
        let mut batch = Batch {
            records,
            offsets: Vec::new(),
            has_more,
        };
        self.merge_chunk(&mut batch);
        batch.offsets.extend(self.take_offsets());
        Ok(batch)
    }

    /// The records for `tables.topic`. They come first, and from the same snapshot as the rows.
    async fn describe(&mut self) -> Result<Vec<Record>> {
        let (settings, reader, mut records) = (&self.settings, &mut self.reader, Vec::new());
        if let Some(snapshot) = &reader.snapshot {
            if self.described_snapshot.replace(snapshot.lsn()) != Some(snapshot.lsn()) {
                for scan in snapshot.scans() {
                    (self.descriptions).update(settings, scan.description(settings), &mut records);
                }
            }
            return Ok(records);
        }
        if !std::mem::take(&mut self.has_new_facts) {
            return Ok(records);
        }
        let mut changed = Vec::from_iter(reader.captured_tables.tables());
        changed.retain(|(topic, facts)| self.described.get(*topic) != Some(facts));
        let mut keys = Vec::new();
        let entries = match changed.is_empty() {
            true => Vec::new(),
            false => catalog::tables(&mut reader.queries, &settings.publication, None).await?,
        };
        for entry in entries {
            let Some((topic, facts)) = changed.iter().find(|(_, it)| it.oid == entry.oid) else {
                continue;
            };
            let scan = Scan::new(&mut reader.queries, settings, entry, &Copied::default()).await;
            let scan = scan.map_err(CaptureError::of_listed_table)?;
            // A table that was renamed or dropped meanwhile gets no description.
            if *scan.table.shape.topic == ***topic && !scan.table.entries.is_empty() {
                (self.descriptions).update(settings, scan.description(settings), &mut records);
                self.described.insert((*topic).clone(), (*facts).clone());
                keys.push(((*topic).clone(), scan.table.key_names()));
            }
        }
        for (topic, key) in keys {
            reader.captured_tables.check_key(settings, &topic, &key);
        }
        self.drifted = reader.captured_tables.drifts(settings);
        Ok(records)
    }

    fn merge_chunk(&mut self, batch: &mut Batch) {
        let Some(incremental) = &mut self.incremental else {
            return;
        };
        let merged = incremental.merge(batch);
        // A copy repairs only the drift that is known when it begins.
        if merged.has_signals {
            self.monitor.make_due();
        }
        if let Some(table) = merged.completed {
            self.reader.captured_tables.end_repair(&table);
        }
    }

    /// What has changed in the position and the list of captured tables since the last call.
    fn take_offsets(&mut self) -> Vec<SourceOffset> {
        let Self {
            settings, reader, ..
        } = self;
        let mut offsets = settings.take_topic_offsets();
        offsets.extend(settings.undo.take_offsets(&settings.prefix));
        if self.reported.as_ref() != Some(&reader.position) || self.origin.is_due(settings) {
            offsets.push(SourceOffset {
                partition: partition(settings),
                offset: reader.position.to_offset(),
            });
            self.reported = Some(reader.position.clone());
            if let Some(server) = &reader.position.server {
                let captured = CapturedDatabase::Postgres {
                    system: server.system.clone(),
                    database: settings.database.clone(),
                    publication: settings.publication.clone(),
                };
                offsets.extend(self.origin.take_offsets(settings, captured));
            }
        }
        // No copy is meant to follow its table in this mode.
        if settings.snapshot == SnapshotMode::InitialOnly {
            return offsets;
        }
        let pieces = reader.captured_tables.take_offsets(&settings.prefix);
        if !pieces.is_empty() || self.drifts.is_none() {
            let drifts = reader.captured_tables.warnings(settings);
            log_new(&drifts, self.drifts.as_deref().unwrap_or_default());
            self.drifts = Some(drifts);
            self.drifted = reader.captured_tables.drifts(settings);
            self.has_new_facts = true;
            // No repair may begin before `describe` has checked the keys.
            for drift in &mut self.drifted {
                drift.is_final |= settings.tables_topic.is_some();
            }
        }
        offsets.extend(pieces);
        offsets
    }
}

impl Source for Capture {
    fn poll(&mut self) -> Pending<'_, Batch> {
        Box::pin(async {
            let described = match self.settings.tables_topic {
                Some(_) => Box::pin(self.describe()).await?,
                None => Vec::new(),
            };
            Box::pin(self.keep_up()).await?;
            if let Some(stream) = &mut self.reader.stream {
                stream.timeout = LogMark::poll_timeout(self.mark.as_ref());
            }
            let mut batch = self.next_batch().await?;
            batch.records.splice(..0, described);
            self.settings.lost_values.move_to(&mut batch.records);
            Ok(batch)
        })
    }

    fn take_new_topics(&mut self) -> Vec<String> {
        std::mem::take(&mut self.descriptions.new_topics)
    }

    fn snapshot_progress(&self) -> Option<String> {
        self.reader.snapshot.as_ref()?.progress()
    }

    fn has_transactions(&self) -> bool {
        true
    }

    fn is_in_transaction(&self) -> bool {
        let position = &self.reader.position;
        position.changes_done > 0 || position.copied.is_some() || self.reader.snapshot.is_some()
    }

    fn mark_log_end(&mut self) -> Pending<'_, ()> {
        Box::pin(async {
            self.mark = Some(LogMark::new(
                catalog::wal_end(&mut self.reader.queries).await?,
            ));
            Ok(())
        })
    }

    fn has_reached_mark(&self) -> bool {
        let position = &self.reader.position;
        is_done(&self.settings, position)
            || self.mark.as_ref().is_none_or(|it| position.lsn >= it.end)
    }

    fn committed(&mut self) -> Pending<'_, ()> {
        Box::pin(async {
            let Some(durable) = &self.reported else {
                return Ok(());
            };
            if let Some(stream) = &mut self.reader.stream {
                stream.durable = durable.lsn;
                stream.held = self
                    .hold
                    .as_mut()
                    .map(|it| it.confirmable(durable.lsn, Instant::now()));
            } else if is_done(&self.settings, durable) && !self.is_slot_dropped {
                startup::drop_slot(&mut self.reader.queries, &self.settings).await?;
                self.is_slot_dropped = true;
            }
            Ok(())
        })
    }

    fn wants_recovery_point(&self) -> bool {
        self.hold.is_some()
    }

    fn note_recovery_point(&mut self, age: Option<Duration>) {
        if let Some(hold) = &mut self.hold {
            hold.note_point(age, Instant::now());
        }
    }

    fn drifts(&self) -> &[TopicDrift] {
        &self.drifted
    }

    fn note_incomplete(&mut self, topic: &str) -> Vec<SourceOffset> {
        self.reader.captured_tables.note_incomplete(topic);
        self.take_offsets()
    }

    fn end_drifts(&mut self, topics: &[String]) {
        for topic in topics {
            self.reader
                .captured_tables
                .end_drifts(&self.settings, topic);
        }
    }

    fn warning(&self) -> Option<String> {
        let signals = self.incremental.as_ref().map(Incremental::warnings);
        let stored = self.drifts.iter().chain(&signals).flatten();
        let held = self.hold.as_ref().and_then(Hold::warning);
        self.warnings
            .after(self.monitor.warnings.iter().chain(stored).chain(&held))
    }
}
