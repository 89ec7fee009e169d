//! Where the connector is in the binlog, and how that is stored. `file`, `pos` and `gtids` mean what they mean to Debezium.

use std::sync::Arc;

use serde_json::{Map, Value as Json};

use super::error::{CaptureError, Result};
use super::gtid::GtidSet;

/// A place between two transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Point {
    pub file: Arc<str>,
    pub pos: u64,
    /// `None` if the server has no GTIDs. Otherwise they decide, and the file is only for people.
    pub gtids: Option<GtidSet>,
}

/// A transaction whose first part is in the topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partial {
    pub gtid: Option<String>,
    /// The size of its rows so far, in all tables. Unlike a count of events, it is the same on a replica and under any filter.
    pub bytes: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub point: Point,
    pub partial: Option<Partial>,
    /// The start of the oldest XA transaction that is prepared but undecided. A new stream starts there, to read its rows again.
    pub prepared: Option<Point>,
    /// The server that has the file. An offset of Debezium lacks it.
    pub server: Option<String>,
    /// When the file was created, in seconds. A reset binlog repeats the names of its files.
    pub file_created: Option<u64>,
}

impl Point {
    pub fn has_reached(&self, other: &Self) -> bool {
        match (&self.gtids, &other.gtids) {
            (Some(ours), Some(theirs)) => ours.covers(theirs),
            // `binlog.1000000` follows `binlog.999999`.
            _ => {
                (self.file.len(), &self.file, self.pos)
                    >= (other.file.len(), &other.file, other.pos)
            }
        }
    }

    fn write(&self, prefix: &str, offset: &mut Map<String, Json>) {
        offset.insert(format!("{prefix}file"), (*self.file).into());
        offset.insert(format!("{prefix}pos"), self.pos.into());
        if let Some(gtids) = &self.gtids {
            offset.insert(format!("{prefix}gtids"), gtids.to_string().into());
        }
    }

    fn read(prefix: &str, offset: &Map<String, Json>) -> Result<Self> {
        let get = |name| {
            offset
                .get(&format!("{prefix}{name}"))
                .filter(|value| !value.is_null())
        };
        let bad = CaptureError::BadOffset;
        let gtids =
            get("gtids").map(|text| text.as_str().and_then(GtidSet::parse).ok_or(bad("gtids")));
        Ok(Self {
            file: get("file")
                .and_then(Json::as_str)
                .filter(|file| !file.is_empty())
                .ok_or(bad("file"))?
                .into(),
            pos: get("pos").and_then(Json::as_u64).ok_or(bad("pos"))?,
            gtids: gtids.transpose()?,
        })
    }
}

impl Position {
    /// Where a new stream starts.
    pub fn start(&self) -> &Point {
        self.prepared.as_ref().unwrap_or(&self.point)
    }

    pub fn is_after(&self, point: &Point) -> bool {
        self.point.has_reached(point) && (self.partial.is_some() || !point.has_reached(&self.point))
    }

    /// True if a file is newer than ours although its number isn't higher.
    pub fn shows_reset(&self, file: &str, created: u64) -> bool {
        let split = |file: &str| {
            file.rsplit_once('.')
                .and_then(|(stem, number)| Some((stem.to_owned(), number.parse::<u64>().ok()?)))
        };
        let is_repeated = split(file)
            .zip(split(&self.point.file))
            .is_some_and(|(new, ours)| new.0 == ours.0 && new.1 <= ours.1);
        is_repeated && self.file_created.is_some_and(|ours| created > ours)
    }

    pub fn to_offset(&self) -> Map<String, Json> {
        let mut offset = Map::new();
        self.point.write("", &mut offset);
        if let Some(prepared) = &self.prepared {
            prepared.write("prepared_", &mut offset);
        }
        if let Some(partial) = &self.partial {
            offset.insert("partial_gtid".into(), partial.gtid.clone().into());
            offset.insert("partial_bytes".into(), partial.bytes.into());
        }
        offset.insert("server_identity".into(), self.server.clone().into());
        offset.insert("file_created".into(), self.file_created.into());
        offset.retain(|_, value| !value.is_null());
        offset
    }

    /// `None` for an offset of Debezium in the middle of its snapshot, which can't be continued.
    pub fn from_offset(offset: &Map<String, Json>) -> Result<Option<Self>> {
        let is_set = |name| {
            offset
                .get(name)
                .is_some_and(|value| !value.is_null() && *value != false)
        };
        if is_set("snapshot") && !is_set("snapshot_completed") {
            return Ok(None);
        }
        let text = |name| offset.get(name).and_then(Json::as_str).map(str::to_owned);
        let number = |name| {
            offset
                .get(name)
                .map(|value| value.as_u64().ok_or(CaptureError::BadOffset(name)))
                .transpose()
        };
        Ok(Some(Self {
            point: Point::read("", offset)?,
            partial: number("partial_bytes")?.map(|bytes| Partial {
                gtid: text("partial_gtid"),
                bytes,
            }),
            prepared: is_set("prepared_file")
                .then(|| Point::read("prepared_", offset))
                .transpose()?,
            server: text("server_identity"),
            file_created: number("file_created")?,
        }))
    }
}
