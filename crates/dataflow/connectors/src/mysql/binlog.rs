//! Reduces the events of both servers to the few that matter. The library frames them and parses MySQL's; MariaDB's own are parsed here.
//!
//! Invariant: an event that might hold a change is never dropped. It is decoded, or it is an error.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use mysql_async::binlog::events::{Event as Raw, GtidEvent, QueryEvent, StatusVarVal};
use mysql_async::binlog::{BinlogChecksumAlg, EventFlags};
use uuid::Uuid;

use super::error::{CaptureError, Result};
use super::gtid::{Gtid, Origin};
use super::limits::EVENT_BYTES_MAX;

/// The codes of the events. MariaDB's start at 160.
mod code {
    pub const QUERY: u8 = 2;
    pub const ROTATE: u8 = 4;
    pub const FORMAT: u8 = 15;
    pub const COMMIT: u8 = 16;
    pub const LOAD_DATA: u8 = 18;
    pub const TABLE_MAP: u8 = 19;
    pub const INCIDENT: u8 = 26;
    pub const ROWS_QUERY: u8 = 29;
    pub const GTID: u8 = 33;
    pub const ANONYMOUS_GTID: u8 = 34;
    pub const XA_PREPARE: u8 = 38;
    pub const PARTIAL_UPDATE: u8 = 39;
    pub const PAYLOAD: u8 = 40;
    pub const TAGGED_GTID: u8 = 42;
    pub const MARIADB_GTID: u8 = 162;
    pub const COMPRESSED_QUERY: u8 = 165;
    /// Each of these is the code of an insert. Update and delete follow it.
    pub const ROWS_V1: u8 = 23;
    pub const ROWS_V2: u8 = 30;
    pub const COMPRESSED_ROWS_V1: u8 = 166;
    pub const COMPRESSED_ROWS_V2: u8 = 169;
    /// Lists of earlier GTIDs, and checkpoints.
    pub const PREAMBLE: &[u8] = &[35, 161, 163];
    /// Heartbeats, comments, and the variables and files of statements.
    pub const WITHOUT_CHANGES: &[u8] = &[
        3, 5, 9, 11, 13, 14, 17, 27, 28, 36, 37, PAYLOAD, 41, 160, 164,
    ];
}

/// The CRC-32 of any bytes that end with their own.
const CRC_RESIDUE: u32 = 0x2144_df1c;

/// Where and when the server logged an event.
#[derive(Clone, Copy, Debug, Default)]
pub struct Place {
    pub pos: u64,
    pub end: u64,
    pub server_id: u32,
    pub unix_seconds: u32,
}

#[derive(Clone, Debug)]
pub enum Event {
    /// The following events are from this file.
    File {
        name: Arc<str>,
        pos: u64,
    },
    /// An event between transactions. A snapshot may be at its end.
    Preamble,
    Begin(Begin),
    Statement(Statement),
    Rows(Rows),
    Commit,
    /// The end of the first phase of an XA transaction.
    Prepare,
    /// The server failed to log some changes.
    Incident,
}

#[derive(Clone, Debug, Default)]
pub struct Begin {
    pub gtid: Option<Gtid>,
    pub commit_micros: Option<i64>,
    /// True if the first statement ends the transaction, unless it is `BEGIN`.
    pub is_single: bool,
    pub is_xa: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Statement {
    pub database: String,
    /// In the character set of the client.
    pub text: Vec<u8>,
    pub client_collation: u16,
    pub server_collation: u16,
    pub sql_mode: u64,
    pub time_zone: Option<String>,
    pub has_explicit_timestamps: Option<bool>,
    pub thread: u32,
    /// `transactions` sets this. Of the schema changes, only `CREATE TABLE ... SELECT` is in one.
    pub is_in_transaction: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Insert,
    Update,
    Delete,
}

#[derive(Clone, Debug)]
pub struct Rows {
    pub table: Arc<TableMap>,
    pub operation: Operation,
    /// False if the images lack columns or parts of JSON documents.
    pub is_whole: bool,
    pub images: Vec<u8>,
    pub query: Option<Arc<str>>,
}

#[derive(Debug, Default)]
pub struct TableMap {
    pub database: String,
    pub name: String,
    /// The number of columns, their types and their sizes.
    pub layout: Vec<u8>,
}

#[derive(Default)]
pub struct Decoder {
    /// The tables of the current transaction.
    tables: BTreeMap<[u8; 6], Arc<TableMap>>,
    query: Option<Arc<str>>,
    next_file: Option<Event>,
    /// The events inside a compressed transaction have no position, so they get that of the whole.
    pub place: Place,
    /// MariaDB can log an `ALTER TABLE` also when it starts and when it fails.
    is_void: bool,
}

impl Decoder {
    pub fn decode(&mut self, raw: &Raw) -> Result<Option<Event>> {
        let header = raw.header();
        let kind = header.event_type_raw();
        // The server changes the format event as it sends it.
        if let Some(stored) = raw
            .checksum()
            .filter(|_| raw.footer().get_checksum_enabled() && kind != code::FORMAT)
            && u32::from_le_bytes(stored)
                != raw.calc_checksum(BinlogChecksumAlg::BINLOG_CHECKSUM_ALG_CRC32)
        {
            return Err(CaptureError::Garbled("an event has a wrong checksum"));
        }
        if header.log_pos() != 0 && raw.footer().get_checksum_enabled() {
            self.place.end = header.log_pos().into();
            self.place.pos = header.log_pos().wrapping_sub(header.event_size()).into();
        }
        (self.place.server_id, self.place.unix_seconds) = (header.server_id(), header.timestamp());
        let event = match kind {
            code::ROTATE | code::TABLE_MAP | code::ROWS_QUERY => {
                return self.note(kind, raw).map(|()| None).ok_or(MALFORMED);
            }
            // It starts each file, and has the time of its creation.
            code::FORMAT => return Ok(self.next_file.take()),
            code::GTID | code::ANONYMOUS_GTID | code::TAGGED_GTID | code::MARIADB_GTID => {
                self.begin(kind, raw).map(Event::Begin)
            }
            code::QUERY | code::COMPRESSED_QUERY if self.is_void => Some(Event::Commit),
            code::QUERY | code::COMPRESSED_QUERY | code::LOAD_DATA => {
                statement(kind, raw).map(Event::Statement)
            }
            code::COMMIT => Some(Event::Commit),
            code::XA_PREPARE => raw.data().first().map(|is_one_phase| match is_one_phase {
                0 => Event::Prepare,
                _ => Event::Commit,
            }),
            code::INCIDENT => Some(Event::Incident),
            _ if code::PREAMBLE.contains(&kind) => {
                return Ok((header.log_pos() != 0).then_some(Event::Preamble));
            }
            _ if code::WITHOUT_CHANGES.contains(&kind) => return Ok(None),
            _ if rows_kind(kind).is_some() => self.rows(kind, raw.data()).map(Event::Rows),
            _ if header.flags().contains(EventFlags::LOG_EVENT_IGNORABLE_F) => return Ok(None),
            _ => return Err(CaptureError::UnknownEvent(kind)),
        };
        event.map(Some).ok_or(MALFORMED)
    }

    /// Stores an event that describes later ones.
    fn note(&mut self, kind: u8, raw: &Raw) -> Option<()> {
        let mut data = raw.data();
        match kind {
            code::ROTATE => {
                let pos = u64::from_le_bytes(take(&mut data)?);
                // The first one precedes the format event, so the library can't tell that it has a checksum.
                if raw.calc_checksum(BinlogChecksumAlg::BINLOG_CHECKSUM_ALG_CRC32) == CRC_RESIDUE {
                    data = data.split_last_chunk::<4>()?.0;
                }
                self.next_file = Some(Event::File {
                    name: str::from_utf8(data).ok()?.into(),
                    pos,
                });
            }
            code::ROWS_QUERY => self.query = Some(String::from_utf8_lossy(data.get(1..)?).into()),
            _ => {
                let (id, _flags) = (take(&mut data)?, take::<2>(&mut data)?);
                let (database, name) = (name(&mut data)?, name(&mut data)?);
                self.tables.insert(
                    id,
                    Arc::new(TableMap {
                        database,
                        name,
                        layout: data.to_vec(),
                    }),
                );
            }
        }
        Some(())
    }

    fn begin(&mut self, kind: u8, raw: &Raw) -> Option<Begin> {
        const STANDALONE: u8 = 1;
        const HAS_COMMIT_ID: u8 = 2;
        const HAS_XID: u8 = 64 | 128;
        const ALTER_STARTS_OR_FAILS: u8 = 2 | 8;
        self.tables.clear();
        (self.query, self.is_void) = (None, false);
        if kind != code::MARIADB_GTID {
            let event = raw.read_event::<GtidEvent>().ok()?;
            let origin = Origin {
                server: Uuid::from_bytes(event.sid()),
                tag: event
                    .tag()
                    .map(|tag| tag.as_str().to_owned())
                    .unwrap_or_default(),
            };
            return Some(Begin {
                gtid: (kind != code::ANONYMOUS_GTID).then(|| Gtid::Mysql {
                    origin,
                    number: event.gno(),
                }),
                commit_micros: i64::try_from(event.original_commit_timestamp())
                    .ok()
                    .filter(|time| *time > 0),
                is_single: true,
                is_xa: false,
            });
        }
        let mut data = raw.data();
        let number = u64::from_le_bytes(take(&mut data)?);
        let domain = u32::from_le_bytes(take(&mut data)?);
        let [flags] = take(&mut data)?;
        let more_flags = data.get(if flags & HAS_COMMIT_ID == 0 { 0 } else { 8 });
        self.is_void = flags & HAS_XID == 0
            && more_flags.is_some_and(|more| more & ALTER_STARTS_OR_FAILS != 0);
        Some(Begin {
            gtid: Some(Gtid::Mariadb {
                domain,
                server: self.place.server_id,
                number,
            }),
            commit_micros: None,
            is_single: flags & STANDALONE != 0,
            is_xa: flags & HAS_XID != 0,
        })
    }

    fn rows(&self, kind: u8, mut data: &[u8]) -> Option<Rows> {
        let (family, operation) = rows_kind(kind)?;
        let (id, _flags) = (take::<6>(&mut data)?, take::<2>(&mut data)?);
        if matches!(family, code::ROWS_V2 | code::COMPRESSED_ROWS_V2) {
            let extra = u16::from_le_bytes(*data.first_chunk()?);
            data = data.get(extra.into()..)?;
        }
        let columns = match take(&mut data)? {
            [252] => usize::from(u16::from_le_bytes(take(&mut data)?)),
            [count] => usize::from(count),
        };
        let mut is_whole = kind != code::PARTIAL_UPDATE;
        for _ in 0..=u8::from(operation == Operation::Update) {
            let present = data.split_off(..columns.div_ceil(8))?;
            is_whole &= (0..columns).all(|column| present[column / 8] & (1 << (column % 8)) != 0);
        }
        let images = match family >= code::COMPRESSED_ROWS_V1 {
            true => inflate(data)?,
            false => data.to_vec(),
        };
        // An event without rows and without a table only ends a statement.
        let table = self
            .tables
            .get(&id)
            .cloned()
            .or_else(|| images.is_empty().then(Arc::default))?;
        Some(Rows {
            table,
            operation,
            is_whole,
            images,
            query: self.query.clone(),
        })
    }
}

const MALFORMED: CaptureError = CaptureError::Garbled("an event is malformed");

fn rows_kind(kind: u8) -> Option<(u8, Operation)> {
    if kind == code::PARTIAL_UPDATE {
        return Some((code::ROWS_V2, Operation::Update));
    }
    let operations = [Operation::Insert, Operation::Update, Operation::Delete];
    [
        code::ROWS_V1,
        code::ROWS_V2,
        code::COMPRESSED_ROWS_V1,
        code::COMPRESSED_ROWS_V2,
    ]
    .into_iter()
    .find_map(|family| {
        Some((
            family,
            *operations.get(usize::from(kind.checked_sub(family)?))?,
        ))
    })
}

fn statement(kind: u8, raw: &Raw) -> Option<Statement> {
    const EXPLICIT_TIMESTAMPS: u32 = 1 << 24;
    if kind == code::LOAD_DATA {
        let start = memchr::memmem::find(raw.data(), b"LOAD ")?;
        return Some(Statement {
            text: raw.data()[start..].to_vec(),
            ..Statement::default()
        });
    }
    let event = raw.read_event::<QueryEvent>().ok()?;
    let mut statement = Statement {
        database: event.schema().into_owned(),
        text: match kind {
            code::COMPRESSED_QUERY => inflate(event.query_raw())?,
            _ => event.query_raw().to_vec(),
        },
        thread: event.thread_id(),
        ..Statement::default()
    };
    let is_recent_mariadb =
        raw.fde().server_version().contains("MariaDB") && raw.fde().split_version() >= (10, 10, 0);
    for variable in event.status_vars().iter() {
        match variable.get_value() {
            Ok(StatusVarVal::SqlMode(mode)) => statement.sql_mode = mode.0,
            Ok(StatusVarVal::Charset {
                charset_client,
                collation_server,
                ..
            }) => {
                (statement.client_collation, statement.server_collation) =
                    (charset_client, collation_server);
            }
            Ok(StatusVarVal::TimeZone(name)) => {
                statement.time_zone = Some(name.as_str().into_owned());
            }
            Ok(StatusVarVal::ExplicitDefaultsForTimestamp(is_set)) => {
                statement.has_explicit_timestamps = Some(is_set);
            }
            Ok(StatusVarVal::Flags2(flags)) if is_recent_mariadb => {
                statement.has_explicit_timestamps = Some(flags.0 & EXPLICIT_TIMESTAMPS != 0);
            }
            _ => {}
        }
    }
    Some(statement)
}

/// MariaDB's form: a byte with the width of the size, the size in big-endian order, and a zlib stream. In a column, bit 3 of the first byte marks a
/// stream without its header.
pub fn inflate(mut data: &[u8]) -> Option<Vec<u8>> {
    let [head] = take(&mut data)?;
    let digits = data.split_off(..usize::from(head & 7))?;
    let size = digits
        .iter()
        .fold(0, |size, digit| (size << 8) | u64::from(*digit));
    let mut plain = Vec::new();
    let state = flate2::Decompress::new(head & 8 == 0);
    let mut reader = flate2::bufread::ZlibDecoder::new_with_decompress(data, state)
        .take(size.min(EVENT_BYTES_MAX as u64));
    (reader.read_to_end(&mut plain).ok()? as u64 == size).then_some(plain)
}

fn take<const N: usize>(data: &mut &[u8]) -> Option<[u8; N]> {
    data.split_off(..N)?.try_into().ok()
}

/// A length, the name and a zero.
fn name(data: &mut &[u8]) -> Option<String> {
    let [length] = take(data)?;
    let (_, name) = data.split_off(..=usize::from(length))?.split_last()?;
    String::from_utf8(name.to_vec()).ok()
}
