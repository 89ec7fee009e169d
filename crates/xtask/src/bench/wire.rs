//! The few frames that the lean generator needs, in old and simple versions that both systems support.
//!
//! A batch is built once and sent repeatedly without work per record, so the load measures the node.

use std::io::Write;

use anyhow::{Result, bail};
use lz4_flex::frame::{BlockSize, FrameEncoder, FrameInfo};

/// API key and version of Produce: the oldest version that allows zstd.
const PRODUCE: (i16, i16) = (0, 7);
/// API key and version of Fetch: the oldest version that Apache Kafka 4 supports.
const FETCH: (i16, i16) = (1, 4);
const METADATA: (i16, i16) = (3, 4);
const DESCRIBE_QUORUM: (i16, i16) = (55, 0);
const OFFSET_FETCH: (i16, i16) = (9, 1);
const FIND_COORDINATOR: (i16, i16) = (10, 1);
const API_VERSIONS: (i16, i16) = (18, 0);
/// The error codes of a coordinator that isn't ready.
pub(super) const COORDINATOR_NOT_READY: [i16; 3] = [14, 15, 16];
/// Bytes of a batch header.
const BATCH_HEADER: usize = 61;
/// Where its attributes are. The checksum covers everything from there on.
const CHECKED_FROM: usize = 21;

pub fn string(frame: &mut Vec<u8>, text: &str) {
    let length = i16::try_from(text.len()).expect("names are short");
    frame.extend(length.to_be_bytes());
    frame.extend(text.as_bytes());
}

/// Builds a request. Flexible versions need the tagged fields of the header at the start of `body`.
pub fn frame(api: (i16, i16), body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    frame_from("bench", api, body)
}

/// Builds a request of the client with this id.
fn frame_from(client: &str, api: (i16, i16), body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut frame = vec![0; 4];
    frame.extend(api.0.to_be_bytes());
    frame.extend(api.1.to_be_bytes());
    frame.extend(0i32.to_be_bytes());
    string(&mut frame, client);
    body(&mut frame);
    let length = i32::try_from(frame.len() - 4).expect("frames are short");
    frame[..4].copy_from_slice(&length.to_be_bytes());
    frame
}

fn varint(bytes: &mut Vec<u8>, value: i64) {
    let mut left = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while left >= 0x80 {
        bytes.push((left & 0x7f) as u8 | 0x80);
        left >>= 7;
    }
    bytes.push(left as u8);
}

/// A batch of `records` records with values of `value_bytes`, without a producer id.
pub fn batch(records: usize, value_bytes: usize, now_ms: i64) -> Vec<u8> {
    let records = (0..records).map(|index| {
        // Vary the bytes, so that compression has little effect.
        let value = (0..value_bytes).map(|at| (at * 31 + index * 7) as u8);
        (None, value.collect())
    });
    batch_of(records, now_ms)
}

/// How a batch is compressed, with the numbers of the protocol.
#[derive(Clone, Copy, Debug)]
pub enum Codec {
    Lz4 = 3,
    Zstd = 4,
}

/// A compressed batch of JSON orders, with the default level of the Java producer.
pub fn compressed_batch(records: usize, codec: Codec, now_ms: i64) -> Result<Vec<u8>> {
    let order = |at: usize| {
        let (id, customer, cents) = (
            at * 7_919_003 % 1_000_000_007,
            at * 7919 % 100_000,
            at * 613 % 100_000,
        );
        let json = format!(
            r#"{{"id":{id},"customer":{customer},"city":"city {}","status":"status {}","cents":{cents},"placed":{}}}"#,
            at * 31 % 100,
            at % 5,
            now_ms.unsigned_abs() + at as u64
        );
        (None, json.into_bytes())
    };
    let plain = batch_of((0..records).map(order), now_ms);
    let (header, body) = plain.split_at(BATCH_HEADER);
    let body = match codec {
        Codec::Lz4 => {
            let info = FrameInfo::new().block_size(BlockSize::Max64KB);
            let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
            encoder.write_all(body)?;
            encoder.finish()?
        }
        Codec::Zstd => zstd::encode_all(body, 3)?,
    };
    Ok(sealed(
        &[
            &(codec as i16).to_be_bytes(),
            &header[CHECKED_FROM + 2..],
            &body,
        ]
        .concat(),
    ))
}

/// A batch of records, each with an optional key and a value.
pub fn batch_of(
    records: impl IntoIterator<Item = (Option<Vec<u8>>, Vec<u8>)>,
    now_ms: i64,
) -> Vec<u8> {
    let mut body = Vec::new();
    let mut count = 0i32;
    for (key, value) in records {
        let mut record = vec![0];
        varint(&mut record, 0);
        varint(&mut record, i64::from(count));
        match key {
            None => varint(&mut record, -1),
            Some(key) => {
                varint(&mut record, i64::try_from(key.len()).expect("small"));
                record.extend(key);
            }
        }
        varint(&mut record, i64::try_from(value.len()).expect("small"));
        record.extend(value);
        record.push(0);
        varint(&mut body, i64::try_from(record.len()).expect("small"));
        body.extend(record);
        count += 1;
    }
    let mut checked = Vec::new();
    checked.extend(0i16.to_be_bytes());
    checked.extend((count - 1).to_be_bytes());
    checked.extend(now_ms.to_be_bytes());
    checked.extend(now_ms.to_be_bytes());
    checked.extend((-1i64).to_be_bytes());
    checked.extend((-1i16).to_be_bytes());
    checked.extend((-1i32).to_be_bytes());
    checked.extend(count.to_be_bytes());
    checked.extend(body);
    sealed(&checked)
}

/// Puts the offset, the length and the checksum before the rest of a batch.
fn sealed(checked: &[u8]) -> Vec<u8> {
    let mut batch = Vec::new();
    batch.extend(0i64.to_be_bytes());
    let length = i32::try_from(checked.len() + 9).expect("batches are short");
    batch.extend(length.to_be_bytes());
    batch.extend((-1i32).to_be_bytes());
    batch.push(2);
    batch.extend(crc32c::crc32c(checked).to_be_bytes());
    batch.extend(checked);
    batch
}

/// A Produce request with acks=all that appends the batch to each partition.
pub fn produce(topic: &str, partitions: &[i32], batch: &[u8]) -> Vec<u8> {
    produce_as("bench", topic, partitions, batch)
}

/// The same from the client with this id.
pub fn produce_as(client: &str, topic: &str, partitions: &[i32], batch: &[u8]) -> Vec<u8> {
    frame_from(client, PRODUCE, |frame| {
        frame.extend((-1i16).to_be_bytes()); // no transactional id
        frame.extend((-1i16).to_be_bytes());
        frame.extend(30_000i32.to_be_bytes());
        frame.extend(1i32.to_be_bytes());
        string(frame, topic);
        let count = i32::try_from(partitions.len()).expect("few partitions");
        frame.extend(count.to_be_bytes());
        for partition in partitions {
            frame.extend(partition.to_be_bytes());
            let length = i32::try_from(batch.len()).expect("batches are short");
            frame.extend(length.to_be_bytes());
            frame.extend(batch);
        }
    })
}

/// Reads fields from the start of a frame.
pub(super) struct Cursor<'a>(pub(super) &'a [u8]);

impl Cursor<'_> {
    pub(super) fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let Some((taken, rest)) = self.0.split_first_chunk::<N>() else {
            bail!("the response is too short");
        };
        self.0 = rest;
        Ok(*taken)
    }

    pub(super) fn int(&mut self) -> Result<i32> {
        Ok(i32::from_be_bytes(self.take()?))
    }

    pub(super) fn skip(&mut self, count: usize) -> Result<()> {
        match self.0.get(count..) {
            Some(rest) => self.0 = rest,
            None => bail!("the response is too short"),
        }
        Ok(())
    }

    pub(super) fn short(&mut self) -> Result<i16> {
        Ok(i16::from_be_bytes(self.take()?))
    }

    /// A length or count of a flexible version.
    pub(super) fn uvarint(&mut self) -> Result<usize> {
        let mut value = 0;
        for shift in (0..32).step_by(7) {
            let [byte] = self.take()?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        bail!("a length has more than five bytes")
    }

    pub(super) fn skip_tags(&mut self) -> Result<()> {
        for _ in 0..self.uvarint()? {
            self.uvarint()?;
            let size = self.uvarint()?;
            self.skip(size)?;
        }
        Ok(())
    }

    pub(super) fn skip_string(&mut self) -> Result<()> {
        let length = i16::from_be_bytes(self.take()?);
        // Null has the length -1.
        self.skip(usize::try_from(length.max(0))?)
    }
}

/// Fails if a Produce response has an error for any partition.
pub fn check_produced(response: &[u8]) -> Result<()> {
    let mut cursor = Cursor(response);
    cursor.skip(4 + 4)?;
    cursor.skip_string()?;
    for _ in 0..cursor.int()? {
        let partition = cursor.int()?;
        match i16::from_be_bytes(cursor.take()?) {
            0 => cursor.skip(8 + 8 + 8)?,
            code => bail!("partition {partition} returned error {code} to a Produce"),
        }
    }
    Ok(())
}

pub fn api_versions() -> Vec<u8> {
    frame(API_VERSIONS, |_| {})
}

/// Asks for the metadata of a topic, without creating it.
pub fn metadata(topic: &str) -> Vec<u8> {
    frame(METADATA, |frame| {
        frame.extend(1i32.to_be_bytes());
        string(frame, topic);
        frame.push(0);
    })
}

/// What Metadata says about a partition.
#[derive(Debug, Clone, Copy)]
pub struct Placement {
    pub partition: i32,
    /// -1 if there is none.
    pub leader: i32,
    pub in_sync: usize,
}

/// Reads the number of unfenced brokers and the partitions of one topic. An unknown topic has none.
pub fn placements(response: &[u8]) -> Result<(usize, Vec<Placement>)> {
    let mut cursor = Cursor(response);
    cursor.skip(4 + 4)?;
    let brokers = usize::try_from(cursor.int()?)?;
    for _ in 0..brokers {
        cursor.skip(4)?;
        cursor.skip_string()?; // host
        cursor.skip(4)?;
        cursor.skip_string()?; // rack
    }
    cursor.skip_string()?; // cluster id
    cursor.skip(4 + 4 + 2)?;
    cursor.skip_string()?; // topic
    cursor.skip(1)?;
    let mut all = Vec::new();
    for _ in 0..cursor.int()? {
        cursor.skip(2)?;
        let (partition, leader) = (cursor.int()?, cursor.int()?);
        let replicas = usize::try_from(cursor.int()?)?;
        cursor.skip(4 * replicas)?;
        let in_sync = usize::try_from(cursor.int()?)?;
        cursor.skip(4 * in_sync)?;
        all.push(Placement {
            partition,
            leader,
            in_sync,
        });
    }
    Ok((brokers, all))
}

/// Asks for the state of the metadata quorum.
pub fn describe_quorum() -> Vec<u8> {
    const TOPIC: &[u8] = b"__cluster_metadata";
    frame(DESCRIBE_QUORUM, |frame| {
        // The header's tags, one topic, its name, and one partition. Lengths and counts are stored plus one.
        frame.extend([0, 2, TOPIC.len() as u8 + 1]);
        frame.extend(TOPIC);
        frame.push(2);
        frame.extend(0i32.to_be_bytes());
        frame.extend([0, 0, 0]);
    })
}

/// Reads the id of the quorum's leader.
pub fn quorum_leader(response: &[u8]) -> Result<i32> {
    let mut cursor = Cursor(response);
    cursor.skip(4)?;
    cursor.skip_tags()?;
    let mut code = cursor.short()?;
    if code == 0 {
        cursor.uvarint()?;
        let name = cursor.uvarint()?;
        cursor.skip(name.saturating_sub(1))?;
        cursor.uvarint()?;
        cursor.skip(4)?;
        code = cursor.short()?;
    }
    if code != 0 {
        bail!("DescribeQuorum failed with error {code}");
    }
    cursor.int()
}

/// The coordinators that a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coordinator {
    Group,
    Transaction,
}

/// Asks for the coordinator of a group or a transactional id. This also creates its topic.
pub fn find_coordinator(id: &str, coordinator: Coordinator) -> Vec<u8> {
    frame(FIND_COORDINATOR, |frame| {
        string(frame, id);
        frame.push(coordinator as u8);
    })
}

/// Asks for the committed offset of a partition.
pub fn fetch_offset(group: &str, topic: &str, partition: i32) -> Vec<u8> {
    frame(OFFSET_FETCH, |frame| {
        string(frame, group);
        frame.extend(1i32.to_be_bytes());
        string(frame, topic);
        frame.extend(1i32.to_be_bytes());
        frame.extend(partition.to_be_bytes());
    })
}

/// Reads the committed offset of one partition. `None` while the coordinator isn't ready.
pub fn fetched_offset(response: &[u8]) -> Result<Option<i64>> {
    let mut cursor = Cursor(response);
    cursor.skip(4 + 4)?;
    cursor.skip_string()?;
    cursor.skip(4 + 4)?;
    let offset = i64::from_be_bytes(cursor.take()?);
    cursor.skip_string()?;
    match cursor.short()? {
        0 => Ok(Some(offset)),
        code if COORDINATOR_NOT_READY.contains(&code) => Ok(None),
        code => bail!("OffsetFetch failed with error {code}"),
    }
}

/// A Fetch request for one partition.
pub fn fetch(topic: &str, partition: i32, offset: i64, max_bytes: i32) -> Vec<u8> {
    frame(FETCH, |frame| {
        frame.extend((-1i32).to_be_bytes());
        frame.extend(500i32.to_be_bytes());
        frame.extend(1i32.to_be_bytes());
        frame.extend(max_bytes.to_be_bytes());
        frame.push(0);
        frame.extend(1i32.to_be_bytes());
        string(frame, topic);
        frame.extend(1i32.to_be_bytes());
        frame.extend(partition.to_be_bytes());
        frame.extend(offset.to_be_bytes());
        frame.extend(max_bytes.to_be_bytes());
    })
}

/// The result of a Fetch for one partition.
pub struct Fetched {
    /// Size of the complete batches.
    pub bytes: usize,
    /// Offset after the last complete batch; `None` if there was none.
    pub next_offset: Option<i64>,
}

/// Reads the response to a Fetch for one partition.
pub fn fetched(response: &[u8]) -> Result<Fetched> {
    let mut cursor = Cursor(response);
    cursor.skip(4 + 4 + 4)?;
    cursor.skip_string()?;
    cursor.skip(4 + 4)?;
    let code = i16::from_be_bytes(cursor.take()?);
    if code != 0 {
        bail!("Fetch failed with error {code}");
    }
    cursor.skip(8 + 8)?;
    let aborted = cursor.int()?;
    cursor.skip(usize::try_from(aborted.max(0))? * 16)?;
    let length = usize::try_from(cursor.int()?.max(0))?;
    let mut records = cursor.0.get(..length).unwrap_or_default();
    let mut found = Fetched {
        bytes: 0,
        next_offset: None,
    };
    while records.len() >= BATCH_HEADER {
        let base = i64::from_be_bytes(records[..8].try_into()?);
        let size = 12 + usize::try_from(i32::from_be_bytes(records[8..12].try_into()?))?;
        let last_delta = i32::from_be_bytes(records[23..27].try_into()?);
        if size > records.len() {
            break;
        }
        found.bytes += size;
        found.next_offset = Some(base + i64::from(last_delta) + 1);
        records = &records[size..];
    }
    Ok(found)
}
