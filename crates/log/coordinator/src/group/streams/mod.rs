//! The records of streams groups. No request is served.

use std::collections::BTreeSet;

use mainstem_protocol::messages::{GroupKey, GroupValue};
use mainstem_protocol::{ErrorCode, Str};

use super::modern::{Change, Group, Kind, records_of};
use super::{CommitRequest, Groups, Soft, Turn};

#[derive(Clone, Debug)]
pub enum StreamsRequest {}
#[derive(Clone, Debug, PartialEq)]
pub enum StreamsReply {}
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Streams;
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Other {}
impl Other {
    fn into_record(self, _: Str) -> (GroupKey, Option<GroupValue>) {
        match self {}
    }
    fn from_record(_: &GroupKey, _: &mut Option<GroupValue>) -> Option<(Str, Self)> {
        None
    }
}
records_of!(Streams {
    header: StreamsGroupMetadataKey => StreamsGroupMetadataValue,
    target_epoch: StreamsGroupTargetAssignmentMetadataKey => StreamsGroupTargetAssignmentMetadataValue,
    other: Other,
    Member: StreamsGroupMemberMetadataKey => StreamsGroupMemberMetadataValue,
    Target: StreamsGroupTargetAssignmentMemberKey => StreamsGroupTargetAssignmentMemberValue,
    Current: StreamsGroupCurrentMemberAssignmentKey => StreamsGroupCurrentMemberAssignmentValue,
});
impl Kind for Streams {
    fn apply(&mut self, _: &Group<Self>, _: &Change<Self>) {}
    fn tombstones(&self) -> Vec<Other> {
        Vec::new()
    }
    fn state(_: &Group<Self>) -> &'static str {
        "Empty"
    }
    fn subscribed_topics(_: &Group<Self>) -> BTreeSet<Str> {
        BTreeSet::new()
    }
    fn may_commit(_: &Group<Self>, _: &CommitRequest) -> Result<(), ErrorCode> {
        Ok(())
    }
    fn may_fetch_offsets(_: &Group<Self>, _: &str, _: i32) -> Result<(), ErrorCode> {
        Ok(())
    }
    fn loaded(_: &Group<Self>, _: &mut Turn<'_>) {}
}
impl Groups {
    pub(super) fn decide_streams(
        &self,
        _: &mut Soft,
        _: &mut Turn<'_>,
        request: StreamsRequest,
    ) -> Result<StreamsReply, super::Refusal> {
        match request {}
    }
    pub(super) fn expel_streams_member(
        &self,
        _: &mut Soft,
        _: &mut Turn<'_>,
        _: &Group<Streams>,
        _: &Str,
    ) {
    }
}
