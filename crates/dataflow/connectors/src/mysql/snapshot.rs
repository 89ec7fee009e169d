//! Copies tables as they are at one point of the binlog.
//!
//! Invariant: the first row is copied only when the connector's position is that point.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;

use jiff::Timestamp;
use tokio::time::{Instant, timeout};

use super::changes::Changes;
use super::cursor::Cursor;
use super::ddl::{Catalog, TableId};
use super::error::{CaptureError, Result, code};
use super::history::{History, Progress};
use super::limits::{ABANDONED_AFTER, BRIEF_LOCK_MAX, PING_PERIOD};
use super::lock::lock;
use super::lock_watch::LockWatch;
use super::position::Point;
use super::provenance::Provenance;
use super::scan::Scan;
use super::server::Server;
use super::session::{Login, Session};
use super::settings::{Settings, SnapshotMode};

pub struct Snapshot {
    pub point: Point,
    unix_micros: i64,
    /// The definitions at `point`, until the history takes them.
    catalog: Option<Catalog>,
    plans: VecDeque<Plan>,
    /// `None` while the scan has it.
    session: Option<Session>,
    scan: Option<Scan>,
    /// Holds the lock of `snapshot.locking.mode=extended`.
    lock: Option<Session>,
    /// `None` in that mode, in which the user has chosen to block the tables.
    watch: Option<LockWatch>,
    last_ping: Instant,
    /// Debezium's word for the place of the next row, unless that is the last of its table.
    place: &'static str,
}

struct Plan {
    id: TableId,
    create: String,
    has_rows: bool,
    cursor: Option<Cursor>,
}

impl Snapshot {
    /// A snapshot of the captured tables that the history doesn't follow.
    pub async fn open(
        login: &Login,
        server: &Server,
        settings: &Settings,
        history: &History,
    ) -> Result<Self> {
        let mut session = Session::open(login).await?;
        let before = server.describe(&mut session, settings).await?;
        let mut wanted = before.captured.clone();
        wanted.retain(|id, _| settings.snapshot == SnapshotMode::Always || !history.follows(id));
        let copied = Vec::from_iter(wanted.keys().filter(|id| settings.copies(id)));
        let (point, mut lock) = begin(&mut session, server, settings, &copied).await?;
        let watch = match lock.is_none() && !copied.is_empty() {
            true => Some(LockWatch::start(&mut session, &copied).await?),
            false => None,
        };
        let planning = plan(&mut session, settings, wanted);
        let mut plans = while_pinging([lock.as_mut(), None], planning).await?;
        // Definitions aren't part of a snapshot. One that is the same before and after is the one at `point`.
        let describing = async {
            let mut other = Session::open(login).await?;
            server.describe(&mut other, settings).await
        };
        let after = while_pinging([lock.as_mut(), Some(&mut session)], describing).await?;
        let mut catalog = after.catalog;
        catalog
            .tables
            .retain(|id, definition| before.catalog.tables.get(id) == Some(&*definition));
        if !before
            .captured
            .keys()
            .chain(after.captured.keys())
            .all(|id| catalog.tables.contains_key(id))
        {
            return Err(CaptureError::Unsettled);
        }
        // The interrupted table comes first, and the last table has the last row.
        let interrupted = history.progress.as_ref().map(|progress| &progress.table);
        plans.sort_by_key(|plan| (Some(&plan.id) != interrupted, plan.has_rows));
        Ok(Self {
            point,
            unix_micros: Timestamp::now().as_microsecond(),
            catalog: Some(catalog),
            plans: plans.into(),
            session: Some(session),
            scan: None,
            lock,
            watch,
            last_ping: Instant::now(),
            place: if interrupted.is_some() {
                "true"
            } else {
                "first"
            },
        })
    }

    /// The tables that aren't complete, with the current one first.
    pub fn tables(&self) -> impl ExactSizeIterator<Item = &TableId> {
        self.plans.iter().map(|plan| &plan.id)
    }

    pub fn is_done(&self) -> bool {
        self.plans.is_empty()
    }

    /// Call this before each batch. It fails if the server has ended the transaction or the lock.
    pub async fn keep_alive(&mut self) -> Result<()> {
        self.check_watch()?;
        if self.last_ping.elapsed() >= PING_PERIOD {
            for session in self.session.iter_mut().chain(&mut self.lock) {
                session.ping().await?;
            }
            self.last_ping = Instant::now();
        }
        Ok(())
    }

    fn check_watch(&self) -> Result<()> {
        let checked = self.watch.as_ref().map_or(Ok(()), LockWatch::check);
        checked.map_err(if_dropped)
    }

    /// While the stream catches up: drops the changes of rows that the interrupted copy hasn't reached.
    pub async fn discard_uncopied(&mut self, changes: &mut Changes<'_>) -> Result<()> {
        let (Some(Progress { table, last }), Some(session)) =
            (&mut changes.history.progress, &mut self.session)
        else {
            return Ok(());
        };
        // The cursor is that of the newer definition.
        let is_unaltered = self.catalog.as_ref().is_some_and(|newer| {
            newer.tables.get(table) == changes.history.catalog.tables.get(table)
        });
        let plan = self
            .plans
            .front()
            .filter(|plan| plan.id == *table && is_unaltered);
        let topic = changes.settings.rules.topic(&table.database, &table.name);
        match (plan.and_then(|plan| plan.cursor.as_ref()), &*last) {
            (Some(cursor), Some(last)) => {
                cursor
                    .discard_uncopied(session, &topic, last, &mut changes.records)
                    .await?;
            }
            _ => {
                *last = None;
                // The copy starts again. Without a truncate event, its deletes are still needed.
                if !changes.settings.rules.skips('t') {
                    changes.records.retain(|record| *record.topic != topic);
                }
            }
        }
        Ok(())
    }

    pub async fn poll(&mut self, changes: &mut Changes<'_>) -> Result<()> {
        if let Some(mut catalog) = self.catalog.take() {
            if changes.settings.snapshot == SnapshotMode::Always {
                changes.history.abandon_if(|_| true);
            }
            catalog.tables.retain(|id, _| !changes.history.follows(id));
            changes.adopt(catalog);
            // The stream has seen these tables from their creation on.
            self.plans.retain(|plan| !changes.history.follows(&plan.id));
        }
        let file = self.point.file.clone();
        let at = Provenance {
            unix_micros: self.unix_micros,
            snapshot: Some("true"),
            file: &file,
            pos: self.point.pos,
            ..Provenance::default()
        };
        while self.scan.is_none() && !self.is_done() && !changes.is_full() {
            self.enter_table(changes, &at)?;
        }
        let copied = self.copy(changes, at).await;
        copied.map_err(|error| self.check_watch().err().unwrap_or(error))
    }

    fn enter_table(&mut self, changes: &mut Changes<'_>, at: &Provenance) -> Result<()> {
        let Some(Plan {
            id,
            create,
            has_rows,
            cursor,
        }) = self.plans.front()
        else {
            return Ok(());
        };
        let progress = changes
            .history
            .progress
            .as_ref()
            .filter(|progress| progress.table == *id && cursor.is_some());
        let last = progress.and_then(|progress| progress.last.clone());
        if last.is_none() {
            changes.start_copy(id, create, at)?;
        }
        if let Some(session) = self.session.take_if(|_| *has_rows) {
            let clauses = cursor
                .as_ref()
                .map(|cursor| cursor.clauses(last.as_deref()))
                .transpose()?;
            let query = format!(
                "SELECT {} FROM {} {}",
                changes.select_list(id)?,
                id.quoted(),
                clauses.unwrap_or_default()
            );
            self.scan = Some(Scan::start(session, &query));
        } else {
            changes.history.follow(id);
            self.plans.pop_front();
        }
        Ok(())
    }

    async fn copy(&mut self, changes: &mut Changes<'_>, at: Provenance<'_>) -> Result<()> {
        let (Some(scan), Some(plan)) = (&mut self.scan, self.plans.front()) else {
            return Ok(());
        };
        let chunk = scan.next_chunk().await?;
        let (count, is_last) = (chunk.rows.len(), chunk.session.is_some());
        let rows = chunk.rows.into_iter().enumerate().map(|(index, row)| {
            let place = match (is_last && index + 1 == count, self.plans.len()) {
                (true, 1) => "last",
                (true, _) => "last_in_data_collection",
                (false, _) => std::mem::replace(&mut self.place, "true"),
            };
            (
                row,
                Provenance {
                    snapshot: Some(place),
                    ..at
                },
            )
        });
        changes.read(&plan.id, rows)?;
        if is_last {
            changes.forget_copies(&plan.id);
            changes.history.follow(&plan.id);
            (self.session, self.scan, self.place) =
                (chunk.session, None, "first_in_data_collection");
            self.plans.pop_front();
        } else if count > 0 {
            let last = plan
                .cursor
                .as_ref()
                .and_then(|cursor| cursor.key(changes.records.last()?));
            changes.history.progress = Some(Progress {
                table: plan.id.clone(),
                last,
            });
        }
        Ok(())
    }
}

async fn plan(
    session: &mut Session,
    settings: &Settings,
    tables: BTreeMap<TableId, String>,
) -> Result<Vec<Plan>> {
    let mut plans = Vec::new();
    for (id, create) in tables {
        // From this query on, `ALTER TABLE` ends the snapshot.
        let any_row = format!("SELECT 1 FROM {} LIMIT 1", id.quoted());
        let has_rows = settings.copies(&id)
            && !session
                .rows::<1>(&any_row)
                .await
                .map_err(if_dropped)?
                .is_empty();
        let rules = &settings.rules;
        let has_own_key = !rules.has_custom_key(&id.to_string())
            && (rules.hidden_keys.is_empty()
                || !rules
                    .hidden_keys
                    .contains(&rules.topic(&id.database, &id.name)));
        let cursor = match settings.copies(&id) && has_own_key {
            true => Cursor::of(session, &id).await?,
            false => None,
        };
        plans.push(Plan {
            id,
            create,
            has_rows,
            cursor,
        });
    }
    Ok(plans)
}

/// With many tables, the work may take longer than the server keeps an idle session.
async fn while_pinging<T>(
    mut idle: [Option<&mut Session>; 2],
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut work = pin!(work);
    loop {
        if let Ok(outcome) = timeout(PING_PERIOD, &mut work).await {
            return outcome;
        }
        for session in idle.iter_mut().flatten() {
            session.ping().await?;
        }
    }
}

/// Starts the transaction. Returns its point, and the session of a lock that must last.
///
/// MariaDB reports the point of a snapshot. MySQL doesn't, so the tables must stand still between reading the point and starting.
async fn begin(
    session: &mut Session,
    server: &Server,
    settings: &Settings,
    tables: &[&TableId],
) -> Result<(Point, Option<Session>)> {
    const START: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY";
    session
        .execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        .await?;
    let mode = settings.rules.config.text("snapshot.locking.mode");
    let idle_max = match mode {
        "extended" => ABANDONED_AFTER,
        _ => BRIEF_LOCK_MAX,
    };
    let mut held = match mode {
        _ if tables.is_empty() || (server.is_mariadb && mode != "extended") => None,
        // A transaction is in the file before it is visible, but in the set of GTIDs only afterwards.
        "none" if server.has_gtids => None,
        "none" => return Err(CaptureError::NeedsLock),
        _ => Some(lock(session, tables, idle_max).await.map_err(if_dropped)?),
    };
    session.expire_after(ABANDONED_AFTER).await?;
    if server.is_mariadb {
        session.execute(START).await?;
    }
    let point = server.point(session).await?;
    if !server.is_mariadb {
        session.execute(START).await?;
    }
    // Success also proves that the lock has lasted.
    if let Some(mut held) = held.take_if(|_| mode != "extended") {
        held.execute("UNLOCK TABLES").await?;
    }
    Ok((point, held))
}

fn if_dropped(error: CaptureError) -> CaptureError {
    if error.has_code(&code::NO_SUCH_OBJECT) {
        CaptureError::Unsettled
    } else {
        error
    }
}
