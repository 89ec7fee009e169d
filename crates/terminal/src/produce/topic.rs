//! Creates or empties the topic that gets the records.

use mainstem_access::own_names::{
    COLUMNS_PROPERTY, DEFINITIONS_TOPIC, PREFIX, job_of_group, purpose,
};
use mainstem_client::{Cluster, ConfigTarget, DryRun, LogTable, Renewal, when};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::compress::Codec;
use serde_json::Value;

use crate::error::TerminalError;
use crate::limits::DRY_RUN_BATCH_BYTES;
use crate::topics::existing_topic;
use crate::words::{counted, quoted};

/// The number of the topic's partitions. Tells the user if this created the topic. `advise` gets the notes that name commands.
pub async fn find_or_create(
    cluster: &Cluster,
    topic: &str,
    mut tell: impl FnMut(&str),
    mut advise: impl FnMut(&str),
) -> Result<i32, TerminalError> {
    if let Some(found) = cluster.find_topic(topic).await? {
        return Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX));
    }
    match cluster.auto_create_topic(topic).await {
        Ok(count) => {
            let partitions = counted(i64::from(count), "partition");
            let text = format!("topic {topic} did not exist, so it was created with {partitions}");
            tell(&text);
            let kept = property(cluster, topic, "retention.ms").await;
            if let Some(ms @ 0..) = kept.and_then(|it| it.parse().ok()) {
                let span = when::span(ms).replace(" d", " days");
                advise(&format!(
                    "it keeps records for {span}; to keep them forever: mainstem topic alter {topic} --retention forever"
                ));
            }
            Ok(count)
        }
        // The cluster doesn't create topics automatically.
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
            let topic = existing_topic(cluster, topic).await?;
            Ok(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
        }
        Err(error) => Err(error.into()),
    }
}

/// Lifts a retention that nobody has chosen, because it would delete a loaded file. Returns a warning if the user may not do that.
pub async fn keep_forever(cluster: &Cluster, topic: &str) -> Option<String> {
    let configs = cluster
        .configs(&ConfigTarget::Topic(topic.to_owned()), None)
        .await
        .ok()?;
    let deletes = configs.iter().any(|it| {
        it.name == "cleanup.policy" && it.value.as_deref().is_some_and(|it| it.contains("delete"))
    });
    configs
        .iter()
        .find(|it| it.name == "retention.ms" && it.source == "default" && deletes)?;
    let forever = mainstem_client::ConfigChange::Set("retention.ms".to_owned(), "-1".to_owned());
    let error = cluster.alter_topic(topic, &[forever]).await.err()?;
    Some(format!(
        "topic {topic} deletes these records after 7 days, because its retention can't be changed: {error}\n  an admin can run: mainstem topic alter {topic} --retention forever"
    ))
}

/// `None` also if the user may not see it.
pub async fn property(cluster: &Cluster, topic: &str, name: &str) -> Option<String> {
    let configs = cluster
        .configs(&ConfigTarget::Topic(topic.to_owned()), None)
        .await;
    configs.ok()?.into_iter().find(|it| it.name == name)?.value
}

pub(super) async fn is_compacted(cluster: &Cluster, topic: &str) -> bool {
    let policy = property(cluster, topic, "cleanup.policy").await;
    policy.is_some_and(|it| it.contains("compact"))
}

/// Fails if the topic can't be replaced. Returns the dry run that its new records must pass, or `None` if it doesn't exist.
pub async fn prepare_replacement(
    cluster: &Cluster,
    topic: &str,
    codec: Codec,
) -> Result<Option<DryRun>, TerminalError> {
    if plan(cluster, topic).await?.is_none() {
        return Ok(None);
    }
    let limit = property(cluster, topic, "max.message.bytes").await;
    let limit = limit.and_then(|it| it.parse().ok()).unwrap_or(usize::MAX);
    let batch_bytes = DRY_RUN_BATCH_BYTES.min(limit);
    Ok(Some(DryRun::new(cluster, topic, codec, batch_bytes)))
}

/// Waits for the verdict on the last records. Fails if the topic would get none of them, and returns a warning if it won't get all.
pub async fn conclude(dry_run: &mut DryRun, topic: &str) -> Result<Option<String>, TerminalError> {
    dry_run
        .flush()
        .await
        .map_err(|error| TerminalError::Request {
            error,
            topic: Some(topic.to_owned()),
        })?;
    match dry_run.diverts_all() {
        false => Ok((dry_run.diverted() > 0).then(|| {
            let records = counted(dry_run.diverted(), "new record");
            format!("the contract of topic {topic} diverts {records} to its DLQ")
        })),
        true => Err(TerminalError::with_hint(
            format!(
                "topic {topic} isn't replaced, because its contract would divert every new record"
            ),
            format!("see the contract: mainstem topic describe {topic}"),
        )),
    }
}

/// The timestamp below which retention deletes the topic's records. `i64::MIN` if it doesn't, or if the user may not see that.
pub(super) async fn expires_before(cluster: &Cluster, topic: &str) -> i64 {
    let policy = property(cluster, topic, "cleanup.policy").await;
    let kept = property(cluster, topic, "retention.ms").await;
    match kept.and_then(|it| it.parse::<i64>().ok()) {
        Some(ms @ 0..) if policy.is_some_and(|it| it.contains("delete")) => when::now_ms() - ms,
        _ => i64::MIN,
    }
}

/// Deletes a topic, and creates it with the same partitions and settings. Returns false if it doesn't exist.
pub async fn empty(
    cluster: &Cluster,
    topic: &str,
    keeps_columns: bool,
) -> Result<bool, TerminalError> {
    // Checking the new records takes time, in which a view may have started.
    let Some(mut renewal) = plan(cluster, topic).await? else {
        return Ok(false);
    };
    if !keeps_columns {
        renewal = renewal.without(COLUMNS_PROPERTY);
    }
    renewal.apply(cluster, cluster).await?;
    Ok(true)
}

async fn plan(cluster: &Cluster, topic: &str) -> Result<Option<Renewal>, TerminalError> {
    let Some(renewal) = Renewal::plan(cluster, topic, &[]).await? else {
        return Ok(None);
    };
    if let Some(view) = view_of(cluster, topic).await? {
        return Err(TerminalError::with_hint(
            format!("topic {topic} can't be replaced, because it has the rows of the view {view}"),
            "load into another topic   ·   or drop the view first",
        ));
    }
    check_unread(cluster, topic).await?;
    // The new topic would lose the settings.
    if property(cluster, topic, "cleanup.policy").await.is_none() {
        let message =
            format!("topic {topic} can't be replaced, because you may not read its settings");
        return Err(TerminalError::with_hint(
            message,
            "that needs the right DESCRIBE_CONFIGS",
        ));
    }
    match renewal.check(cluster).await {
        Err(error) if error.is_denied() => Err(TerminalError::with_hint(
            format!(
                "topic {topic} can't be replaced, because you may not create it with its settings: {error}"
            ),
            "that needs CREATE on the topic, and the permissions to set its properties, such as mainstem.contract.divert.topic",
        )),
        checked => Ok(checked.map(|()| Some(renewal))?),
    }
}

/// The view that writes its result to this topic. It would never write its unchanged rows again.
pub async fn view_of(cluster: &Cluster, topic: &str) -> Result<Option<String>, TerminalError> {
    if cluster
        .find_topic(DEFINITIONS_TOPIC)
        .await
        .is_ok_and(|it| it.is_none())
    {
        return Ok(None);
    }
    let Ok(definitions) = LogTable::open(cluster, DEFINITIONS_TOPIC).await else {
        // Only admins may read them. A view and its topic have the same name by default, and the node checks the groups that are hidden.
        let (groups, own) = (cluster.groups().await?, format!("{PREFIX}{topic}"));
        return Ok((groups.iter().any(|it| it.group == own)).then(|| topic.to_owned()));
    };
    let writes = |it: Value| it["kind"] == "view" && it["schema"]["topic"] == topic;
    Ok(definitions.read(|all| {
        let found = all
            .iter()
            .find(|it| serde_json::from_slice(it.1).is_ok_and(writes));
        found.map(|(name, _)| String::from_utf8_lossy(name).into_owned())
    }))
}

/// Fails if the node, a view or a sink has read the topic. It would keep the old rows, and get the new ones too.
async fn check_unread(cluster: &Cluster, topic: &str) -> Result<(), TerminalError> {
    if purpose(topic).is_some() {
        return Err(TerminalError::with_hint(
            format!("topic {topic} can't be replaced, because the node uses it"),
            "load into another topic",
        ));
    }
    let mut readers = Vec::new();
    for listed in cluster.groups().await? {
        let group = &listed.group;
        let Some(name) = job_of_group(group) else {
            continue;
        };
        let positions = match cluster.committed(group).await {
            Err(error) if error.is_denied() => continue, // the node checks this group below
            positions => positions?,
        };
        if positions
            .iter()
            .any(|((read, _), next)| **read == *topic && *next > 0)
        {
            readers.push(name.to_owned());
        }
    }
    if readers.is_empty() && cluster.has_hidden_readers(topic).await? {
        readers.push("a view, sink or connector that reads or fills it, and whose group you may not describe".to_owned());
    }
    if readers.is_empty() {
        return Ok(());
    }
    let drop = quoted(&format!("DROP SOURCE \"{topic}\" CASCADE"));
    Err(TerminalError::with_hint(
        format!(
            "topic {topic} can't be replaced, because these would have its rows twice: {}",
            readers.join(", ")
        ),
        format!(
            "load into another topic   ·   or remove them first, views and sinks with: mainstem sql -e {drop}   ·   a deleted connector leaves its group: mainstem group delete connect-NAME"
        ),
    ))
}
