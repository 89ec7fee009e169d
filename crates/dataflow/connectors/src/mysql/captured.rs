//! The captured tables for `reconcile`. It reads them in the chunks of an incremental snapshot, with the connector's own login.

use std::sync::Arc;

use jiff::Timestamp;
use mainstem_plugin::{
    BadRecord, Captured, Context, Error, Pending, Record, RowFingerprint, SourceOffset, Unchecked,
};

use super::changes::{Changes, Tables};
use super::chunks::{ChunkState, Chunks};
use super::ddl::{TableId, quote};
use super::error::{CaptureError, code};
use super::history::History;
use super::lock_watch::LockWatch;
use super::position::{Point, Position};
use super::provenance::Provenance;
use super::scan::Scan;
use super::server::Server;
use super::session::{Login, Session};
use super::settings::Settings;
use crate::cdc::incremental::{ChunkError, Cursor, Database, TableCopy};
use crate::cdc::limits::{CHUNK_ROWS_FIRST, SCAN_ROWS_MAX};
use crate::cdc::prints::Printing;
use crate::cdc::rules::TABLE_LIST;

struct Reading {
    settings: Settings,
    login: Login,
    server: Server,
    session: Session,
    history: History,
    converters: Tables,
    chunks: ChunkState,
    printing: Printing,
    /// With their topics.
    tables: Vec<(TableId, Arc<str>)>,
    unchecked: Unchecked,
    /// The index of the table that is being read, its rest, and the size of its next chunk.
    current: usize,
    cursor: Option<Cursor>,
    /// The running query of a table with a hidden key.
    whole: Option<(Scan, LockWatch)>,
    rows: usize,
    /// The end of the binlog after the last scan.
    end: Point,
}

pub(super) async fn open(
    context: Context,
    connector: &'static str,
) -> Result<Box<dyn Captured>, Error> {
    let settings = Settings::new(&context.config, connector)?;
    (settings.rules.load_topics(&context.source_offsets)).map_err(Error::fatal)?;
    let login = settings.login(&context.files)?;
    let mut session = Session::open(&login).await?;
    let server = Server::inspect(&mut session, &settings).await?;
    let now = server.describe(&mut session, &settings).await?;
    let (mut tables, mut unchecked) = (Vec::new(), hidden(&mut session, &settings).await?);
    let (mut history, mut converters) = (History::new(now.catalog), Tables::default());
    for id in now
        .captured
        .into_keys()
        .filter(|id| !settings.rules.is_signal_table(&id.to_string()))
    {
        history.follow(&id);
        let topic = converters
            .get(&settings, &history.catalog, &id)?
            .shape
            .topic
            .clone();
        match history
            .catalog
            .tables
            .get(&id)
            .is_some_and(|it| !it.key().is_empty())
            || settings.rules.hidden_keys.contains(&topic)
        {
            true => tables.push((id, topic)),
            false => {
                drop(
                    unchecked.insert(topic.to_string(), "the table has no primary key".to_owned()),
                );
            }
        }
    }
    Ok(Box::new(Reading {
        printing: Printing::new(&context.config, settings.rules.has_tombstones),
        end: server.point(&mut session).await?,
        settings,
        login,
        server,
        session,
        history,
        converters,
        chunks: ChunkState::default(),
        tables,
        unchecked,
        current: 0,
        cursor: None,
        whole: None,
        rows: CHUNK_ROWS_FIRST,
    }))
}

/// What the options may ask for, but the user can't see. The server lists only the tables to which a user has some right.
async fn hidden(session: &mut Session, settings: &Settings) -> Result<Unchecked, Error> {
    const DATABASE_LIST: &str = "database.include.list";
    let (rules, mut hidden) = (&settings.rules, Unchecked::new());
    let tables = session
        .rows("SELECT table_schema, table_name FROM information_schema.tables")
        .await?;
    let names = Vec::from_iter(
        tables
            .iter()
            .map(|[database, name]| format!("{database}.{name}")),
    );
    let databases = session
        .rows::<1>("SELECT schema_name FROM information_schema.schemata")
        .await?
        .into_flattened();
    for (option, names) in [(TABLE_LIST, &names), (DATABASE_LIST, &databases)] {
        for entry in rules.unmatched(option, names) {
            let why = format!(
                "{option} names it, but it doesn't exist, or database.user lacks SELECT on it"
            );
            hidden.insert(entry.to_owned(), why);
        }
    }
    for database in databases
        .iter()
        .filter(|it| !rules.lists_all_tables() && settings.captures_database(it))
    {
        let is_wanted = |[of, name]: &[String; 2]| of == database && rules.captures(of, name);
        if !rules.config.text(TABLE_LIST).is_empty() && !tables.iter().any(is_wanted) {
            continue;
        }
        // Only a user who may read all tables of a database learns that one doesn't exist.
        let probe = format!(
            "SELECT 1 FROM {}.`mainstem: no such table`",
            quote(database)
        );
        match session.execute(&probe).await {
            Err(error) if error.has_code(&code::DENIED) => {
                let why = format!(
                    "database.user may not see all its tables; grant SELECT on the database, or name each table in {TABLE_LIST}"
                );
                hidden.insert(database.clone(), why);
            }
            Err(error) if error.has_code(&code::NO_SUCH_OBJECT) => {}
            probed => probed?,
        }
    }
    Ok(hidden)
}

impl Reading {
    /// Only one query can count equal rows, so it gives way to migrations as a snapshot does.
    async fn next_of_whole(&mut self, id: &TableId) -> Result<Vec<Record>, CaptureError> {
        let now = Timestamp::now().as_microsecond();
        let (history, tables) = (&mut self.history, &mut self.converters);
        let mut changes = Changes::new(&self.settings, &self.server, history, tables, now);
        let (mut scan, watch) = if let Some(running) = self.whole.take() {
            running
        } else {
            changes.forget_copies(id);
            let mut session = Session::open(&self.login).await?;
            session
                .execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
                .await?;
            let watch = LockWatch::start(&mut session, &[id]).await?;
            let query = format!("SELECT {} FROM {}", changes.select_list(id)?, id.quoted());
            (Scan::start(session, &query), watch)
        };
        let chunk = scan.next_chunk().await;
        let chunk = chunk.map_err(|error| watch.check().err().unwrap_or(error))?;
        let at = Provenance {
            unix_micros: now,
            snapshot: Some("true"),
            file: &self.end.file,
            pos: self.end.pos,
            ..Provenance::default()
        };
        changes.read(id, chunk.rows.into_iter().map(|row| (row, at)))?;
        if chunk.session.is_some() {
            changes.forget_copies(id);
            self.current += 1;
        } else {
            self.whole = Some((scan, watch));
        }
        Ok(changes.records)
    }

    async fn next_rows(&mut self) -> Result<Option<Vec<Record>>, Error> {
        let Some((id, topic)) = self.tables.get(self.current) else {
            (self.current, self.end) = (0, self.server.point(&mut self.session).await?);
            return Ok(None);
        };
        if self.settings.rules.hidden_keys.contains(topic) {
            return Ok(Some(self.next_of_whole(&id.clone()).await?));
        }
        let copy = TableCopy {
            table: id.to_string(),
            filter: None,
            cursor: self.cursor.take(),
        };
        let now = Timestamp::now().as_microsecond();
        let mut chunks = Chunks {
            state: &mut self.chunks,
            login: &self.login,
            point: &self.end,
            changes: Changes::new(
                &self.settings,
                &self.server,
                &mut self.history,
                &mut self.converters,
                now,
            ),
        };
        let read = match chunks.read(&copy, self.rows).await {
            Ok(chunk) if chunk.rest.is_some() && chunk.rest == copy.cursor => {
                Err(ChunkError::Stuck)
            }
            read => read,
        };
        let chunk = read.or_else(|interruption| match interruption {
            ChunkError::Lost(error) => Err(error),
            _ => {
                self.unchecked
                    .insert(topic.to_string(), interruption.to_string());
                Ok(Default::default())
            }
        })?;
        (self.current, self.rows) = match chunk.rest {
            Some(_) => (self.current, SCAN_ROWS_MAX.min(2 * chunk.records.len())),
            None => (self.current + 1, CHUNK_ROWS_FIRST),
        };
        self.cursor = chunk.rest;
        Ok(Some(chunk.records))
    }
}

impl Captured for Reading {
    fn topics(&self) -> Vec<(Arc<str>, bool)> {
        let topic = |(id, topic): &(TableId, Arc<str>)| (topic.clone(), self.settings.copies(id));
        self.tables.iter().map(topic).collect()
    }

    fn retain(&mut self, topics: &[String]) {
        let is_kept = |topic: &str| topics.iter().any(|it| it == topic);
        self.tables.retain(|(_, topic)| is_kept(topic));
        self.unchecked.retain(|topic, _| is_kept(topic));
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<Record>>> {
        Box::pin(self.next_rows())
    }

    fn is_sent<'a>(&'a mut self, offsets: &'a [SourceOffset]) -> Pending<'a, bool> {
        Box::pin(async move {
            let stored = offsets
                .iter()
                .find(|it| it.partition.len() == 1 && it.partition.contains_key("server"));
            let position = stored
                .map(|it| Position::from_offset(&it.offset))
                .transpose()?;
            let mut history = History::new(self.server.blank.clone());
            history.load(&self.settings.rules.prefix, offsets)?;
            let is_copied = self.tables.iter().all(|(id, _)| history.follows(id));
            Ok(is_copied
                && position
                    .flatten()
                    .is_some_and(|it| it.point.has_reached(&self.end)))
        })
    }

    fn print(&mut self, record: &Record) -> Result<RowFingerprint, BadRecord> {
        self.printing.print(record)
    }

    fn deletion(&self, last: Record) -> Vec<Record> {
        self.printing.deletion(last)
    }

    fn unchecked(&self) -> Unchecked {
        self.unchecked.clone()
    }
}
