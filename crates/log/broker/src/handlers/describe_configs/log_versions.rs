//! Tells a reader whether the records that it has cached are still those of the log. See `docs/adr/0067-queries-read-what-they-need.md`.

use super::sources::Sources;
use super::{Asked, DescribeError, Described, read_only};
use crate::handlers::context::RequestContext;

/// An entry for each partition that this node leads. A log counts its rewrites only while it is open, so the version has the epoch too.
pub(super) fn describe(cx: &RequestContext, sources: &Sources<'_>, asked: &Asked<'_>) -> Described {
    let topic = sources.image.topic(&asked.resource.resource_name);
    let topic = topic.ok_or(DescribeError::UnknownTopic)?;
    let mut entries = Vec::new();
    for index in (0_i32..).take(topic.partitions.len()) {
        if let Some(led) = cx.node.partitions.led_by_id(topic.id, index)
            && let Some(rewrites) = led.rewrites()
        {
            let version = format!("{} {} {rewrites}", topic.id, led.leader_epoch);
            entries.push(read_only(index.to_string().into(), version.into()));
        }
    }
    Ok(entries)
}
