//! Keeps an outer join from padding an event whose row is still on its way. See `docs/adr/0087-joins-of-a-source-and-a-table.md`.
//!
//! Example: a shop commits an order in its database, and then sends a payment to Kafka. The payment arrives first, and finds no order. The view
//! drops that step, and waits until the capture source has everything that the database has now, and the views between have processed it.
//! Then it reads its tables to their ends, even past the goal of its turn, and computes the step again.
//!
//! The views between can't catch up while a replacement stops them. The view then puts its events back, and leaves them to its successor.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_access::own_names::PREFIX;
use mainstem_client::RecordList;
use mainstem_problem::{Problem, ProblemKind, Subject};
use mainstem_protocol::Str;

use super::Query;
use crate::body::Body;
use crate::clock::ms;
use crate::clock::upstream::{Relay, Upstream};
use crate::group::{Member, TableSupply};
use crate::job::JobError;
use crate::limits::{QUIET_WAIT, STEP_BYTES, TABLES_GLANCE};
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets};
use crate::points::catch_up;
use crate::task::session::Session;

impl<B: Body> Query<B> {
    /// True if the sources of the tables may not have caught up with some of these events.
    pub(super) fn may_be_early(&self, records: &RecordList, session: &Session<'_>) -> bool {
        let mut runs = records.runs().iter();
        self.body.awaits_tables()
            && runs.any(|run| {
                let last = records.get(run.range().end - 1).map(|it| it.offset);
                !session.job.tables.contains(&run.place().0)
                    && last >= self.awaited.get(run.place()).copied()
            })
    }

    /// Pauses the partitions that are ahead of the watermark, and those whose events are deferred.
    pub(super) fn pause_streams(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
    ) -> Result<(), LogError> {
        let mut places = session.state_store.clock.ahead();
        self.defers_events = self.defers_events && log.table_supply()? == TableSupply::Ends;
        if self.defers_events {
            let all = session.inputs.positions().keys();
            places.extend(
                all.filter(|it| !session.job.tables.contains(&it.0))
                    .cloned(),
            );
        }
        session.inputs.pause(log, places);
        Ok(())
    }

    /// Commits the rest of a step, after the records that its tables get until their sources have caught up.
    pub(super) async fn step_after_tables(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
        rest: &RecordList,
    ) -> Result<(), JobError> {
        // One wait serves all events that exist by now, so a backlog needs no further one.
        let topics = session.inputs.topics().values();
        let mut awaited = PartitionOffsets::from_iter(topics.flat_map(LogTopic::ends));
        for (place, next) in log.positions() {
            let end = awaited.entry(place.clone()).or_default();
            *end = (*end).max(*next);
        }
        let status = session.status;
        let waited = status
            .unless_stopped(self.await_writers(log, session))
            .await;
        self.defers_events = waited.ok_or(JobError::Stopped)?? == TableSupply::Ends;
        self.note_doubt(session, None);
        if !self.defers_events {
            self.awaited = awaited;
            session.inputs.look(log).await?;
            let ends = table_ends(log, session).await?;
            for place in log.extend_turn(ends) {
                session.inputs.overlap.take_all(&place);
            }
        }
        let (mut rows, mut events) = (RecordList::default(), RecordList::default());
        for run in rest.runs() {
            match session.job.tables.contains(&run.place().0) {
                // The records from there on are read again.
                true => rows.push_offsets(run, 0..log.positions()[run.place()]),
                false => events.push_offsets(run, 0..i64::MAX),
            }
        }
        if self.defers_events {
            session.inputs.put_back(log, &std::mem::take(&mut events));
            self.pause_streams(log, session)?;
        }
        loop {
            let more = status.unless_stopped(log.read_tables(STEP_BYTES)).await;
            let Some(more) = more.ok_or(JobError::Stopped)?? else {
                break;
            };
            rows.append(&session.inputs.overlap.admit_all(more));
            session.inputs.advance(log);
            if rows.memory() >= STEP_BYTES {
                let count = rows.len();
                rows.append(&events);
                self.step(log, session, (&std::mem::take(&mut rows), count))
                    .await?;
            }
        }
        rows.append(&events);
        let early = self.step(log, session, (&rows, rows.len())).await?;
        assert!(early.is_none(), "the view has waited for these events");
        Ok(())
    }

    /// Waits until the tables have caught up, or can't do so.
    async fn await_writers(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &Session<'_>,
    ) -> Result<TableSupply, LogError> {
        let (fillers, began_at) = (self.body.fillers(), log.now());
        let origins = fillers
            .iter()
            .map(|it| &it.input)
            .chain(&session.job.tables);
        let origins = Vec::from_iter(origins.cloned().collect::<BTreeSet<_>>());
        let mut requests = ask_sources(log, &origins).await?;
        let (mut views, mut points) = (Upstream::new(fillers), log.points());
        loop {
            {
                let index = points.borrow_and_update();
                requests.retain(|source, it| {
                    index
                        .answered(source)
                        .is_some_and(|(_, number)| number < it.number)
                });
            }
            let supply = log.table_supply()?;
            if supply == TableSupply::Continues && requests.is_empty() {
                views.look(log).await?;
            }
            let view = views.awaited().filter(|_| supply == TableSupply::Continues);
            let doubt = match (requests.values().next(), view) {
                _ if supply == TableSupply::Ends => return Ok(supply),
                (None, None) => return Ok(supply),
                _ if (log.now() - began_at).abs() < ms(QUIET_WAIT) => None,
                (Some(CatchUpRequest { topic, .. }), _) => {
                    let source = format!(
                        "the source that writes topic {topic}, which is paused, down or behind"
                    );
                    Some(waits_for(&source).about(Subject::topic(topic)))
                }
                (None, Some(Relay { id, .. })) => {
                    Some(waits_for(id.strip_prefix(PREFIX).unwrap_or(id)))
                }
            };
            if doubt.is_some() {
                self.note_doubt(session, doubt);
                // A restore or compaction can lose a request.
                if requests
                    .iter()
                    .any(|(source, it)| points.borrow().asked(source) < it.number)
                {
                    requests = ask_sources(log, &origins).await?;
                }
            }
            tokio::select! {
                biased;
                Ok(()) = points.changed(), if !requests.is_empty() => {}
                () = log.sleep(TABLES_GLANCE) => {}
            }
        }
    }
}

fn waits_for(writer: &str) -> Problem {
    let cause = format!("an event has found no row in its table, so it waits for {writer}");
    Problem::new(ProblemKind::WaitsForWriter, cause)
}

/// A request to the source that writes a topic.
struct CatchUpRequest {
    number: u64,
    topic: Str,
}

/// Asks the capture sources that write these topics to catch up.
async fn ask_sources(
    log: &mut impl JobLog,
    topics: &[Str],
) -> Result<BTreeMap<Str, CatchUpRequest>, LogError> {
    let (found, points) = (log.find_all(topics).await?, log.points());
    log.sync_points().await?;
    let mut requests = BTreeMap::new();
    for topic in found.values() {
        let index = points.borrow();
        requests.extend(index.sources_of(topic).into_iter().filter_map(|source| {
            let number = index.answered(&source)?.1.max(index.asked(&source)) + 1;
            let topic = topic.name.clone();
            Some((source, CatchUpRequest { number, topic }))
        }));
    }
    for (source, it) in &requests {
        let (writer, entries) = catch_up::request(source, it.number);
        log.publish_point(&writer, &entries).await?;
    }
    if !requests.is_empty() {
        log.sync_points().await?;
    }
    // A dry run publishes nothing.
    requests.retain(|source, it| points.borrow().asked(source) >= it.number);
    Ok(requests)
}

/// The ends of the tables. A topic with commit points ends at its last one, so that no transaction is split.
async fn table_ends(
    log: &mut impl JobLog,
    session: &Session<'_>,
) -> Result<PartitionOffsets, LogError> {
    let tables = Vec::from_iter(
        session
            .job
            .tables
            .iter()
            .filter_map(|it| session.inputs.topics().get(it)),
    );
    let places = Vec::from_iter(tables.iter().flat_map(|it| it.places()));
    let mut ends = log.stable_ends(&places).await?;
    log.sync_points().await?;
    let points = log.points();
    let index = points.borrow();
    for table in tables {
        let newest = index.writer_of(table).and_then(|(_, track)| track.newest());
        ends.extend(newest.into_iter().flat_map(|it| it.ends_of(table)));
    }
    Ok(ends)
}
