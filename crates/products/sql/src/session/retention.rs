//! Warns of a TABLE whose topic deletes old records. The table loses the rows that they wrote.

use mainstem_client::{Cluster, OffsetSpec};

use super::places;
use crate::error::SqlError;
use crate::schema::TopicSchema;

/// The warning for a new TABLE.
pub(super) async fn will_lose(
    cluster: &Cluster,
    name: &str,
    rows: &TopicSchema,
    exists: bool,
) -> Result<Option<String>, SqlError> {
    let topic = &rows.topic;
    if !rows.is_table() {
        return Ok(None);
    }
    if !exists {
        return Ok(Some(format!(
            "{name} will lose rows if topic {topic} deletes old records, as topics do by default\n  create it first: mainstem topic create {topic} --set cleanup.policy=compact"
        )));
    }
    let found = Expiry::of(cluster, topic).await?;
    Ok(found.map(|expiry| expiry.warning(&format!("{name} will lose rows"), topic)))
}

/// The warning for a query or view that reads a TABLE whose topic has deleted records.
pub(super) async fn has_lost(
    cluster: &Cluster,
    name: &str,
    rows: &TopicSchema,
) -> Result<Option<String>, SqlError> {
    let topic = &rows.topic;
    if !rows.is_table() {
        return Ok(None);
    }
    let Some(expiry) = Expiry::of(cluster, topic).await? else {
        return Ok(None);
    };
    let places = places(cluster, topic).await?;
    let starts = cluster.offsets(&places, OffsetSpec::Earliest).await?;
    let has_deleted = starts.values().any(|start| *start > 0);
    Ok(has_deleted.then(|| expiry.warning(&format!("{name} may have lost rows already"), topic)))
}

/// When a topic deletes records. It has at least one of the limits.
struct Expiry {
    millis: Option<u64>,
    bytes: Option<u64>,
}

impl Expiry {
    /// `None` if the topic keeps its records, or if the login may not read its configuration.
    async fn of(cluster: &Cluster, topic: &str) -> Result<Option<Self>, SqlError> {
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
        let deletes = get("cleanup.policy").is_some_and(|policy| policy.contains("delete"));
        Ok((deletes && millis.or(bytes).is_some()).then_some(Self { millis, bytes }))
    }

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
