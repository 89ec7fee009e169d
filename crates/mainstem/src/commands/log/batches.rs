//! Shows the batches of a `.log` or `.checkpoint` file, and their records.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use mainstem_broker::disk::PAGE_BYTES;
use mainstem_broker::redacted;
use mainstem_client::when::rfc3339;
use mainstem_protocol::DecodeError;
use mainstem_protocol::batch::{
    BatchHeader, HEADER_BYTES, RecordRef, TimestampType, control_kind, records,
};
use mainstem_protocol::messages::{
    GroupKey, GroupValue, MetadataRecord, TransactionKey, TransactionValue,
};
use mainstem_terminal::lossless::JsonBytes;
use serde_json::{Value, json};

use super::Sink;
use crate::cli::RecordKind;

/// The maximum decompressed size of a batch.
const UNPACK_BYTES_MAX: usize = 256 << 20;

/// Shows every batch. With a kind of records, also shows the records.
pub(super) fn dump(sink: &mut Sink, path: &Path, deep: Option<RecordKind>) -> io::Result<()> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut file = BufReader::new(file);
    let mut position = 0;
    let mut next_offset = i64::MIN;
    while position < length {
        let left = length - position;
        if is_padding(file.get_ref(), position, length)? {
            break;
        }
        let head = take(&mut file, HEADER_BYTES, left)?;
        let header = match BatchHeader::parse(&head) {
            Ok(header) => header,
            Err(error) => return unreadable(sink, position, left, &error.to_string()),
        };
        let size = header.size_in_bytes();
        if u64::try_from(size).unwrap_or(u64::MAX) > left {
            let what =
                format!("the batch should have {size} bytes, but the file ends after {left}");
            return unreadable(sink, position, left, &what);
        }
        // The header is complete, so the size in it is at least that of the header.
        let rest = take(&mut file, size.saturating_sub(head.len()), left)?;
        let batch = Bytes::from([head, rest].concat());
        show(sink, position, &header)?;
        if header.base_offset < next_offset {
            let what = format!(
                "offset {} is repeated; expected {next_offset}",
                header.base_offset
            );
            sink.damage(position, &what)?;
        }
        next_offset = header.next_offset();
        if let Err(error) = header.check_crc(&batch) {
            sink.damage(position, &error.to_string())?;
        } else if let Some(kind) = deep {
            show_records(sink, position, (&header, &batch), kind)?;
        }
        position += u64::try_from(batch.len()).unwrap_or(u64::MAX);
    }
    Ok(())
}

/// A busy log fills its last page with zeros.
fn is_padding(file: &File, position: u64, length: u64) -> io::Result<bool> {
    if length != position.next_multiple_of(PAGE_BYTES as u64) {
        return Ok(false);
    }
    let mut rest = vec![0; (length - position) as usize];
    file.read_at(&mut rest, position)?;
    Ok(rest.iter().all(|byte| *byte == 0))
}

/// Reads `wanted` bytes, or all that are left.
fn take(file: &mut impl Read, wanted: usize, left: u64) -> io::Result<Vec<u8>> {
    let wanted = u64::try_from(wanted).unwrap_or(u64::MAX).min(left);
    let mut bytes = Vec::new();
    file.take(wanted).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn unreadable(sink: &mut Sink, position: u64, left: u64, what: &str) -> io::Result<()> {
    let what = format!("{what}; the remaining {left} bytes can't be read");
    sink.damage(position, &what)
}

fn show(sink: &mut Sink, position: u64, header: &BatchHeader) -> io::Result<()> {
    let codec = match header.attributes.codec() {
        Ok(codec) => codec.name().to_owned(),
        Err(error) => error.to_string(),
    };
    let of_producer = |value: i64| match header.has_producer() {
        true => json!(value),
        false => Value::Null,
    };
    let marked = |is_so: bool| if is_so { json!(true) } else { Value::Null };
    let attributes = header.attributes;
    let appended = attributes.timestamp_type() == TimestampType::LogAppendTime;
    sink.put(
        "batch",
        &[
            ("position", json!(position)),
            ("first", json!(header.base_offset)),
            ("last", json!(header.last_offset())),
            ("records", json!(header.record_count)),
            ("bytes", json!(header.size_in_bytes())),
            ("codec", json!(codec)),
            ("epoch", json!(header.leader_epoch)),
            ("time", json!(rfc3339(header.max_timestamp))),
            ("append_time", marked(appended)),
            ("producer", of_producer(header.producer_id)),
            ("producer_epoch", of_producer(header.producer_epoch.into())),
            ("sequence", of_producer(header.base_sequence.into())),
            ("transactional", marked(attributes.is_transactional())),
            ("control", marked(attributes.is_control())),
        ],
    )
}

fn show_records(
    sink: &mut Sink,
    position: u64,
    (header, batch): (&BatchHeader, &Bytes),
    kind: RecordKind,
) -> io::Result<()> {
    let unpacked = match records(header, batch, UNPACK_BYTES_MAX) {
        Ok(unpacked) => unpacked,
        Err(error) => return sink.damage(position, &error.to_string()),
    };
    for record in unpacked.iter() {
        let record = match record {
            Ok(record) => record,
            Err(error) => return sink.damage(position, &error.to_string()),
        };
        let mut fields = vec![
            ("offset", json!(record.offset)),
            ("time", json!(rfc3339(record.timestamp))),
        ];
        let mut broken = None;
        if header.attributes.is_control() {
            let kind = control_kind(&record).map(|kind| format!("{kind:?}"));
            fields.push(("control", json!(kind)));
        } else {
            match decoded(&record, kind) {
                Ok(Some(mut known)) => fields.append(&mut known),
                Ok(None) => fields.append(&mut plain(&record)),
                Err(error) => {
                    fields.append(&mut plain(&record));
                    broken = Some(format!("offset {}: {error}", record.offset));
                }
            }
        }
        sink.put("record", &fields)?;
        if let Some(what) = broken {
            sink.damage(position, &what)?;
        }
    }
    Ok(())
}

type Fields = Vec<(&'static str, Value)>;

/// Key, value and headers as text, with replacement characters for invalid UTF-8. Such a part also gets a field with its exact bytes.
fn plain(record: &RecordRef<'_>) -> Fields {
    let parts = |key: Option<&[u8]>, value: Option<&[u8]>| {
        let text = |bytes: Option<&[u8]>| json!(bytes.map(String::from_utf8_lossy));
        let mut fields = vec![("key", text(key)), ("value", text(value))];
        for (name, bytes) in [("key_bytes", key), ("value_bytes", value)] {
            let binary = bytes.filter(|it| str::from_utf8(it).is_err());
            fields.extend(binary.map(|it| (name, json!(JsonBytes::of(it)))));
        }
        fields
    };
    let headers = record.headers.iter();
    let headers = Vec::from_iter(headers.map(|it| Value::from_iter(parts(Some(it.key), it.value))));
    let mut fields = parts(record.key, record.value);
    if !headers.is_empty() {
        fields.push(("headers", Value::Array(headers)));
    }
    fields
}

/// The fields of a record in one of the cluster's own logs. `None` for records of ordinary topics.
fn decoded(record: &RecordRef<'_>, kind: RecordKind) -> Result<Option<Fields>, DecodeError> {
    let bytes = |part: Option<&[u8]>| Bytes::copy_from_slice(part.unwrap_or_default());
    let key = bytes(record.key);
    let value = record.value.map(|value| bytes(Some(value)));
    let (key, value) = match kind {
        RecordKind::Records => return Ok(None),
        RecordKind::ClusterMetadata => {
            let value = MetadataRecord::decode_value(value.unwrap_or_default())?;
            (None, Some(format!("{:?}", redacted(value))))
        }
        RecordKind::ConsumerOffsets => {
            let key = GroupKey::decode_key(key)?;
            let value = value.map(|value| GroupValue::decode_value(key.kind(), value));
            let value = value.transpose()?.map(|value| format!("{value:?}"));
            (Some(format!("{key:?}")), value)
        }
        RecordKind::TransactionState => {
            let key = TransactionKey::decode_key(key)?;
            let value = value.map(|value| TransactionValue::decode_value(key.kind(), value));
            let value = value.transpose()?.map(|value| format!("{value:?}"));
            (Some(format!("{key:?}")), value)
        }
    };
    Ok(Some(vec![("key", json!(key)), ("value", json!(value))]))
}
