//! The fast path for envelopes and change events. It compares a schema with a known one instead of parsing it, and reads the row in place.

use mainstem_client::Record;
use mainstem_schema::scanner::{Expected, Scanner};

use super::Reading;
use crate::decode::{Cause, Decoder, envelope};

/// The rows of an event that writes one.
struct Write<'a> {
    /// Only for an update.
    before: Option<&'a [u8]>,
    after: &'a [u8],
}

impl Decoder {
    /// `None` if the record needs the plain path, as deletions and changed keys do.
    #[inline(never)]
    pub(super) fn push_wrapped(
        &mut self,
        value: &[u8],
        record: &Record,
    ) -> Option<Result<(), Cause>> {
        let (payload, mapping) = match envelope::is_possible(value) {
            true => self.inline.open_known(value)?,
            false => (value, &self.by_name),
        };
        let Write { before, after } = match self.schema.format.is_debezium() {
            true if self.follower.has_same_key() => write(payload)?,
            false if self.opens_envelopes => Write {
                before: None,
                after: payload,
            },
            _ => return None,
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
        let row = reading.json(after)?;
        let replaced = self
            .follower
            .replaced(&self.schema, (before, &row), mapping);
        replaced.is_none().then(|| self.accept(row, record))
    }
}

fn write(event: &[u8]) -> Option<Write<'_>> {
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
    let before = match read.ok().and(op)? {
        br#""c""# | br#""r""# => None,
        br#""u""# => before.filter(|it| it.starts_with(b"{")),
        _ => return None,
    };
    Some(Write {
        before,
        after: after?,
    })
}
