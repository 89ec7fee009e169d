//! The records of modern groups, in Apache Kafka's format: types 3 to 23 of `__consumer_offsets`.
//!
//! Invariant: a record is always decoded from its own bytes. So the state never keeps a request or a batch in memory, and a decision applies
//! exactly what a later load reads.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use mainstem_protocol::Str;
use mainstem_protocol::messages::{GroupKey, GroupValue};

use super::Change;
use crate::group::consumer::Consumer;
use crate::group::share::Share;
use crate::group::streams::Streams;
use crate::group::{GroupType, RecordError};
use crate::limits::MODERN_RECORD_BYTES;

/// All values have one version. Apache Kafka adds tagged fields.
const VERSION: i16 = 0;

/// The records of one type of group. [`records_of`] implements it.
pub(crate) trait Codec: Sized {
    const TYPE: GroupType;

    /// The group epoch, and what it was raised for.
    type Header: Clone + Debug + PartialEq;
    type Member: Clone + Debug + PartialEq;
    type Target: Clone + Debug + PartialEq;
    type Current: Clone + Debug + PartialEq;
    /// The records that only this type has.
    type Other: Clone + Debug + PartialEq;

    fn group_epoch(header: &Self::Header) -> i32;

    fn to_record(group: Str, change: Change<Self>) -> (GroupKey, Option<GroupValue>);

    /// The group and its change. `None` if the record is of another type; `value` is then left as it is.
    fn from_record(key: &GroupKey, value: &mut Option<GroupValue>) -> Option<(Str, Change<Self>)>;

    /// The change of a record that was written for this type.
    fn change_of(record: &ModernRecord) -> &Change<Self>;
}

#[derive(Debug, PartialEq)]
pub(crate) enum AnyChange {
    Consumer(Change<Consumer>),
    Share(Change<Share>),
    Streams(Change<Streams>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct ModernRecord {
    key: Bytes,
    value: Option<Bytes>,
    decoded: Arc<(Str, AnyChange)>,
}

impl ModernRecord {
    pub(super) fn new<K: Codec>(group: &Str, change: Change<K>) -> Result<Self, RecordError> {
        let (key, value) = K::to_record(group.clone(), change);
        let value = value.map(|value| value.encode_value(VERSION)).transpose()?;
        let record = Self::decode(&key.encode_key()?, value.as_deref())?;
        Ok(record.expect("a type reads the records that it writes"))
    }

    /// `None` if the record belongs to no modern group.
    pub(crate) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, RecordError> {
        let (key, value) = (
            Bytes::copy_from_slice(key),
            value.map(Bytes::copy_from_slice),
        );
        let (name, mut fields) = fields(&key, value.as_ref())?;
        let decoded = if let Some((group, change)) = Consumer::from_record(&name, &mut fields) {
            (group, AnyChange::Consumer(change))
        } else if let Some((group, change)) = Share::from_record(&name, &mut fields) {
            (group, AnyChange::Share(change))
        } else if let Some((group, change)) = Streams::from_record(&name, &mut fields) {
            (group, AnyChange::Streams(change))
        } else {
            return Ok(None);
        };
        let decoded = Arc::new(decoded);
        Ok(Some(Self {
            key,
            value,
            decoded,
        }))
    }

    pub(crate) fn encoded(&self) -> (Bytes, Option<Bytes>) {
        (self.key.clone(), self.value.clone())
    }

    /// The key and the value, as Apache Kafka defines them.
    pub fn fields(&self) -> (GroupKey, Option<GroupValue>) {
        fields(&self.key, self.value.as_ref()).expect("the record was decoded before")
    }

    pub fn group(&self) -> &Str {
        &self.decoded.0
    }

    pub(crate) fn change(&self) -> &AnyChange {
        &self.decoded.1
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.value.is_none()
    }

    /// The most bytes that the record takes in a batch.
    pub(crate) fn bytes(&self) -> usize {
        MODERN_RECORD_BYTES + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

fn fields(
    key: &Bytes,
    value: Option<&Bytes>,
) -> Result<(GroupKey, Option<GroupValue>), RecordError> {
    let key = GroupKey::decode_key(key.clone())?;
    let value = value.map(|value| GroupValue::decode_value(key.kind(), value.clone()));
    Ok((key, value.transpose()?))
}

/// Implements [`Codec`] from the names of the generated keys and values. The type of the other records has `into_record` and `from_record` too.
macro_rules! records_of {
    ($kind:ident {
        header: $header_key:ident => $header:ident,
        target_epoch: $epoch_key:ident => $epoch:ident,
        other: $other:ty,
        $($part:ident: $key:ident => $value:ident,)+
    }) => {
        const _: () = {
            use std::sync::Arc;

            use mainstem_protocol::Str;
            use mainstem_protocol::messages::{self, GroupKey, GroupValue};
            use $crate::group::GroupType;
            use $crate::group::modern::{AnyChange, Change, Codec, ModernRecord, TargetEpoch};

            impl Codec for $kind {
                const TYPE: GroupType = GroupType::$kind;

                type Header = messages::$header;
                $(type $part = messages::$value;)+
                type Other = $other;

                fn group_epoch(header: &Self::Header) -> i32 {
                    header.epoch
                }

                fn to_record(group_id: Str, change: Change<Self>) -> (GroupKey, Option<GroupValue>) {
                    match change {
                        Change::Header(value) => {
                            (messages::$header_key { group_id }.into(), value.map(Into::into))
                        }
                        Change::TargetEpoch(target) => {
                            let value = target.map(|target| messages::$epoch {
                                assignment_epoch: target.epoch,
                                assignment_timestamp: target.at_ms,
                            });
                            (messages::$epoch_key { group_id }.into(), value.map(Into::into))
                        }
                        $(Change::$part(member_id, value) => (
                            messages::$key { group_id, member_id }.into(),
                            value.map(|value| Arc::unwrap_or_clone(value).into()),
                        ),)+
                        Change::Other(other) => other.into_record(group_id),
                    }
                }

                fn from_record(key: &GroupKey, value: &mut Option<GroupValue>) -> Option<(Str, Change<Self>)> {
                    Some(match key {
                        GroupKey::$header_key(key) => {
                            let header = match value.take() {
                                Some(GroupValue::$header(value)) => Some(value),
                                _ => None,
                            };
                            (key.group_id.clone(), Change::Header(header))
                        }
                        GroupKey::$epoch_key(key) => {
                            let target = match value.take() {
                                Some(GroupValue::$epoch(value)) => Some(TargetEpoch {
                                    epoch: value.assignment_epoch,
                                    at_ms: value.assignment_timestamp,
                                }),
                                _ => None,
                            };
                            (key.group_id.clone(), Change::TargetEpoch(target))
                        }
                        $(GroupKey::$key(key) => {
                            let value = match value.take() {
                                Some(GroupValue::$value(value)) => Some(Arc::new(value)),
                                _ => None,
                            };
                            (key.group_id.clone(), Change::$part(key.member_id.clone(), value))
                        })+
                        _ => {
                            let (group, other) = <$other>::from_record(key, value)?;
                            (group, Change::Other(other))
                        }
                    })
                }

                fn change_of(record: &ModernRecord) -> &Change<Self> {
                    match record.change() {
                        AnyChange::$kind(change) => change,
                        _ => unreachable!("each key belongs to one type"),
                    }
                }
            }
        };
    };
}
pub(crate) use records_of;
