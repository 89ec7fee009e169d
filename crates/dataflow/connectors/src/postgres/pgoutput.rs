//! Decodes the replication stream (version 1 of `pgoutput`, in text mode) and the rows of queries. Values borrow from their message.

use pgwire_replication::Lsn;
use pgwire_replication::protocol::replication::PG_EPOCH_MICROS;

use super::error::{CaptureError, Result};

/// One column of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cell<'a> {
    Null,
    /// A large (TOAST) value that an update didn't change.
    Unchanged,
    /// A column of an old row that isn't part of the replica identity.
    NotSent,
    Text(&'a str),
}

impl<'a> Cell<'a> {
    pub fn text(self) -> Option<&'a str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }
}

pub type Row<'a> = Vec<Cell<'a>>;

/// A table as it was at the time of the changes that follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relation {
    pub oid: u32,
    pub schema: String,
    pub name: String,
    pub has_full_identity: bool,
    pub columns: Vec<RelationColumn>,
}

impl Relation {
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelationColumn {
    pub is_identity: bool,
    pub name: String,
    pub type_oid: u32,
    pub modifier: i32,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Change<'a> {
    Insert(Row<'a>),
    /// `old` is sent if the replica identity is full, has changed, or is a large value.
    Update {
        old: Option<Row<'a>>,
        new: Row<'a>,
    },
    Delete(Row<'a>),
}

#[derive(Debug, PartialEq, Eq)]
pub enum Message<'a> {
    /// The server has read its WAL up to here.
    Keepalive(Lsn),
    Begin {
        commit: Lsn,
        unix_micros: i64,
        xid: u32,
    },
    Commit {
        end: Lsn,
    },
    /// The transaction was replicated from another server.
    Origin {
        lsn: Lsn,
        name: &'a str,
    },
    Relation(Relation),
    /// Names a type. The catalog has more about it.
    Type,
    Change {
        lsn: Lsn,
        oid: u32,
        change: Change<'a>,
    },
    Truncate {
        lsn: Lsn,
        oids: Vec<u32>,
    },
}

/// Decodes the payload of a `CopyData` message.
pub fn decode(payload: &[u8]) -> Result<Message<'_>> {
    Reader(payload)
        .message()
        .ok_or(CaptureError::Malformed("replication message"))
}

/// Decodes the payload of a `DataRow` message.
pub fn data_row(payload: &[u8]) -> Result<Row<'_>> {
    let row = Reader(payload).columns(|reader| match reader.u32()? {
        u32::MAX => Some(Cell::Null),
        length => reader.text(length as usize).map(Cell::Text),
    });
    row.ok_or(CaptureError::Malformed("row"))
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn message(&mut self) -> Option<Message<'a>> {
        let lsn = match (self.byte()?, self.lsn()?) {
            (b'k', lsn) => return Some(Message::Keepalive(lsn)),
            (b'w', lsn) => lsn,
            _ => return None,
        };
        let _wal_end_and_clock = self.bytes::<16>()?;
        Some(match self.byte()? {
            b'B' => Message::Begin {
                commit: self.lsn()?,
                unix_micros: i64::from_be_bytes(self.bytes()?).saturating_add(PG_EPOCH_MICROS),
                xid: self.u32()?,
            },
            b'C' => {
                let _flags_and_commit = self.bytes::<9>()?;
                Message::Commit { end: self.lsn()? }
            }
            b'O' => Message::Origin {
                lsn: self.lsn()?,
                name: self.name()?,
            },
            b'R' => Message::Relation(self.relation()?),
            b'Y' => Message::Type,
            b'T' => {
                let (count, _options) = (self.u32()?, self.byte()?);
                let oids = (0..count).map(|_| self.u32()).collect::<Option<_>>()?;
                Message::Truncate { lsn, oids }
            }
            tag => Message::Change {
                lsn,
                oid: self.u32()?,
                change: self.change(tag)?,
            },
        })
    }

    fn relation(&mut self) -> Option<Relation> {
        Some(Relation {
            oid: self.u32()?,
            schema: self.name()?.to_owned(),
            name: self.name()?.to_owned(),
            has_full_identity: self.byte()? == b'f',
            columns: self.columns(|reader| {
                Some(RelationColumn {
                    is_identity: reader.byte()? & 1 == 1,
                    name: reader.name()?.to_owned(),
                    type_oid: reader.u32()?,
                    modifier: i32::from_be_bytes(reader.bytes()?),
                })
            })?,
        })
    }

    fn change(&mut self, tag: u8) -> Option<Change<'a>> {
        Some(match (tag, self.tuple()?) {
            (b'I', (b'N', new)) => Change::Insert(new),
            (b'D', (b'K' | b'O', old)) => Change::Delete(old),
            (b'U', (b'N', new)) => Change::Update { old: None, new },
            (b'U', (b'K' | b'O', old)) => {
                let (_, mut new) = self.tuple()?;
                // Even if the old row has a large value, the new row only marks it as unchanged.
                for (new, old) in new.iter_mut().zip(&old) {
                    if let (Cell::Unchanged, Cell::Text(_)) = (*new, old) {
                        *new = *old;
                    }
                }
                Change::Update {
                    old: Some(old),
                    new,
                }
            }
            _ => return None,
        })
    }

    /// A row and its kind: `N` is new, `O` is old, and `K` has only the old replica identity.
    fn tuple(&mut self) -> Option<(u8, Row<'a>)> {
        let kind = self.byte()?;
        let row = self.columns(|reader| match reader.byte()? {
            b'n' if kind == b'K' => Some(Cell::NotSent),
            b'n' => Some(Cell::Null),
            b'u' => Some(Cell::Unchanged),
            b't' => {
                let length = reader.u32()?;
                reader.text(length as usize).map(Cell::Text)
            }
            _ => None,
        })?;
        Some((kind, row))
    }

    fn columns<T>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let count = u16::from_be_bytes(self.bytes()?);
        let mut columns = Vec::with_capacity(count.into());
        for _ in 0..count {
            columns.push(read(self)?);
        }
        Some(columns)
    }

    fn name(&mut self) -> Option<&'a str> {
        let name = self.text(self.0.iter().position(|&byte| byte == 0)?)?;
        self.byte().map(|_| name)
    }

    fn text(&mut self, length: usize) -> Option<&'a str> {
        str::from_utf8(self.0.split_off(..length)?).ok()
    }

    fn lsn(&mut self) -> Option<Lsn> {
        self.bytes().map(u64::from_be_bytes).map(Lsn)
    }

    fn u32(&mut self) -> Option<u32> {
        self.bytes().map(u32::from_be_bytes)
    }

    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    fn bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }
}
