//! BrokerHeartbeat (key 63), with what the cluster's protocol adds after the request and the response.
//!
//! A decoder leaves unknown bytes after a message alone. So later versions can add further fields at the end.

use mainstem_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use mainstem_protocol::{
    ApiKey, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Uuid,
};

use crate::health::UnhealthyReason;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Heartbeat {
    pub request: BrokerHeartbeatRequest,
    pub report: NodeReport,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct HeartbeatResponse {
    pub response: BrokerHeartbeatResponse,
    /// The offset of the controller's last committed record.
    pub metadata_offset: i64,
    /// True unless most nodes have the clock of the report.
    pub doubts_clock: bool,
}

/// What a node has seen of itself and of others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// Of its disk.
    pub ailment: Option<UnhealthyReason>,
    /// True if its disk has just been slow, which may or may not become an ailment.
    pub is_strained: bool,
    pub clock_ms: i64,
    /// The leaders that it can't connect to.
    pub unreached: Vec<i32>,
    /// Its replicas that have no leader, or are broken.
    pub replicas: Vec<ReplicaReport>,
    /// Its replicas that work, but have corruption that isn't repaired. Each has its topic's id and its index.
    pub damaged: Vec<(Uuid, i32)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaReport {
    /// The topic's id, and the index.
    pub partition: (Uuid, i32),
    /// The epoch without a leader, in which its log can't change. For a broken replica, the last one in which it may have fetched.
    pub leader_epoch: i32,
    /// `None` if it is broken: its log can't be opened, or has damage that can't be repaired.
    pub log: Option<LogEnd>,
}

/// Enough of a log to tell whether it continues another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEnd {
    pub log_start: i64,
    /// The first offset that isn't safe.
    pub end: i64,
    /// Its latest epochs that have records below `end`, each with its first offset. They ascend.
    pub epochs: Vec<(i32, i64)>,
    pub doubt: LossRisk,
}

/// Why a log may lack records that the controller takes it to have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossRisk {
    /// It has been in sync since its node started.
    #[default]
    None,
    /// It was read from the disk, and no leader has checked it since.
    Restarted,
    /// Its end was cut, as a torn write or as damage.
    Cut,
}

const DOUBTS: [LossRisk; 3] = [LossRisk::None, LossRisk::Restarted, LossRisk::Cut];

impl NodeReport {
    fn decode(from: &mut Decoder) -> Result<Self, DecodeError> {
        let (ailment, clock_ms, unreached) = (from.i8()?, from.i64()?, from.array_i32(true)?);
        let replicas = (0..from.uvarint()?).map(|_| ReplicaReport::decode(from));
        let replicas = replicas.collect::<Result<_, _>>()?;
        let (topics, indexes) = (from.array_uuid(true)?, from.array_i32(true)?);
        Ok(Self {
            ailment: by_code(&UnhealthyReason::ALL, ailment),
            is_strained: !from.is_empty() && from.i8()? != 0,
            clock_ms,
            unreached,
            replicas,
            damaged: topics.into_iter().zip(indexes).collect(),
        })
    }

    fn encode(&self, to: &mut Encoder) -> Result<(), EncodeError> {
        to.put_i8(self.ailment.map_or(-1, |it| it as i8));
        to.put_i64(self.clock_ms);
        to.put_array_i32(&self.unreached, true)?;
        to.put_uvarint(u32::try_from(self.replicas.len()).expect("a node has fewer replicas"));
        self.replicas.iter().try_for_each(|it| it.encode(to))?;
        let (topics, indexes): (Vec<_>, Vec<_>) = self.damaged.iter().copied().unzip();
        to.put_array_uuid(&topics, true)?;
        to.put_array_i32(&indexes, true)?;
        to.put_i8(self.is_strained.into());
        Ok(())
    }
}

impl ReplicaReport {
    fn decode(from: &mut Decoder) -> Result<Self, DecodeError> {
        let (partition, leader_epoch) = ((from.uuid()?, from.i32()?), from.i32()?);
        let log = by_code(&DOUBTS, from.i8()?).map(|doubt| {
            let (log_start, end) = (from.i64()?, from.i64()?);
            let (epochs, starts) = (from.array_i32(true)?, from.array_i64(true)?);
            Ok(LogEnd {
                log_start,
                end,
                epochs: epochs.into_iter().zip(starts).collect(),
                doubt,
            })
        });
        Ok(Self {
            partition,
            leader_epoch,
            log: log.transpose()?,
        })
    }

    fn encode(&self, to: &mut Encoder) -> Result<(), EncodeError> {
        to.put_uuid(self.partition.0);
        to.put_i32(self.partition.1);
        to.put_i32(self.leader_epoch);
        to.put_i8(self.log.as_ref().map_or(-1, |it| it.doubt as i8));
        let Some(log) = &self.log else {
            return Ok(());
        };
        to.put_i64(log.log_start);
        to.put_i64(log.end);
        let (epochs, starts): (Vec<_>, Vec<_>) = log.epochs.iter().copied().unzip();
        to.put_array_i32(&epochs, true)?;
        to.put_array_i64(&starts, true)
    }
}

fn by_code<T: Copy>(all: &[T], code: i8) -> Option<T> {
    all.get(usize::try_from(code).ok()?).copied()
}

impl Message for Heartbeat {
    const NAME: &'static str = BrokerHeartbeatRequest::NAME;
    const MIN_VERSION: i16 = BrokerHeartbeatRequest::MIN_VERSION;
    const MAX_VERSION: i16 = BrokerHeartbeatRequest::MAX_VERSION;
    const FLEXIBLE_FROM: i16 = BrokerHeartbeatRequest::FLEXIBLE_FROM;

    fn decode(from: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        Ok(Self {
            request: BrokerHeartbeatRequest::decode(from, version)?,
            report: NodeReport::decode(from)?,
        })
    }

    fn encode(&self, to: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        self.request.encode(to, version)?;
        self.report.encode(to)
    }
}

impl Request for Heartbeat {
    const KEY: ApiKey = ApiKey::BrokerHeartbeat;
    type Response = HeartbeatResponse;
}

impl Message for HeartbeatResponse {
    const NAME: &'static str = BrokerHeartbeatResponse::NAME;
    const MIN_VERSION: i16 = BrokerHeartbeatResponse::MIN_VERSION;
    const MAX_VERSION: i16 = BrokerHeartbeatResponse::MAX_VERSION;
    const FLEXIBLE_FROM: i16 = BrokerHeartbeatResponse::FLEXIBLE_FROM;

    fn decode(from: &mut Decoder, version: i16) -> Result<Self, DecodeError> {
        let response = BrokerHeartbeatResponse::decode(from, version)?;
        // A refusal has only Kafka's fields.
        if response.error_code != 0 {
            return Ok(Self {
                response,
                ..Self::default()
            });
        }
        Ok(Self {
            response,
            metadata_offset: from.i64()?,
            doubts_clock: from.i8()? != 0,
        })
    }

    fn encode(&self, to: &mut Encoder, version: i16) -> Result<(), EncodeError> {
        self.response.encode(to, version)?;
        to.put_i64(self.metadata_offset);
        to.put_i8(self.doubts_clock.into());
        Ok(())
    }
}
