//! The plain path from a record to its rows: any format, deletions, and the events of databases.

use mainstem_client::BorrowedRecord;
use mainstem_rows::schema::Format;
use mainstem_schema::SchemaType;

use super::debezium::{self, Change};
use super::mapping::Mapping;
use super::value::{Scalar, ScalarValue};
use super::{
    DecodeErrorCause, RecordKey, RecordPart, Row, RowDecoder, csv, envelope, field, json, keys,
    stand_in,
};

impl RowDecoder {
    /// The plain path. It handles every record.
    #[inline(never)]
    pub fn push_plainly(&mut self, record: &BorrowedRecord<'_>) -> Result<(), DecodeErrorCause> {
        if self.wants_key(record) {
            let key = self.record_key(record);
            self.watch.note_key(key.as_ref());
        }
        let mut buffers = std::mem::take(&mut self.buffers);
        let pushed = self.push_with(record, &mut buffers);
        self.buffers = buffers;
        pushed.map_err(|cause| {
            let id = RecordPart::value(record).and_then(RecordPart::schema_id);
            match (&cause, id, self.schema.format.schema_type()) {
                (
                    DecodeErrorCause::NotText
                    | DecodeErrorCause::NotJson
                    | DecodeErrorCause::NotObject
                    | DecodeErrorCause::NotChange,
                    Some(id),
                    None,
                ) if id.is_possible() => DecodeErrorCause::HasSchemaId,
                _ => cause,
            }
        })
    }

    fn push_with(
        &mut self,
        record: &BorrowedRecord<'_>,
        [key_json, json]: &mut [Vec<u8>; 2],
    ) -> Result<(), DecodeErrorCause> {
        let (change, mapping) = self.change(record, json)?;
        if self.schema.format.is_debezium()
            && !self.follower.is_known()
            && let Some(key) = RecordPart::key(record)
        {
            let read = self.writers.read(key, key_json);
            let key = read.map_or_else(|_| envelope::open(key.bytes).0, |(json, _)| json);
            self.follower.learn(&self.schema, key, &mapping);
        }
        let (deleted, added) = match change {
            Change::Row(row) => (None, Some(self.row(row, record, &mapping)?)),
            Change::Update { before, after } => self.update((before, after), record, &mapping)?,
            Change::Flattened(after) => self.update((None, after), record, &mapping)?,
            Change::Deleted(before) => {
                let old = self
                    .follower
                    .deleted(&self.schema, (before, record), &mapping);
                (Some(old?), None)
            }
            Change::Tombstone(_) if self.follower.is_done(record) => (None, None),
            Change::Tombstone(key) => {
                let old = keys::row(&self.schema, key, &mapping)?;
                self.watch.note_tombstone();
                (Some(old), None)
            }
        };
        // A deletion has no event time. A broken row must not delete the one that it replaces.
        self.watermark = added
            .as_ref()
            .map_or(Ok(None), |row| self.watermark_of(row, record))?;
        // A broken record must not delete the row of its old key.
        if let (Some(_), Some(values)) = (&deleted, &added) {
            self.compute(values, record)?;
        }
        if let Some(values) = deleted {
            self.delete(&values, record);
        }
        if let Some(values) = added {
            self.add(&values, record)?;
        }
        self.bytes += record.size();
        Ok(())
    }

    pub(super) fn delete(&mut self, key: &[ScalarValue<'_>], record: &BorrowedRecord<'_>) {
        self.watch_row(key, record);
        let committed = self.committed(record);
        self.append(key, committed.as_ref().unwrap_or(record));
        self.deleted.push(true);
        self.computer.iter_mut().for_each(|it| it.append(true));
    }

    /// The event of a deletion, with the time at which the database made it. Otherwise the connector's lag would decide when a version ends.
    fn committed<'a>(&mut self, record: &BorrowedRecord<'a>) -> Option<BorrowedRecord<'a>> {
        let value = RecordPart::value(record);
        let value = value.filter(|_| self.schema.format.is_debezium() && self.has_own_time)?;
        let mut json = Vec::new();
        let event = self.writers.read(value, &mut json);
        let event = event.map_or(value.bytes, |(json, _)| json);
        Some(BorrowedRecord {
            timestamp: debezium::committed_at(envelope::open(event).0)?,
            ..*record
        })
    }

    /// True for a truncate event that the caller should apply instead of pushing it. See [`Self::is_ordered`].
    pub fn empties_table(&mut self, record: &BorrowedRecord<'_>) -> bool {
        self.is_ordered
            && self.schema.format.is_debezium()
            && record.key.is_none_or(envelope::is_null)
            && self.schema.is_table()
            && matches!(
                self.change(record, &mut Vec::new()),
                Err(DecodeErrorCause::Truncate)
            )
    }

    /// `None` if the record doesn't write a row, or is an event of a database.
    pub fn record_key(&mut self, record: &BorrowedRecord<'_>) -> Option<RecordKey> {
        if self.schema.format.is_debezium() {
            return None;
        }
        let (mut json, mut key_json) = (Vec::new(), Vec::new());
        let (Change::Row(value), mapping) = self.change(record, &mut json).ok()? else {
            return None;
        };
        let row = self.row(value, record, &mapping).ok()?;
        match self.tombstone(record, &mut key_json) {
            Ok((Change::Tombstone(key), mapping)) => {
                Some(RecordKey::of(&self.schema, (key, &mapping), &row))
            }
            _ => record.key.is_none().then_some(RecordKey::Other),
        }
    }

    /// The row that an update deletes, if any, and the one that it writes.
    fn update<'a>(
        &mut self,
        (before, after): (Option<&'a [u8]>, &'a [u8]),
        record: &'a BorrowedRecord<'a>,
        mapping: &'a Mapping,
    ) -> Result<(Option<Row<'a>>, Option<Row<'a>>), DecodeErrorCause> {
        let new = self.row(after, record, mapping)?;
        let old = self
            .follower
            .replaced(&self.schema, (before, &new), mapping);
        Ok((old, Some(new)))
    }

    fn change<'a>(
        &mut self,
        record: &'a BorrowedRecord<'a>,
        json: &'a mut Vec<u8>,
    ) -> Result<(Change<'a>, Mapping), DecodeErrorCause> {
        let format = self.schema.format;
        let has_envelopes = self.opens_envelopes || format == Format::Debezium;
        let value = RecordPart::value(record)
            .filter(|value| !(has_envelopes && envelope::is_null(value.bytes)));
        let Some(value) = value else {
            return self.tombstone(record, json);
        };
        // A contract accepts plain JSON for a JSON Schema.
        let may_be_plain = format == Format::Registry(SchemaType::Json);
        let (bytes, mapping) = match format.schema_type().map(|_| self.writers.read(value, json)) {
            Some(Err(DecodeErrorCause::NoSchemaId)) if may_be_plain => {
                (value.bytes, self.by_name.clone())
            }
            Some(read) => read?,
            None => (value.bytes, self.by_name.clone()),
        };
        let (change, inline) = match format.is_debezium() {
            true => debezium::change(bytes)?,
            false if self.opens_envelopes => {
                let (row, inline) = envelope::open(bytes);
                (Change::Row(row), inline.map(Into::into))
            }
            false => (Change::Row(bytes), None),
        };
        match inline {
            Some(schema) => Ok((change, self.inline.mapping(&self.schema, &schema)?)),
            None => Ok((change, mapping)),
        }
    }

    fn tombstone<'a>(
        &mut self,
        record: &'a BorrowedRecord<'a>,
        json: &'a mut Vec<u8>,
    ) -> Result<(Change<'a>, Mapping), DecodeErrorCause> {
        let key = RecordPart::key(record).filter(|_| self.schema.is_table());
        let key = key.ok_or(DecodeErrorCause::NoValue)?;
        let read = self
            .schema
            .format
            .schema_type()
            .map(|_| self.writers.read(key, json));
        let (key, mapping) = match read {
            // A key can have another format than its value.
            None | Some(Err(DecodeErrorCause::NoSchemaId)) => match envelope::open(key.bytes) {
                _ if envelope::is_declared(&self.schema) => (key.bytes, self.by_name.clone()),
                (key, Some(schema)) => (key, self.inline.mapping(&self.schema, schema)?),
                (key, None) => (key, self.by_name.clone()),
            },
            Some(read) => read?,
        };
        Ok((Change::Tombstone(key), mapping))
    }

    fn row<'a>(
        &mut self,
        value: &'a [u8],
        record: &'a BorrowedRecord<'a>,
        mapping: &'a Mapping,
    ) -> Result<Row<'a>, DecodeErrorCause> {
        let mut scalars = self.scalars(value, mapping)?;
        self.doubts.note_schema(mapping, record.timestamp);
        // Before any conversion fails, so that no later column counts as missing.
        for (at, (scalar, origin)) in scalars.iter_mut().zip(mapping.origins()).enumerate() {
            if matches!(scalar, None | Some(Scalar::Null))
                && let Some(other) = stand_in(origin, record)?
            {
                *scalar = Some(other);
            }
            if scalar.is_some() {
                self.doubts.note_seen(at);
            }
        }
        let columns = self.schema.columns.iter().zip(mapping.origins());
        let mut row = Vec::with_capacity(scalars.len());
        for ((column, origin), scalar) in columns.zip(scalars) {
            let scalar = scalar.unwrap_or(Scalar::Null);
            let is_count = field::is_count(column, origin, &scalar);
            let note = |loss| self.doubts.note_loss(row.len(), loss);
            let value = match field::value(&self.schema, column, origin, scalar, note) {
                Err(DecodeErrorCause::Unsent { .. }) if self.unused.contains(&row.len()) => {
                    ScalarValue::Null
                }
                value => value?,
            };
            if let (true, ScalarValue::Timestamp(micros)) = (is_count, &value) {
                self.doubts.note_count(row.len(), *micros);
            }
            row.push(value);
        }
        Ok(row)
    }

    /// The field of each column, if the value has one.
    fn scalars<'a>(
        &mut self,
        value: &'a [u8],
        mapping: &Mapping,
    ) -> Result<Vec<Option<Scalar<'a>>>, DecodeErrorCause> {
        match self.schema.format {
            Format::Json | Format::Debezium | Format::Registry(_) | Format::DebeziumAvro => {
                let fields = json::Fields::parse(value)?;
                let scalars = fields.find(mapping.names())?;
                self.doubts.sample(&fields, mapping);
                Ok(scalars)
            }
            Format::Text => {
                let mut scalars = vec![Some(Scalar::Text(json::text_of(value)?.into()))];
                scalars.resize(self.schema.columns.len(), None);
                Ok(scalars)
            }
            Format::Csv { delimiter } => {
                csv::line(json::text_of(value)?, delimiter, &self.schema.columns)
            }
        }
    }
}
