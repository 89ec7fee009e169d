//! Describes what metadata records change, with the old and the new values.
//!
//! Invariant: a value of a broker is shown only if its property is known not to be a secret.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_access::AuditAction;
use mainstem_metadata::PrivateResource;
use mainstem_metadata::config::{broker_config, cluster};
use mainstem_metadata::mirror::{self, MirrorPhase};
use mainstem_metadata::{
    Changed, ConfigResource, MetadataImage, QuotaEntity, TopicImage, read_acl,
};
use mainstem_protocol::Str;
use mainstem_protocol::messages::{ConfigRecord, MetadataRecord, PartitionChangeRecord};
use mainstem_security::sasl::ScramHash;
use mainstem_stdx::HIDDEN;

pub(super) fn describe(before: &MetadataImage, records: &[MetadataRecord]) -> Vec<AuditAction> {
    let (mut after, mut changed) = (before.clone(), Changed::default());
    if records
        .iter()
        .any(|record| after.apply(record, &mut changed).is_err())
    {
        // The controller rejects these records, too.
        return Vec::new();
    }
    let ids: BTreeSet<_> = changed.topics.union(&changed.removed_topics).collect();
    let topics = ids.into_iter().filter_map(|id| {
        Some(match (before.topic_by_id(*id), after.topic_by_id(*id)) {
            (None, Some(new)) => {
                self::changed("topic.create", &new.name, None, Some(summary(&after, new)))
            }
            (Some(old), None) => {
                self::changed("topic.delete", &old.name, Some(summary(before, old)), None)
            }
            (Some(old), Some(new)) if old.partitions.len() != new.partitions.len() => {
                let [old_count, new_count] =
                    [old, new].map(|topic| Some(topic.partitions.len().to_string()));
                self::changed("topic.partitions", &new.name, old_count, new_count)
            }
            _ => return None,
        })
    });
    topics
        .chain(
            records
                .iter()
                .filter_map(|record| of_record(before, record)),
        )
        .collect()
}

pub(super) fn changed(
    what: &'static str,
    name: &str,
    before: Option<String>,
    after: Option<String>,
) -> AuditAction {
    let name = name.to_owned();
    AuditAction::Changed {
        what,
        name,
        before,
        after,
    }
}

/// For example `partitions=3, retention.ms=1000`.
fn summary(image: &MetadataImage, topic: &TopicImage) -> String {
    let configs = image.config(&ConfigResource::topic(&topic.name));
    let configs = configs.into_iter().flat_map(|configs| configs.iter());
    let configs: String = configs
        .map(|(name, value)| format!(", {name}={value}"))
        .collect();
    format!("partitions={}{configs}", topic.partitions.len())
}

fn of_move(before: &MetadataImage, change: &PartitionChangeRecord) -> Option<AuditAction> {
    change
        .replicas
        .as_ref()
        .or(change.removing_replicas.as_ref())?;
    let topic = before.topic_by_id(change.topic_id)?;
    let old = topic.partition(change.partition_id)?;
    let mut new = change.replicas.as_ref().unwrap_or(&old.replicas).clone();
    new.retain(|id| {
        !change
            .removing_replicas
            .as_ref()
            .unwrap_or(&old.removing)
            .contains(id)
    });
    let [old, new] = [old.target(), new].map(|ids| Some(format!("{ids:?}")));
    Some(changed(
        "partition.reassign",
        &format!("{}-{}", topic.name, change.partition_id),
        old,
        new,
    ))
}

/// Describes a record that sets or removes one value.
fn of_record(before: &MetadataImage, record: &MetadataRecord) -> Option<AuditAction> {
    match record {
        MetadataRecord::PartitionChange(change) => of_move(before, change),
        MetadataRecord::UserScramCredential(set) => {
            let hash = ScramHash::from_code(set.mechanism)?;
            let old = before
                .users()
                .credential(&set.name, hash)
                .map(|_| hash.name().to_owned());
            let what = if old.is_some() {
                "user.password"
            } else {
                "user.create"
            };
            Some(changed(what, &set.name, old, Some(hash.name().to_owned())))
        }
        MetadataRecord::RemoveUserScramCredential(removed) => {
            let old = ScramHash::from_code(removed.mechanism)?.name().to_owned();
            Some(changed("user.delete", &removed.name, Some(old), None))
        }
        MetadataRecord::Config(config) => of_config(before, config),
        MetadataRecord::AccessControlEntry(entry) => {
            let acl = read_acl(entry)?;
            Some(changed(
                "acl.create",
                acl.principal.as_str(),
                None,
                Some(acl.to_string()),
            ))
        }
        MetadataRecord::RemoveAccessControlEntry(entry) => {
            let acl = before.acls().get(entry.id)?;
            Some(changed(
                "acl.delete",
                acl.principal.as_str(),
                Some(acl.to_string()),
                None,
            ))
        }
        MetadataRecord::FeatureLevel(feature) => {
            let [old, new] = [before.feature(&feature.name), feature.feature_level]
                .map(|level| Some(level.to_string()));
            Some(changed("feature.update", &feature.name, old, new))
        }
        MetadataRecord::ClientQuota(quota) => {
            let entity = QuotaEntity::of_record(quota).ok()?;
            let values = [
                before.quotas().value(&entity, &quota.key),
                (!quota.remove).then_some(quota.value),
            ];
            let [old, new] = values.map(|value| Some(format!("{}={}", quota.key, value?)));
            Some(changed("quota.alter", &entity.to_string(), old, new))
        }
        _ => None,
    }
}

fn of_config(before: &MetadataImage, record: &ConfigRecord) -> Option<AuditAction> {
    let resource = ConfigResource {
        resource_type: record.resource_type,
        name: record.resource_name.clone(),
    };
    let (what, is_shown) = match resource.resource_type {
        // The event of a new topic has its properties.
        ConfigResource::TOPIC => before
            .topic(&resource.name)
            .map(|_| ("topic.config", true))?,
        ConfigResource::GROUP => ("group.config", true),
        ConfigResource::CLIENT_METRICS => ("telemetry.config", true),
        // Its secrets are placeholders. A link's memos and a partition's progress are no decisions of a user.
        id if id == PrivateResource::MirrorLink.id() => {
            (!resource.name.contains('/')).then_some(("mirror.config", true))?
        }
        id if id == PrivateResource::MirroredTopic.id() => {
            let topic = before.topic_by_id(resource.name.parse().ok()?);
            let topic = topic.filter(|_| record.name == mirror::PHASE)?;
            let old = Some(MirrorPhase::of(before, topic.id).name().to_owned());
            let new = record.value.as_deref().map(str::to_owned);
            return Some(changed("mirror.phase", &topic.name, old, new));
        }
        _ => (
            "broker.config",
            broker_config(&record.name).is_some_and(|row| !row.secret)
                || cluster::value_type(&record.name).is_some(),
        ),
    };
    let old = before
        .config(&resource)
        .and_then(|values| BTreeMap::get(values, &record.name));
    let [old, new] = [old, record.value.as_ref()].map(|value: Option<&Str>| {
        let value = value?.as_str();
        Some(format!(
            "{}={}",
            record.name,
            if is_shown { value } else { HIDDEN }
        ))
    });
    let name = if resource.name.is_empty() {
        "<default>"
    } else {
        &resource.name
    };
    Some(changed(what, name, old, new))
}
