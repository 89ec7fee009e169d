//! The properties of the backup, and what tiering changes in a topic's settings.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_backup::RetentionPolicy;
use mainstem_metadata::config::ConfigError;
use mainstem_protocol::Str;
use mainstem_storage::LogConfig;

use super::{BrokerProperties, topic_value};
use crate::limits::BACKUP_AGE_MIN;

pub const BUCKET: &str = "backup.bucket";
const STORE_PREFIX: &str = "backup.store.";
const CACHE: &str = "backup.cache.bytes";
const INTERVAL: &str = "backup.interval.ms";
const RETENTION: &str = "backup.retention.ms";
const DAY_MS: u64 = 24 * 3_600_000;

#[derive(Clone, Debug)]
pub(crate) struct BucketConfig {
    pub(crate) url: String,
    pub(crate) cache_bytes: u64,
    pub(crate) interval: Duration,
    pub(crate) retention: Duration,
}

impl BucketConfig {
    pub(crate) fn of(properties: &BrokerProperties) -> Option<Self> {
        let number = |name| properties.own(name)?.parse().ok();
        let kafkas = properties
            .given("remote.log.manager.task.interval.ms")
            .filter(|_| properties.given(INTERVAL).is_none());
        let interval_ms = kafkas
            .and_then(|it| it.trim().parse().ok())
            .or(number(INTERVAL))?;
        Some(Self {
            url: properties.given(BUCKET)?.to_owned(),
            cache_bytes: number(CACHE)?,
            interval: Duration::from_millis(interval_ms.clamp(100, DAY_MS)),
            retention: Duration::from_millis(number(RETENTION)?),
        })
    }

    /// A backup ages by one interval, and then by the time of the next upload.
    pub(crate) fn age_max(&self) -> Duration {
        BACKUP_AGE_MIN.max(2 * self.interval)
    }
}

impl BrokerProperties {
    /// The options of the bucket's store, without their prefix.
    pub fn of_store(&self) -> BTreeMap<String, String> {
        self.all_given()
            .filter_map(|(name, value)| {
                Some((
                    name.strip_prefix(STORE_PREFIX)?.to_owned(),
                    value.to_owned(),
                ))
            })
            .collect()
    }
}

/// `None` for other properties.
pub(super) fn check(name: &str, value: &str) -> Option<Result<(), ConfigError>> {
    let (least, most) = match name {
        CACHE => (1 << 20, 1 << 40),
        INTERVAL => (100, DAY_MS),
        RETENTION => (1_000, 3_650 * DAY_MS),
        _ => return (name == BUCKET || name.starts_with(STORE_PREFIX)).then_some(Ok(())),
    };
    Some(match value.parse() {
        Ok(number) if (least..=most).contains(&number) => Ok(()),
        _ => Err(ConfigError::Range {
            name: name.to_owned(),
            value: value.to_owned(),
            bound: format!("a number from {least} to {most}"),
        }),
    })
}

/// Gives the log of a tiered topic the local limits, and returns those of the whole partition.
pub(crate) fn split_retention(
    config: &mut LogConfig,
    properties: &BrokerProperties,
    own: &BTreeMap<Str, Str>,
) -> RetentionPolicy {
    let value = |name| topic_value(properties, Some(own), name).0;
    let [retention_ms, retention_bytes] =
        [config.retention_ms, config.retention_bytes].map(|it| if config.delete { it } else { -1 });
    let keeps_all = value("remote.log.copy.disable")
        .trim()
        .eq_ignore_ascii_case("true");
    let local = |name, total| {
        value(name)
            .trim()
            .parse()
            .ok()
            .filter(|it| *it >= -1 && !keeps_all)
            .unwrap_or(total)
    };
    config.retention_ms = local("local.retention.ms", retention_ms);
    config.retention_bytes = local("local.retention.bytes", retention_bytes);
    // The node's default may be `compact`.
    (config.delete, config.compact) = (true, false);
    RetentionPolicy::Tiered {
        retention_ms,
        retention_bytes,
        first_held: i64::MAX,
    }
}
