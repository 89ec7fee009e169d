//! Checks the configurations of groups and of subscriptions to client metrics, as far as that needs no broker.

use std::collections::BTreeSet;

use mainstem_protocol::messages::MetadataRecord;

use super::config_errors::{GroupConfigError, SubscriptionError};
use super::create_topics::check_topic_name;
use crate::config::group::{
    DEAD_LETTER_TOPIC, SHARE_START, STREAMS_ASSIGNOR, ShareStart, group_property,
};
use crate::config::telemetry::{INTERVAL, subscription_property};
use crate::config::{ValueType, check_type};
use crate::limits::SUBSCRIPTIONS_MAX;
use crate::{ConfigResource, MetadataImage};

pub(super) fn check_group_value(name: &str, value: &str) -> Result<(), GroupConfigError> {
    let Some(row) = group_property(name) else {
        let name = name.to_owned();
        return Err(GroupConfigError::Unknown { name });
    };
    row.check(value)?;
    let (name, value) = (row.name, value.trim().to_owned());
    let mut seen = BTreeSet::new();
    let has_duplicates = row.value_type == ValueType::List
        && !value
            .split(',')
            .all(|tag| seen.insert(tag.trim().to_owned()));
    match name {
        DEAD_LETTER_TOPIC if value.starts_with("__") => Err(GroupConfigError::InternalTopic),
        DEAD_LETTER_TOPIC if !value.is_empty() => Ok(check_topic_name(&value)?),
        SHARE_START if ShareStart::parse(&value).is_none() => {
            Err(GroupConfigError::ShareStart { value })
        }
        STREAMS_ASSIGNOR if value != "sticky" => Err(GroupConfigError::Assignor { value }),
        _ if has_duplicates => Err(GroupConfigError::RepeatedTag { name }),
        _ => Ok(()),
    }
}

pub(super) fn check_subscription_value(name: &str, value: &str) -> Result<(), SubscriptionError> {
    let Some(row) = subscription_property(name) else {
        let name = name.to_owned();
        return Err(SubscriptionError::Unknown { name });
    };
    check_type(name, row.value_type, value)?;
    match value.trim().parse() {
        Ok(ms) if name == INTERVAL && !(100..=3_600_000).contains(&ms) => {
            Err(SubscriptionError::Interval { ms })
        }
        _ => Ok(()),
    }
}

/// The number of subscriptions, with those that a request has added so far.
pub(super) struct SubscriptionCount(usize);

impl SubscriptionCount {
    pub(super) fn of(image: &MetadataImage) -> Self {
        Self(image.subscriptions().count())
    }

    /// Passes the records of one resource, unless they add a subscription too many.
    pub(super) fn admit(
        &mut self,
        image: &MetadataImage,
        records: Vec<MetadataRecord>,
    ) -> Result<Vec<MetadataRecord>, SubscriptionError> {
        if let Some(MetadataRecord::Config(first)) = records.first()
            && first.resource_type == ConfigResource::CLIENT_METRICS
            && image
                .subscriptions()
                .all(|(name, _)| *name != first.resource_name)
        {
            if self.0 >= SUBSCRIPTIONS_MAX {
                return Err(SubscriptionError::TooMany);
            }
            self.0 += 1;
        }
        Ok(records)
    }
}
