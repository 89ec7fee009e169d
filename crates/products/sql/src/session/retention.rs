//! Warns of a TABLE whose topic forgets rows: it deletes old records, or compacts them by another key than the primary key.

use std::time::Instant;

use mainstem_client::{Cluster, OffsetSpec};
use mainstem_exec::reader::Reader;
use mainstem_registry::Registry;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_views::decode::{Decoder, RecordKey, key_names};
use mainstem_views::limits::SAMPLE_RECORDS;

use super::places;
use crate::limits::SAMPLE_TIME_MAX;

/// The warnings for a new TABLE.
pub(super) async fn will_lose(
    (cluster, registry): (&Cluster, &Registry),
    name: &str,
    rows: &TopicSchema,
    exists: bool,
) -> Result<Vec<String>, SqlError> {
    let topic = &rows.topic;
    if !rows.is_table() {
        return Ok(Vec::new());
    }
    if !exists {
        return Ok(vec![format!(
            "{name} will lose rows if topic {topic} deletes old records, as topics do by default\n  create it first: mainstem topic create {topic} --set cleanup.policy=compact"
        )]);
    }
    let Cleanup { expiry, compacts } = Cleanup::of(cluster, topic).await?;
    let loss = format!("{name} will lose rows");
    let mut warnings = Vec::from_iter(expiry.map(|expiry| expiry.warning(&loss, topic)));
    if compacts {
        warnings.extend(other_key((cluster, registry), name, rows).await?);
    }
    Ok(warnings)
}

/// The warnings for a query or view that reads a table. A view writes its own record keys, so only a table that `is_declared` can have others.
pub(super) async fn has_lost(
    (cluster, registry): (&Cluster, &Registry),
    name: &str,
    rows: &TopicSchema,
    is_declared: bool,
) -> Result<Vec<String>, SqlError> {
    let (topic, mut warnings) = (&rows.topic, Vec::new());
    if !rows.is_table() {
        return Ok(warnings);
    }
    let Cleanup { expiry, compacts } = Cleanup::of(cluster, topic).await?;
    if let Some(expiry) = expiry {
        let places = places(cluster, topic).await?;
        let starts = cluster.offsets(&places, OffsetSpec::Earliest).await?;
        if starts.values().any(|start| *start > 0) {
            warnings.push(expiry.warning(&format!("{name} may have lost rows already"), topic));
        }
    }
    if compacts && is_declared {
        warnings.extend(other_key((cluster, registry), name, rows).await?);
    }
    Ok(warnings)
}

/// Compaction leaves no trace of two rows that shared a record key. So this checks whether the newest keys show the primary key.
async fn other_key(
    (cluster, registry): (&Cluster, &Registry),
    name: &str,
    rows: &TopicSchema,
) -> Result<Option<String>, SqlError> {
    // Each row of a database has its own record key.
    if rows.format.is_debezium() {
        return Ok(None);
    }
    let topic = &rows.topic;
    let mut reader = Reader::begin(cluster.clone(), &[topic]).await?;
    reader.skip_to_last(SAMPLE_RECORDS);
    let (began, mut records) = (Instant::now(), Vec::new());
    while records.is_empty() && !reader.has_caught_up() && began.elapsed() < SAMPLE_TIME_MAX {
        records = reader.poll().await?;
    }
    records.truncate(SAMPLE_RECORDS);
    let mut decoder = Decoder::declared(rows.clone());
    // Whoever reads the rows reports a registry that fails.
    let is_ready = decoder.prepare(registry, &records).await.is_ok();
    let keys = records.iter().filter(|_| is_ready);
    let mut keys = Vec::from_iter(keys.filter_map(|record| decoder.record_key(record)));
    keys.retain(|key| *key != RecordKey::Primary);
    keys.dedup();
    // With the same text around each primary key, no two rows have the same record key.
    let has_other = !matches!(keys[..], [] | [RecordKey::Around(_)]);
    Ok(has_other.then(|| {
        format!(
            "{name} will lose rows if they share a record key, because topic {topic} is compacted, and its record keys aren't the PRIMARY KEY ({})\n  write the primary key as the record key, or keep every record: mainstem topic alter {topic} --set cleanup.policy=delete --retention forever",
            key_names(rows)
        )
    }))
}

pub(super) async fn compacts(cluster: &Cluster, topic: &str) -> Result<bool, SqlError> {
    Ok(Cleanup::of(cluster, topic).await?.compacts)
}

/// How a topic drops records. It does neither if the login may not read its configuration.
struct Cleanup {
    expiry: Option<Expiry>,
    compacts: bool,
}

/// When a topic deletes records. It has at least one of the limits.
struct Expiry {
    millis: Option<u64>,
    bytes: Option<u64>,
}

impl Cleanup {
    async fn of(cluster: &Cluster, topic: &str) -> Result<Self, SqlError> {
        let configs = cluster.topic_configs(&[topic]).await?;
        let get = |name: &str| {
            let mut entries = configs.get(topic)?.iter();
            entries.find(|entry| entry.name == name)?.value.as_deref()
        };
        let limit = |name| {
            get(name)?
                .parse()
                .ok()
                .filter(|limit| *limit < i64::MAX.unsigned_abs())
        };
        let (millis, bytes) = (limit("retention.ms"), limit("retention.bytes"));
        let policy = get("cleanup.policy").unwrap_or_default();
        let deletes = policy.contains("delete") && millis.or(bytes).is_some();
        Ok(Self {
            expiry: deletes.then_some(Expiry { millis, bytes }),
            compacts: policy.contains("compact"),
        })
    }
}

impl Expiry {
    /// Compaction drops records without a key, and merges those with the same one. So the user gets a second remedy.
    fn warning(&self, loss: &str, topic: &str) -> String {
        let limits = [
            self.millis.map(|millis| format!("after {}", span(millis))),
            self.bytes.map(|bytes| format!("above {bytes} bytes")),
        ];
        let limits: Vec<String> = limits.into_iter().flatten().collect();
        let alter = format!("mainstem topic alter {topic}");
        let unlimited = self.bytes.map_or("", |_| " --set retention.bytes=-1");
        format!(
            "{loss}, because topic {topic} deletes records {}\n  if each record's key is the primary key: {alter} --set cleanup.policy=compact\n  otherwise, or to keep every change: {alter} --retention forever{unlimited}",
            limits.join(" or ")
        )
    }
}

/// In the notation of `--retention`.
fn span(millis: u64) -> String {
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1000, "s"),
    ];
    let whole = units
        .into_iter()
        .find(|(unit, _)| millis.is_multiple_of(*unit));
    let (unit, name) = whole.unwrap_or((1, "ms"));
    format!("{}{name}", millis / unit)
}
