//! Describes the cluster's part in disaster recovery, and takes the cuts that a standby asks for.

use mainstem_access::Operation::{Describe, DescribeConfigs, Read};
use mainstem_access::own_names::DEFINITIONS_TOPIC;
use mainstem_link::{is_standby, pieces};
use mainstem_metadata::{MetadataImage, backup, mirror, recovery};
use mainstem_protocol::messages::describe_configs_request::DescribeConfigsResource;
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use mainstem_protocol::{ErrorCode, Str};

use super::{read_only, refused};
use crate::guard::authorization::denial_message;
use crate::handlers::context::RequestContext;
use crate::limits::STANDBY_SILENCE_MS;
use crate::runtime::clock::now_ms;
use crate::tasks::backup::cut_for_standby;

pub(super) fn state(
    cx: &RequestContext,
    image: &MetadataImage,
) -> Vec<DescribeConfigsResourceResult> {
    let (now_ms, number) = (now_ms(), |name| recovery::number(image, name));
    let of_backup = cx
        .node
        .bucket
        .as_ref()
        .map(|_| backup::number(image, backup::COMPLETE).unwrap_or(0));
    let has_standby = now_ms - number(recovery::STANDBY_SEEN) < STANDBY_SILENCE_MS;
    let of_standby = has_standby.then(|| number(recovery::STANDBY_POINT));
    let oldest_ms = of_backup.into_iter().chain(of_standby).min();
    // A drill must not continue production's sources.
    let is_drill = backup::value(image, backup::DRILL).is_some();
    let values = [
        (recovery::STANDBY, is_standby(image).then_some(1)),
        (recovery::RESTORES, Some(number(recovery::RESTORES))),
        (
            recovery::RECOVERED,
            (!is_drill).then(|| number(recovery::RECOVERED)),
        ),
        (
            recovery::POINT_AGE,
            oldest_ms.map(|it| (now_ms - it).max(0)),
        ),
    ];
    let entry = |(name, value): (_, Option<i64>)| {
        Some(read_only(Str::from_static(name), value?.to_string().into()))
    };
    values.into_iter().filter_map(entry).collect()
}

/// A cut delays commits for a moment, so it needs the rights of a standby.
pub(super) async fn cut(
    cx: &RequestContext,
    asked: &DescribeConfigsResource,
) -> DescribeConfigsResult {
    let may_read = || {
        cx.access
            .to(Read)
            .topic(&Str::from_static(DEFINITIONS_TOPIC))
    };
    if let Err(code) = cx
        .access
        .to(DescribeConfigs)
        .cluster()
        .and_then(|()| may_read())
    {
        return refused(asked, code, denial_message(code));
    }
    let stored_ms = asked
        .resource_name
        .strip_prefix(mirror::CUT)
        .and_then(|it| it.parse().ok());
    match cut_for_standby(&cx.node, stored_ms.unwrap_or(0)).await {
        Ok(mut cut) => {
            cut.topics
                .retain(|it| cx.access.to(Describe).topic(&Str::from(&it.name)).is_ok());
            let text = cut.to_json();
            let pieces = pieces(&text).map(|(name, piece)| read_only(name.into(), piece.into()));
            DescribeConfigsResult {
                configs: pieces.collect(),
                ..refused(asked, ErrorCode::None, None)
            }
        }
        Err(why) => refused(asked, ErrorCode::RequestTimedOut, Some(why.into())),
    }
}
