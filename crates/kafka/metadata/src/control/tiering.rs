//! The rules for the properties of a tiered topic (KIP-405, KIP-950).

use std::collections::BTreeMap;

use mainstem_protocol::Str;

use super::config_errors::TopicConfigError;
use crate::is_internal;

pub const TIERED: &str = "remote.storage.enable";

pub fn is_tiered(values: &BTreeMap<Str, Str>) -> bool {
    is_on(values, TIERED)
}

fn is_on(values: &BTreeMap<Str, Str>, name: &str) -> bool {
    values
        .get(name)
        .is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}

pub(super) fn check(topic: &str, values: &BTreeMap<Str, Str>) -> Result<(), TopicConfigError> {
    if !is_tiered(values) {
        return Ok(());
    }
    if is_internal(topic)
        || values
            .get("cleanup.policy")
            .is_some_and(|it| it.contains("compact"))
    {
        return Err(TopicConfigError::TieredPolicy);
    }
    let number = |name: &str| values.get(name)?.trim().parse::<i64>().ok();
    for name in ["retention.bytes", "retention.ms"] {
        let Some(local @ -1..) = number(&format!("local.{name}")) else {
            continue;
        };
        if let Some(total @ 0..) = number(name)
            && !(0..=total).contains(&local)
        {
            return Err(TopicConfigError::LocalRetention { name, local, total });
        }
        if is_on(values, "remote.log.copy.disable") && number(name) != Some(local) {
            return Err(TopicConfigError::CopyDisabled { name });
        }
    }
    Ok(())
}

/// Switching a tier off deletes records, so the request must say that.
pub(super) fn check_change(
    before: &BTreeMap<Str, Str>,
    after: &BTreeMap<Str, Str>,
) -> Result<(), TopicConfigError> {
    match is_tiered(before) && !is_tiered(after) && !is_on(after, "remote.log.delete.on.disable") {
        true => Err(TopicConfigError::TierKept),
        false => Ok(()),
    }
}
