//! Topics that forget rows. That of a TABLE may delete old records, or compact them by another key than the primary key.
//! That of a view without a key must keep its records as long as its inputs keep theirs.

use std::time::Instant;

use mainstem_client::{Cluster, OffsetSpec};
use mainstem_exec::reader::TopicReader;
use mainstem_registry::Registry;
use mainstem_rows::schema::{TopicSchema, identifier};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::ObjectKind;
use mainstem_views::decode::{RecordKey, RowDecoder, key_names};
use mainstem_views::limits::SAMPLE_RECORDS;

use super::output::has_records;
use super::places;
use super::trash::has_settings_of_table;
use crate::catalog::definitions::{Catalog, Definition};
use crate::define::Query;
use crate::jobs::needs::lasting_topics;
use crate::limits::SAMPLE_TIME_MAX;

/// The warnings for a new TABLE.
pub(super) async fn will_lose(
    (cluster, registry): (&Cluster, &Registry),
    name: &str,
    rows: &TopicSchema,
    exists: bool,
) -> Result<Vec<String>, SqlError> {
    let topic = &rows.topic;
    if !rows.is_table() || !exists {
        return Ok(Vec::new());
    }
    let Cleanup {
        expiry, compacts, ..
    } = Cleanup::of(cluster, topic).await?.when_held();
    let loss = format!("{name} will lose rows");
    let mut warnings = Vec::from_iter(expiry.map(|expiry| expiry.warning(&loss, topic)));
    if compacts {
        warnings.extend(other_key((cluster, registry), name, rows).await?);
    }
    Ok(warnings)
}

/// The warning for a new TABLE whose topic has records, if SQL has created that topic. The settings of the topic show that.
pub(super) async fn old_rows(
    cluster: &Cluster,
    name: &str,
    topic: &str,
) -> Result<Option<String>, SqlError> {
    let is_old =
        has_settings_of_table(cluster, topic).await? && has_records(cluster, topic).await?;
    Ok(is_old.then(|| format!(
        "{name} starts with the rows that a dropped table or view has left in topic {topic}; to start empty, run DROP TABLE {} DELETE TOPIC, and create it again",
        identifier(name)
    )))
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
    let Cleanup {
        expiry, compacts, ..
    } = Cleanup::of(cluster, topic).await?.when_held();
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
    let mut reader = TopicReader::begin(cluster.clone(), &[topic]).await?;
    reader.skip_to_last(SAMPLE_RECORDS).await;
    let (began, mut records) = (Instant::now(), Vec::new());
    while records.is_empty() && !reader.has_caught_up() && began.elapsed() < SAMPLE_TIME_MAX {
        records = reader.poll().await?;
    }
    records.truncate(SAMPLE_RECORDS);
    let mut decoder = RowDecoder::declared(rows.clone());
    // Whoever reads the rows reports a registry that fails.
    let is_ready = decoder.prepare(registry, &records).await.is_ok();
    let keys = records.iter().filter(|_| is_ready);
    let mut keys = Vec::from_iter(keys.filter_map(|record| decoder.record_key(&record.borrowed())));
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

/// The settings that the topic for a result lacks.
pub(super) async fn needed(
    cluster: &Cluster,
    query: &Query,
) -> Result<Vec<(String, String)>, SqlError> {
    let Query { view, body, result } = query;
    let inputs = body.inputs();
    let sources = inputs.iter().filter(|it| !it.is_table).map(|it| &*it.topic);
    let limits = match view.retention {
        _ if result.is_table() => Vec::new(),
        Some(millis) => vec![("retention.ms", millis.to_string())],
        None => {
            let own = Cleanup::of(cluster, &result.topic).await?;
            let own = if result.closed.is_some() {
                own.when_held()
            } else {
                own
            };
            let found = lacking(cluster, own, sources.collect()).await?;
            found.map(|(_, limits)| limits).unwrap_or_default()
        }
    };
    Ok(limits
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect())
}

/// The settings that a topic needs to keep records as long as these inputs do, and the last input that needs one.
async fn lacking<'a>(
    cluster: &Cluster,
    own: Cleanup,
    inputs: Vec<&'a str>,
) -> Result<Option<(&'a str, Vec<(&'static str, String)>)>, SqlError> {
    let Some(own) = own.expiry else {
        return Ok(None);
    };
    let own = own.limits();
    let (mut longest, mut cause) = (own, None);
    for input in inputs {
        if cluster.find_topic(input).await?.is_some() {
            let expiry = Cleanup::of(cluster, input).await?.expiry;
            let [millis, bytes] = expiry.map_or([u64::MAX; 2], |it| it.limits());
            if millis > longest[0] || bytes > longest[1] {
                (longest, cause) = ([millis.max(longest[0]), bytes.max(longest[1])], Some(input));
            }
        }
    }
    let limits = ["retention.ms", "retention.bytes"]
        .into_iter()
        .zip(longest.into_iter().zip(own));
    let limits = limits.filter(|(_, (longest, own))| longest > own);
    let limits =
        limits.map(|(name, (limit, _))| (name, i64::try_from(limit).unwrap_or(-1).to_string()));
    Ok(cause.map(|input| (input, limits.collect())))
}

/// A view without a key, and its topic.
fn stream_view<'a>(name: &str, catalog: &'a Catalog) -> Option<(&'a Definition, &'a str)> {
    let view = catalog
        .get(name)
        .filter(|it| it.kind() == ObjectKind::View)?;
    Some((
        view,
        &view.schema.as_ref().filter(|it| !it.is_table())?.topic,
    ))
}

/// Warns if a view loses rows that its query still has.
pub(super) async fn shortfall(
    cluster: &Cluster,
    name: &str,
    catalog: &Catalog,
) -> Result<Option<String>, SqlError> {
    let Some((view, topic)) =
        stream_view(name, catalog).filter(|(it, _)| !it.has_retention() && it.next.is_none())
    else {
        return Ok(None);
    };
    let inputs = view
        .reads
        .iter()
        .filter_map(|it| catalog.get(it)?.schema.as_ref());
    let sources = inputs.filter(|it| !it.is_table()).map(|it| &*it.topic);
    let own = Cleanup::of_rows(cluster, topic, catalog).await?;
    Ok(lacking(cluster, own, sources.collect()).await?.map(|(input, limits)| {
        let sets = Vec::from_iter(limits.iter().map(|(name, value)| format!("--set {name}={value}")));
        format!(
            "{name} loses rows, because topic {topic} deletes records before topic {input} does; to keep them: mainstem topic alter {topic} {}",
            sets.join(" ")
        )
    }))
}

/// The warnings for a new view whose input came through a mirror without its first records. The same view at the source has other rows.
pub(super) async fn copied_in_part(
    cluster: &Cluster,
    name: &str,
    catalog: &Catalog,
) -> Result<Vec<String>, SqlError> {
    let reads = catalog.get(name).into_iter().flat_map(|it| &it.reads);
    let streams = reads
        .filter_map(|it| catalog.get(it)?.schema.as_ref())
        .filter(|it| !it.is_table());
    let topics = Vec::from_iter(streams.map(|it| it.topic.as_str().into()));
    let mut warnings = Vec::new();
    // A topic may not exist yet, and other systems tell no origins.
    for (topic, origin) in cluster.origins(&topics).await.unwrap_or_default() {
        if origin.copied_below(0) == 0 {
            continue;
        }
        let starts = cluster
            .offsets(&places(cluster, &topic).await?, OffsetSpec::Earliest)
            .await?;
        warnings.extend(starts.values().any(|it| *it > 0).then(|| format!(
            "the first records of the mirrored topic {topic} have expired, so {name} may differ from the same view at the source; don't refill that view's table from here. A standby copies its state: docs/mirrors.md"
        )));
    }
    Ok(warnings)
}

/// Says how long a new view keeps its rows.
pub(super) async fn note(
    cluster: &Cluster,
    name: &str,
    catalog: &Catalog,
) -> Result<Option<String>, SqlError> {
    let Some((view, topic)) = stream_view(name, catalog) else {
        return Ok(None);
    };
    let Expiry { millis, bytes } = Cleanup::of_rows(cluster, topic, catalog)
        .await?
        .expiry
        .unwrap_or_default();
    let time = millis.map_or_else(|| "forever".to_owned(), |it| format!("for {}", span(it)));
    let size = bytes
        .map(|it| format!(", up to {it} bytes"))
        .unwrap_or_default();
    let option = if view.has_retention() {
        ""
    } else {
        "; the option retention sets another time"
    };
    Ok(Some(format!("{name} keeps its rows {time}{size}{option}")))
}

pub(super) async fn compacts(cluster: &Cluster, topic: &str) -> Result<bool, SqlError> {
    Ok(Cleanup::of(cluster, topic).await?.compacts)
}

/// How a topic drops records. It does neither if the login may not read its configuration.
struct Cleanup {
    expiry: Option<Expiry>,
    compacts: bool,
    /// True if nobody has chosen its age limit, and the broker keeps the records that are still needed.
    yields: bool,
}

/// When a topic deletes records.
#[derive(Default)]
struct Expiry {
    millis: Option<u64>,
    bytes: Option<u64>,
}

impl Cleanup {
    async fn of(cluster: &Cluster, topic: &str) -> Result<Self, SqlError> {
        let wanted = ["retention.ms", "retention.bytes", "cleanup.policy"];
        let configs = cluster.topic_properties(&[topic], &wanted).await?;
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
        let is_default =
            |it: &mainstem_client::ConfigEntry| it.name == "retention.ms" && it.source == "default";
        Ok(Self {
            expiry: deletes.then_some(Expiry { millis, bytes }),
            compacts: policy.contains("compact"),
            yields: deletes
                && configs.values().flatten().any(is_default)
                && cluster.is_mainstem().await?,
        })
    }

    /// How it drops the rows of a table or of windows.
    fn when_held(self) -> Self {
        let expiry = self.expiry.map(|it| Expiry {
            millis: it.millis.filter(|_| !self.yields),
            ..it
        });
        Self {
            expiry: expiry.filter(|it| it.millis.or(it.bytes).is_some()),
            ..self
        }
    }

    /// How the topic of a definition drops its rows.
    async fn of_rows(cluster: &Cluster, topic: &str, catalog: &Catalog) -> Result<Self, SqlError> {
        let found = Self::of(cluster, topic).await?;
        let is_held = found.yields && lasting_topics(cluster, catalog).await?.contains(topic);
        Ok(if is_held { found.when_held() } else { found })
    }
}

impl Expiry {
    fn limits(&self) -> [u64; 2] {
        [self.millis, self.bytes].map(|it| it.unwrap_or(u64::MAX))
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
