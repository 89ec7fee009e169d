//! Finds the topics of the source, and gives their mirrors the same partitions and the same effective properties.

use std::collections::BTreeMap;

use mainstem_client::{Cluster, ConfigEntry, LogTable, TopicDetail, TopicOrigin};
use mainstem_link::{Link, LinkCommand, LinkEntry, MirrorPhase, Mirrored, SourceTopic};
use mainstem_metadata::config::{TABLE, TOPIC_CONFIGS, check_topic_value, topic_config};
use mainstem_metadata::mirror::is_followed;
use mainstem_metadata::own_names::{
    CONNECT_TOPICS, DEFINITIONS_TOPIC, PREFIX, definition_of_letters, purpose,
};
use mainstem_metadata::{ConfigResource, MetadataImage};
use mainstem_protocol::Str;

use super::{Both, Findings};
use crate::error::{MirrorError, Side};
use crate::limits::TOPICS_PER_REQUEST;
use crate::source::{SourceCluster, is_id, is_same_topic};

/// These are set even if they equal our defaults, because a change of those must not delete a mirror's history.
const PINNED: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];
pub(crate) const TAKEN: &str =
    "a topic of this name exists here; delete it, or leave the name out with --exclude";
pub(crate) const UNDESCRIBED: &str =
    "the source doesn't tell its properties; allow DESCRIBE_CONFIGS on it";

pub(super) async fn follow(
    both: Both<'_>,
    listed: &[TopicDetail],
    found: &mut Findings,
) -> Result<(), MirrorError> {
    let image = both.site.host().image();
    let names = Vec::from_iter(TOPIC_CONFIGS.iter().map(|it| it.name));
    let inherited = names
        .iter()
        .copied()
        .zip(both.site.host().inherited(&names))
        .collect::<BTreeMap<_, _>>();
    let is_wanted = |it: &&TopicDetail| match own(&image, both.name, &it.name) {
        Some((state, phase)) => phase.follows() && is_same_topic(&state.origin, &it.id),
        None => {
            both.source.wants(it)
                && !LinkEntry::Promoted(it.name.clone()).is_kept(&image, both.name)
        }
    };
    let (is_standby, mut wanted) = (
        both.link.settings.is_standby,
        Vec::from_iter(listed.iter().filter(is_wanted)),
    );
    if is_standby && !mainstem_link::is_standby(&image) {
        return Ok(());
    }
    note_left_out(both.source, listed, found);
    for name in written_here(both.site.cluster().await?, both.link, &wanted, found).await? {
        wanted.retain(|it| it.name != name);
        if own(&image, both.name, &name).is_some() {
            both.site
                .order(both.name, LinkCommand::Resync(vec![name]))
                .await?;
        }
    }
    for some in wanted.chunks(TOPICS_PER_REQUEST) {
        let new = some
            .iter()
            .filter(|it| own(&image, both.name, &it.name).is_none());
        let origins = origins(both.source, new.copied()).await?;
        let names = Vec::from_iter(some.iter().map(|it| it.name.as_str()));
        let configs = both
            .source
            .cluster
            .topic_configs(&names)
            .await
            .at_source()?;
        let mut changed = Vec::new();
        for topic in some {
            let Some(entries) = configs.get(&topic.name) else {
                found.problem_of(("topic", &topic.name), UNDESCRIBED);
                continue;
            };
            let origin = origins.get(topic.name.as_str());
            if may_have(both, &image, topic, origin, found) {
                let values = properties(&topic.name, entries, is_standby, found);
                changed.extend(difference(
                    &image,
                    (both.name, is_standby),
                    (topic, origin),
                    values,
                    &inherited,
                ));
            }
        }
        order(both, changed, found).await;
    }
    Ok(())
}

/// Names the topics of users that look internal.
fn note_left_out(source: &SourceCluster, listed: &[TopicDetail], found: &mut Findings) {
    let left_out = listed
        .iter()
        .filter(|it| source.matches(&it.name) && !source.wants(it));
    for it in left_out.filter(|it| !it.is_internal && purpose(&it.name).is_none()) {
        found.note_of(
            ("topic", &it.name),
            "it stays behind, because its name starts with _",
        );
    }
}

/// The topics for dead letters and late records of jobs that this cluster has itself.
pub(crate) async fn written_here(
    cluster: &Cluster,
    link: &Link,
    wanted: &[&TopicDetail],
    found: &mut Findings,
) -> Result<Vec<String>, MirrorError> {
    let mut names = Vec::new();
    for table in [DEFINITIONS_TOPIC, CONNECT_TOPICS[0]]
        .into_iter()
        .filter(|_| !link.settings.is_standby)
    {
        let keys = wanted.iter().filter_map(|it| {
            Some((
                &it.name,
                definition_of_letters(&it.name)
                    .filter(|it| it.0 == table)?
                    .1,
            ))
        });
        let keys = Vec::from_iter(keys);
        if keys.is_empty() || cluster.find_topic(table).await.here()?.is_none() {
            continue;
        }
        let jobs = LogTable::open(cluster, table).await?;
        for (name, _) in keys
            .into_iter()
            .filter(|it| jobs.get(it.1.as_bytes()).is_some())
        {
            found.note_of(
                ("topic", name),
                "it stays behind, because a job of this cluster writes it",
            );
            names.push(name.clone());
        }
    }
    Ok(names)
}

pub(crate) async fn origins<'a>(
    source: &SourceCluster,
    topics: impl Iterator<Item = &'a TopicDetail>,
) -> Result<BTreeMap<Str, TopicOrigin>, MirrorError> {
    match Vec::from_iter(topics.map(|it| Str::from(&it.name))).as_slice() {
        [] => Ok(BTreeMap::new()),
        names => source.cluster.origins(names).await.at_source(),
    }
}

/// The controller takes all or nothing, so a refusal is narrowed down to its topics.
async fn order(both: Both<'_>, topics: Vec<SourceTopic>, found: &mut Findings) {
    let send = |topics| {
        both.site.order(
            both.name,
            LinkCommand::Mirror(both.source.id.clone(), topics),
        )
    };
    if topics.is_empty() || (topics.len() > 1 && send(topics.clone()).await.is_ok()) {
        return;
    }
    for topic in topics {
        if let Err(error) = send(vec![topic]).await {
            found.problem(error);
        }
    }
}

fn own(image: &MetadataImage, link: &str, topic: &str) -> Option<(Mirrored, MirrorPhase)> {
    let id = image.topic(topic)?.id;
    Some((
        Mirrored::of(image, id).filter(|it| it.link == link)?,
        MirrorPhase::of(image, id),
    ))
}

/// False if another topic has the name here.
fn may_have(
    both: Both<'_>,
    image: &MetadataImage,
    topic: &TopicDetail,
    origin: Option<&TopicOrigin>,
    found: &mut Findings,
) -> bool {
    let here = image
        .topic(&topic.name)
        .filter(|_| own(image, both.name, &topic.name).is_none());
    let Some(here) = here else {
        return true;
    };
    match origin.filter(|it| it.lineage == Mirrored::lineage(image, here.id)) {
        Some(origin) if origin.is_mirror => {
            found.note_of(("topic", &topic.name), "the source has it as a mirror");
        }
        Some(_) if both.link.adopts => return true,
        _ => found.problem_of(("topic", &topic.name), TAKEN),
    }
    false
}

/// The effective values that can follow, each with whether the topic itself sets it.
pub(crate) fn properties(
    topic: &str,
    entries: &[ConfigEntry],
    is_standby: bool,
    found: &mut Findings,
) -> BTreeMap<String, (String, bool)> {
    let mut values = BTreeMap::new();
    for entry in entries {
        let (name, is_set) = (entry.name.as_str(), entry.source == "topic");
        let Some(value) = &entry.value else {
            continue;
        };
        // Otherwise both sites would write the same table.
        let is_ours = name.starts_with(PREFIX) && (is_standby || !name.starts_with(TABLE));
        let refusal = match topic_config(name) {
            // Before Kafka 3.6, one property has both limits.
            None if name == "message.timestamp.difference.max.ms" => {
                for side in ["before", "after"] {
                    values
                        .entry(format!("message.timestamp.{side}.max.ms"))
                        .or_insert((value.clone(), is_set));
                }
                continue;
            }
            None => "Mainstem doesn't have it".to_owned(),
            Some(_) if !(is_followed(name) || is_ours) => "this cluster decides that".to_owned(),
            Some(_) => match check_topic_value(name, value) {
                Ok(()) => {
                    values.insert(name.to_owned(), (value.clone(), is_set));
                    continue;
                }
                Err(error) => error.to_string(),
            },
        };
        if is_set || (is_followed(name) && topic_config(name).is_some()) {
            found.note_of(
                ("topic", topic),
                format!("{name}={value} stays behind: {refusal}"),
            );
        }
    }
    values
}

/// What the controller must change. `None` if the mirror is up to date.
fn difference(
    image: &MetadataImage,
    (link, is_standby): (&str, bool),
    (topic, origin): (&TopicDetail, Option<&TopicOrigin>),
    mut values: BTreeMap<String, (String, bool)>,
    inherited: &BTreeMap<&str, String>,
) -> Option<SourceTopic> {
    let (here, state) = (image.topic(&topic.name), own(image, link, &topic.name));
    let set_here = image.config(&ConfigResource::topic(&Str::from(&topic.name)));
    values.retain(
        |name, (value, is_set)| match set_here.and_then(|it| it.get(name.as_str())) {
            // Contracts and columns come along once. After that, each site has its own, except for a standby.
            _ if !is_followed(name) && !is_standby => here.is_none(),
            Some(old) => *old != **value,
            None => {
                *is_set
                    || PINNED.contains(&name.as_str())
                    || inherited.get(name.as_str()) != Some(value)
            }
        },
    );
    let has_all = here.is_some_and(|it| it.partitions.len() >= topic.partitions.len());
    let own_id = || Some(topic.id.clone()).filter(|it| is_id(it));
    (state.is_none() || !has_all || !values.is_empty()).then(|| SourceTopic {
        name: topic.name.clone(),
        origin: state.map_or_else(|| topic.id.clone(), |it| it.0.origin),
        lineage: origin.map(|it| it.lineage.clone()).or_else(own_id),
        partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
        growths: topic.growths(),
        properties: values.into_iter().map(|(name, it)| (name, it.0)).collect(),
    })
}
