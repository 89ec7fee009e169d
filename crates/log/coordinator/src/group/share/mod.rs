//! The records of share groups. No request is served.

use std::collections::BTreeSet;

use mainstem_protocol::messages::{GroupKey, GroupValue};
use mainstem_protocol::{ErrorCode, Str};

use super::modern::{Change, Group, Kind, records_of};
use super::{CommitRequest, Groups, Soft, Turn};

#[derive(Clone, Debug)]
pub enum ShareRequest {}
#[derive(Clone, Debug, PartialEq)]
pub enum ShareReply {}
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Share;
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
records_of!(Share {
    header: ShareGroupMetadataKey => ShareGroupMetadataValue,
    target_epoch: ShareGroupTargetAssignmentMetadataKey => ShareGroupTargetAssignmentMetadataValue,
    other: Other,
    Member: ShareGroupMemberMetadataKey => ShareGroupMemberMetadataValue,
    Target: ShareGroupTargetAssignmentMemberKey => ShareGroupTargetAssignmentMemberValue,
    Current: ShareGroupCurrentMemberAssignmentKey => ShareGroupCurrentMemberAssignmentValue,
});
impl Kind for Share {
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
    pub(super) fn decide_share(
        &self,
        _: &mut Soft,
        _: &mut Turn<'_>,
        request: ShareRequest,
    ) -> Result<ShareReply, super::Refusal> {
        match request {}
    }
    pub(super) fn expel_share_member(
        &self,
        _: &mut Soft,
        _: &mut Turn<'_>,
        _: &Group<Share>,
        _: &Str,
    ) {
    }
}
