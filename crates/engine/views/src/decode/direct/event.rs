//! The fast path for envelopes and change events. It compares a schema with a known one instead of parsing it, and reads the rows in place.

use mainstem_client::BorrowedRecord;
use mainstem_schema::scanner::{Expected, Scanner};
use mainstem_schema::{FieldCell, compact};

use super::Reading;
use super::key::Key;
use crate::decode::mapping::Mapping;
use crate::decode::{DecodeErrorCause, RecordPart, RowDecoder, envelope};

enum Image<'a> {
    Json(&'a [u8]),
    Cells(Box<[(&'a str, FieldCell<'a>)]>),
}

/// The row before an event and after it. A new row lacks the first, and a deleted one the second.
struct Event<'a>(Option<Image<'a>>, Option<Image<'a>>);

impl RowDecoder {
    #[inline(never)]
    pub(super) fn push_wrapped(
        &mut self,
        value: &[u8],
        record: &BorrowedRecord<'_>,
    ) -> Option<Result<(), DecodeErrorCause>> {
        let (payload, mapping) = match envelope::is_possible(value) {
            true => self.inline.open_known(value)?,
            false
                if self.schema.format.is_debezium()
                    && value.starts_with(compact::START.as_bytes()) =>
            {
                (value, self.inline.of_compact(value)?)
            }
            false => (value, &self.by_name),
        };
        let event = match self.schema.format.is_debezium() {
            true if self.follower.has_same_key() => Event::of_json(payload)?,
            false if self.opens_envelopes => Event(None, Some(Image::Json(payload))),
            _ => return None,
        };
        self.push_event(event, &mapping.clone(), record)
    }

    #[inline(never)]
    pub(super) fn push_binary_event(
        &mut self,
        value: RecordPart<'_>,
        record: &BorrowedRecord<'_>,
    ) -> Option<Result<(), DecodeErrorCause>> {
        let (writer, payload) = self
            .writers
            .find(value)
            .filter(|_| self.follower.has_same_key())?;
        let (writer, mapping) = writer.clone();
        let (mut before, mut after, mut op) = (None, None, None);
        let take = |name: &str, cell| {
            match (name, cell) {
                ("before", FieldCell::Object(row)) => before = Some(Image::Cells(row)),
                ("after", FieldCell::Object(row)) => after = Some(Image::Cells(row)),
                ("op", FieldCell::Text(text)) => op = Some(text),
                ("schema" | "payload", _) | ("before", FieldCell::Json(_)) => return None,
                _ => {}
            }
            Some(())
        };
        let is_opened = |path: &[&str]| !matches!(path, [_, name] if mapping.needs_json(name));
        writer.cells(&payload, is_opened, take)?;
        self.push_event(Event::new(op?.as_bytes(), before, after)?, &mapping, record)
    }

    /// Leaves an update of the key to the plain path.
    fn push_event(
        &mut self,
        Event(before, after): Event<'_>,
        mapping: &Mapping,
        record: &BorrowedRecord<'_>,
    ) -> Option<Result<(), DecodeErrorCause>> {
        let key = || Key::new(&self.schema, mapping);
        let old = match before {
            Some(Image::Json(row)) => Some(key().json(row)?),
            Some(Image::Cells(row)) => Some(key().members(row)?),
            None => None,
        };
        let reading = Reading {
            direct: &mut self.direct,
            topic: &self.schema,
            mapping,
            doubts: &self.doubts,
            builders: &self.builders,
            record,
            is_wrapped: true,
        };
        let row = match after {
            Some(Image::Json(row)) => reading.json(row)?,
            Some(Image::Cells(row)) => reading.members(row)?,
            None => {
                self.accept_deletion(&old?, record);
                return Some(Ok(()));
            }
        };
        let keeps_key = old.is_none_or(|old| {
            self.schema
                .primary_key
                .iter()
                .all(|at| old[*at] == row[*at])
        });
        keeps_key.then(|| self.accept(row, record))
    }
}

impl<'a> Event<'a> {
    fn new(op: &[u8], before: Option<Image<'a>>, after: Option<Image<'a>>) -> Option<Self> {
        match op {
            b"c" | b"r" => Some(Self(None, Some(after?))),
            b"u" => Some(Self(before, Some(after?))),
            b"d" => Some(Self(Some(before?), None)),
            _ => None,
        }
    }

    fn of_json(event: &'a [u8]) -> Option<Self> {
        const UNUSUAL: Expected = Expected("a usual event");
        let [mut before, mut after, mut op] = [None; 3];
        let read = Scanner::whole(event, |json| {
            json.object(|json, name| {
                let value = json.skip()?.trim_ascii_start();
                let earlier = match &*name {
                    "before" => before.replace(value),
                    "after" => after.replace(value),
                    "op" => op.replace(value),
                    "schema" | "payload" => return Err(UNUSUAL),
                    _ => None,
                };
                earlier.map_or(Ok(()), |_| Err(UNUSUAL))
            })
        });
        let op = read
            .ok()
            .and(op)?
            .strip_prefix(b"\"")?
            .strip_suffix(b"\"")?;
        let [before, after] =
            [before, after].map(|it| it.filter(|it| it.starts_with(b"{")).map(Image::Json));
        Self::new(op, before, after)
    }
}
