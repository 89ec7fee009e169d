//! The task: it runs snapshot and stream in turn, and hands their records to the runtime together with position and history.
//!
//! If a snapshot is ahead of the position, the stream first catches up with it. Then the snapshot is copied, and a new stream starts.

use std::collections::BTreeMap;

use jiff::Timestamp;
use mainstem_plugin::{Batch, Context, Error, Pending, Record, Source, SourceOffset, TopicDrift};
use mainstem_sinks::{CapturedDatabase, MYSQL_IDENTITY};
use serde_json::{Map, Value as Json};
use tokio::time::Instant;

use super::audit::Audit;
use super::changes::{Changes, Tables};
use super::chunks::{ChunkState, Chunks};
use super::ddl::ColumnDef;
use super::error::{CaptureError, Loss, Result, code};
use super::history::History;
use super::limits::{LAG_PAUSE, LAG_STALL_MAX};
use super::position::{Point, Position};
use super::server::Server;
use super::session::{Login, Session};
use super::settings::{Settings, SnapshotMode};
use super::snapshot::Snapshot;
use super::stream::Stream;
use super::values::described;
use crate::cdc::descriptions::{self, TableDescriptions};
use crate::cdc::envelope;
use crate::cdc::incremental::{Incremental, missing_table};
use crate::cdc::limits::POLL_TIMEOUT;
use crate::cdc::mark::LogMark;
use crate::cdc::options::DEFAULT_SCHEMA;
use crate::cdc::origin::Origin;
use crate::cdc::warnings::{Warnings, list};

pub struct Capture {
    settings: Settings,
    login: Login,
    server: Server,
    queries: Session,
    position: Position,
    /// The last position that the runtime got.
    reported: Option<Position>,
    history: History,
    tables: Tables,
    snapshot: Option<Snapshot>,
    stream: Option<Stream>,
    incremental: Option<Incremental>,
    chunks: ChunkState,
    warnings: Warnings,
    audit: Audit,
    /// Set while a replica hasn't reached the position. It has the replica's progress, and the time when that last changed.
    lag: Option<(String, Instant)>,
    /// The history's warning.
    drift: Option<String>,
    drifted: Vec<TopicDrift>,
    descriptions: TableDescriptions,
    /// The tables that `tables.topic` leaves out. `None` before the first descriptions.
    keyless: Option<Vec<String>>,
    last_heartbeat: Instant,
    mark: Option<LogMark<Point>>,
    origin: Origin,
}

impl Capture {
    pub async fn start(
        context: &Context,
        connector: &'static str,
        offsets: &[SourceOffset],
    ) -> Result<Self, Error> {
        let settings = Settings::new(&context.config, connector)?;
        let login = settings.login(&context.files)?;
        let mut queries = Session::open(&login).await?;
        let server = Server::inspect(&mut queries, &settings).await?;
        match server.audit(&mut queries, &settings).await {
            Err(error)
                if error.has_code(&code::DENIED) && settings.rules.tables_topic.is_some() =>
            {
                let [account] = queries
                    .row("SELECT REPLACE(QUOTE(CURRENT_USER()), '@', '''@''')")
                    .await?;
                return Err(CaptureError::Unprepared(account).into());
            }
            audited => audited?,
        }
        let mut capture = Self {
            incremental: Incremental::new(&settings.rules, offsets)?,
            chunks: ChunkState::default(),
            history: History::new(server.blank.clone()),
            settings,
            login,
            server,
            queries,
            position: Position::default(),
            reported: None,
            tables: Tables::default(),
            snapshot: None,
            stream: None,
            warnings: Warnings::default(),
            audit: Audit::default(),
            lag: None,
            drift: None,
            drifted: Vec::new(),
            descriptions: TableDescriptions::default(),
            keyless: None,
            last_heartbeat: Instant::now(),
            mark: None,
            origin: Origin::default(),
        };
        if let Err(error) = capture.resume(offsets).await {
            capture.recover(error).await?;
        }
        capture.drifted = capture.history.drifts(&capture.settings);
        Ok(capture)
    }

    async fn resume(&mut self, offsets: &[SourceOffset]) -> Result<()> {
        self.settings.rules.load_topics(offsets)?;
        let stored = offsets
            .iter()
            .find(|stored| stored.partition == partition(&self.settings));
        let Some(position) = stored
            .map(|stored| Position::from_offset(&stored.offset))
            .transpose()?
            .flatten()
        else {
            self.settings.rules.topics.assign_beside(Vec::new());
            self.history.hide_keys(&self.settings);
            return self.start_over().await;
        };
        self.position = position;
        let Self {
            settings,
            server,
            queries,
            history,
            ..
        } = self;
        let is_stored = history.load(&settings.rules.prefix, offsets)?;
        if !is_stored || settings.snapshot == SnapshotMode::Recovery {
            let now = server.describe(queries, settings).await?;
            history.adopt(now.catalog);
            now.captured
                .keys()
                .filter(|_| !is_stored)
                .for_each(|id| history.follow(id));
            self.warnings.extend(["the definitions of the tables were read from the server. Changes from before a later ALTER TABLE may have wrong columns".to_owned()]);
        }
        // The tables of another database would get the same topics.
        if let Some(default) = settings.rules.config.get(DEFAULT_SCHEMA.name)
            && settings.heals()
            && let Some(id) = history.streamed().next()
            && history.streamed().all(|id| {
                !id.database.eq_ignore_ascii_case(default)
                    && !settings.captures_database(&id.database)
            })
        {
            return Err(CaptureError::OtherDatabase(id.database.clone()));
        }
        (settings.rules.topics).assign_beside(history.topics(settings));
        history.abandon_if(|id| !settings.captures(id));
        history.hide_keys(settings);
        history.unverified = history.streamed().cloned().collect();
        self.attach().await
    }

    /// Continues at the position, unless the server has yet to reach it. Then `lag` is set, and the next poll asks again.
    async fn attach(&mut self) -> Result<()> {
        let Self {
            settings,
            server,
            queries,
            history,
            ..
        } = self;
        let (mut position, lag) = (self.position.clone(), self.lag.take());
        match server.claim(queries, &mut position).await {
            Err(CaptureError::Lost(Loss::Lagging(progress))) => {
                let stall = lag.filter(|(before, _)| *before == progress);
                let since = stall.map_or_else(Instant::now, |(_, since)| since);
                if since.elapsed() > LAG_STALL_MAX {
                    return Err(Loss::Lagging(progress).into());
                }
                self.lag = Some((progress, since));
                return Ok(());
            }
            outcome => outcome?,
        }
        self.position = position;
        let tables = server.tables(queries, settings).await?;
        if settings.snapshot == SnapshotMode::Always
            || tables
                .iter()
                .any(|id| settings.captures(id) && !history.follows(id))
        {
            let snapshot = Snapshot::open(&self.login, server, settings, history).await?;
            // With semi-synchronous replication, the stream gets a transaction before it commits.
            if self.position.is_after(&snapshot.point) {
                return Err(CaptureError::Uncommitted);
            }
            self.snapshot = Some(snapshot);
        }
        Ok(())
    }

    /// Moves to the end of the binlog, and copies every table.
    async fn start_over(&mut self) -> Result<()> {
        (self.stream, self.snapshot) = (None, None);
        self.audit = Audit::default();
        self.history.clear_unlogged();
        self.history.abandon_if(|_| true);
        self.history.catalog = self.server.blank.clone();
        let snapshot =
            Snapshot::open(&self.login, &self.server, &self.settings, &self.history).await?;
        self.position = Position {
            point: snapshot.point.clone(),
            server: Some(self.server.identity.clone()),
            ..Position::default()
        };
        self.snapshot = Some(snapshot);
        Ok(())
    }

    async fn recover(&mut self, error: CaptureError) -> Result<()> {
        let CaptureError::Lost(loss) = error else {
            return Err(error);
        };
        let (settings, start) = (&self.settings, self.position.start());
        let position = format!("{}:{}", start.file, start.pos);
        if matches!(
            settings.snapshot,
            SnapshotMode::WhenNeeded | SnapshotMode::Always
        ) {
            self.warnings.extend([format!("the tables were copied again, because the binlog no longer had the position: {loss}")]);
        } else if !settings.rules.abandons(&position) {
            if !settings.heals() {
                return Err(loss.into());
            }
            // The server refuses a position only after we have found that it has all our transactions.
            if !matches!(loss, Loss::Refused(_))
                || !self.server.has_purged(&mut self.queries, start).await?
            {
                return Err(CaptureError::Unconfirmed { loss, position });
            }
        }
        tracing::warn!(%loss, "taking a new snapshot");
        self.start_over().await
    }

    async fn next_batch(&mut self) -> Result<Batch> {
        let mut batch = match self.read().await {
            Ok(batch) => batch,
            Err(error) => {
                self.recover(error).await?;
                self.read().await?
            }
        };
        batch.records.extend(self.heartbeat().await?);
        if self.lag.is_none() && self.settings.snapshot != SnapshotMode::InitialOnly {
            let reached = self.snapshot.is_none().then_some(&self.position.point);
            let (queries, history) = (&mut self.queries, &mut self.history);
            self.audit
                .run((&self.settings, &self.server), queries, history, reached)
                .await?;
        }
        if self.settings.rules.tables_topic.is_some()
            && (self.keyless.is_none() || self.history.has_new_definitions())
        {
            Box::pin(self.describe(&mut batch.records)).await?;
        }
        self.settings.rules.lost_values.move_to(&mut batch.records);
        batch.offsets = self.history_offsets();
        (batch.offsets).extend(self.settings.rules.take_topic_offsets());
        if self.origin.is_due(&self.settings.rules) {
            batch.offsets.extend(self.origin_offsets().await?);
        }
        if self.reported.as_ref() != Some(&self.position) {
            batch.offsets.push(SourceOffset {
                partition: partition(&self.settings),
                offset: self.position.to_offset(),
            });
            self.reported = Some(self.position.clone());
        }
        Ok(batch)
    }

    fn history_offsets(&mut self) -> Vec<SourceOffset> {
        let offsets = self.history.take_offsets(&self.settings.rules.prefix);
        if !offsets.is_empty() {
            let drift = self.history.warning(&self.settings);
            if let Some(text) = drift.as_ref().filter(|_| drift != self.drift) {
                tracing::warn!("{text}");
            }
            self.drift = drift;
            self.drifted = self.history.drifts(&self.settings);
        }
        offsets
    }

    async fn origin_offsets(&mut self) -> Result<Vec<SourceOffset>> {
        let [server] = self.queries.row(MYSQL_IDENTITY).await?;
        let mut databases = self.queries.rows::<1>("SHOW DATABASES").await?.concat();
        databases.retain(|name| self.settings.captures_database(name));
        let databases = databases.into_iter().collect();
        let captured = CapturedDatabase::Mysql { server, databases };
        Ok(self.origin.take_offsets(&self.settings.rules, captured))
    }

    /// Adds the records for `tables.topic`.
    async fn describe(&mut self, records: &mut Vec<Record>) -> Result<()> {
        let sql = "SELECT table_schema, table_name, column_name, collation_name FROM information_schema.columns WHERE collation_name IS NOT NULL";
        let mut collations = BTreeMap::new();
        for [database, table, column, collation] in self.queries.rows(sql).await? {
            let id = self.server.blank.id(&database, &table).to_string();
            collations.insert((id, column), collation);
        }
        let [server] = self.queries.row(MYSQL_IDENTITY).await?;
        let (settings, catalog) = (&self.settings, &self.history.catalog);
        let mut keyless = Vec::new();
        for (id, definition) in catalog.tables.iter().filter(|it| settings.captures(it.0)) {
            let table = self.tables.get(settings, catalog, id)?;
            let has_key = table.shape.has_hidden_key() || !definition.key().is_empty();
            keyless.extend((!has_key).then(|| id.to_string()));
            let remark = |column: &ColumnDef| {
                let collation = collations.get(&(id.to_string(), column.name.clone()));
                let field = table.shape.field(&column.name)?;
                Some(described(column, collation.map(String::as_str), field).to_remark())
            };
            let mut own = Vec::from_iter(definition.columns.iter().filter_map(remark));
            let captured = mainstem_sinks::CapturedTable {
                topic: table.shape.topic.to_string(),
                server: Some(server.clone()),
                schema: id.database.clone(),
                name: id.name.clone(),
            };
            own.push(captured.to_remark());
            (self.descriptions).update(&settings.rules, (&table.shape, own), records);
        }
        self.keyless = Some(keyless);
        Ok(())
    }

    async fn read(&mut self) -> Result<Batch> {
        if self.lag.is_some() {
            tokio::time::sleep(LAG_PAUSE).await;
            return self.attach().await.map(|()| Batch::default());
        }
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.keep_alive().await?;
        }
        let mut changes = Changes::new(
            &self.settings,
            &self.server,
            &mut self.history,
            &mut self.tables,
            Timestamp::now().as_microsecond(),
        );
        changes.awaits_snapshot = self.snapshot.is_some();
        match &mut self.snapshot {
            Some(snapshot) if self.position.point.has_reached(&snapshot.point) => {
                self.stream = None;
                snapshot.poll(&mut changes).await?;
                self.snapshot.take_if(|snapshot| snapshot.is_done());
            }
            None if self.settings.snapshot == SnapshotMode::InitialOnly => {
                tokio::time::sleep(POLL_TIMEOUT).await;
            }
            snapshot => {
                let stream = match &mut self.stream {
                    Some(stream) => stream,
                    closed => closed.insert(
                        Stream::open(
                            &self.login,
                            &self.server,
                            self.settings.server_id,
                            self.position.clone(),
                        )
                        .await?,
                    ),
                };
                stream
                    .poll(
                        &mut changes,
                        snapshot.as_ref().map(|snapshot| &snapshot.point),
                    )
                    .await?;
                self.position.clone_from(stream.position());
                if let Some(snapshot) = snapshot {
                    snapshot.discard_uncopied(&mut changes).await?;
                }
            }
        }
        let has_more =
            self.snapshot.is_some() || self.stream.as_ref().is_some_and(|it| it.has_more);
        self.warnings.extend(changes.warnings);
        Ok(Batch {
            records: changes.records,
            offsets: Vec::new(),
            has_more,
        })
    }

    async fn read_chunk(&mut self) -> Result<(), Error> {
        let (Some(incremental), Some(_), None) =
            (&mut self.incremental, &self.stream, &self.snapshot)
        else {
            return Ok(());
        };
        let changes = Changes::new(
            &self.settings,
            &self.server,
            &mut self.history,
            &mut self.tables,
            Timestamp::now().as_microsecond(),
        );
        let mut chunks = Chunks {
            state: &mut self.chunks,
            login: &self.login,
            point: &self.position.point,
            changes,
        };
        incremental.read(&self.settings.rules, &mut chunks).await?;
        self.warnings.extend(chunks.changes.warnings);
        Ok(())
    }

    async fn heartbeat(&mut self) -> Result<Option<Record>> {
        let rules = &self.settings.rules;
        if self.stream.is_none()
            || rules
                .heartbeat
                .is_none_or(|interval| self.last_heartbeat.elapsed() < interval)
        {
            return Ok(None);
        }
        self.last_heartbeat = Instant::now();
        if let Some(sql) = rules.config.get("heartbeat.action.query") {
            self.queries.execute(sql).await?;
        }
        Ok(Some(envelope::heartbeat(
            rules,
            Timestamp::now().as_microsecond(),
        )))
    }
}

impl Source for Capture {
    fn poll(&mut self) -> Pending<'_, Batch> {
        Box::pin(async {
            self.read_chunk().await?;
            if let Some(stream) = &mut self.stream {
                stream.timeout = LogMark::poll_timeout(self.mark.as_ref());
            }
            let mut batch = self.next_batch().await?;
            if let Some(incremental) = &mut self.incremental {
                if self.stream.is_none() || self.chunks.take_outdated(&self.history.catalog) {
                    incremental.drop_chunk();
                }
                incremental.merge(&mut batch);
            }
            Ok(batch)
        })
    }

    fn take_new_topics(&mut self) -> Vec<String> {
        std::mem::take(&mut self.descriptions.new_topics)
    }

    fn snapshot_progress(&self) -> Option<String> {
        descriptions::progress(self.snapshot.as_ref()?.tables().map(ToString::to_string))
    }

    fn has_transactions(&self) -> bool {
        true
    }

    fn is_in_transaction(&self) -> bool {
        // While a replica lags, an interrupted snapshot isn't open yet.
        self.position.partial.is_some() || self.snapshot.is_some() || self.lag.is_some()
    }

    fn mark_log_end(&mut self) -> Pending<'_, ()> {
        Box::pin(async {
            self.mark = Some(LogMark::new(self.server.end(&mut self.queries).await?));
            Ok(())
        })
    }

    fn has_reached_mark(&self) -> bool {
        let is_reached = |it: &LogMark<Point>| self.position.point.has_reached(&it.end);
        self.settings.snapshot == SnapshotMode::InitialOnly
            || self.mark.as_ref().is_none_or(is_reached)
    }

    fn drifts(&self) -> &[TopicDrift] {
        &self.drifted
    }

    fn note_incomplete(&mut self, topic: &str) -> Vec<SourceOffset> {
        self.history.note_incomplete(&self.settings, topic);
        self.history_offsets()
    }

    fn end_drifts(&mut self, topics: &[String]) {
        self.history.end_drifts(&self.settings, topics);
    }

    fn warning(&self) -> Option<String> {
        if self.lag.is_some() {
            let text = "the server lacks transactions that the connector has read from another one. The connector waits for it to catch up".to_owned();
            return self.warnings.after(self.drift.iter().chain([&text]));
        }
        let mut findings = self.audit.warnings(&self.settings);
        findings.extend(self.keyless.iter().filter(|it| !it.is_empty()).map(|names| {
            format!("{}: not captured, because the table has lost its key, or the source has transforms. Add a primary key, or name the table in table.exclude.list", list(names))
        }));
        let is_idle = self.snapshot.is_none()
            && self.keyless.is_none()
            && self
                .history
                .streamed()
                .all(|id| self.settings.rules.is_signal_table(&id.to_string()));
        let idle = is_idle
            .then(|| "no table matches the lists, or the user has no right to read any".to_owned());
        let mut signals = Vec::from_iter(self.incremental.iter().flat_map(Incremental::warnings));
        if self.snapshot.is_none() {
            signals.extend(missing_table(
                &self.settings.rules,
                self.history.streamed().map(ToString::to_string),
            ));
        }
        self.warnings.after(
            self.drift
                .iter()
                .chain(&findings)
                .chain(&idle)
                .chain(&signals),
        )
    }
}

fn partition(settings: &Settings) -> Map<String, Json> {
    Map::from_iter([("server".to_owned(), settings.rules.prefix.as_str().into())])
}
