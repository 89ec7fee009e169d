//! What the controller stores about the nodes' health, and its latest events.
//!
//! Both are properties of a private kind of resource. So every node has them.

use std::fmt;

use mainstem_access::own_names::PrivateResource;
use mainstem_protocol::Str;
use mainstem_protocol::messages::{ConfigRecord, MetadataRecord};

/// The resource with the ailment of each node that has one, by node id.
pub const AILMENTS: &str = "ailments";
/// The resource with the latest [`ControllerEvent`]s, by their offset in the metadata log.
pub const EVENTS: &str = "events";

/// Why a node leads only what no healthy node can.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnhealthyReason {
    FailedDisk,
    HangingDisk,
    FullDisk,
    SlowDisk,
    /// It reaches the controller, but other nodes can't connect to it.
    Unreachable,
    WrongClock,
}

impl UnhealthyReason {
    /// In the order of their codes in a heartbeat.
    pub const ALL: [Self; 6] = [
        Self::FailedDisk,
        Self::HangingDisk,
        Self::FullDisk,
        Self::SlowDisk,
        Self::Unreachable,
        Self::WrongClock,
    ];

    /// Its name in the metadata and in metrics.
    pub fn name(self) -> &'static str {
        self.words().0
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    /// What an operator should do.
    pub fn remedy(self) -> &'static str {
        self.words().2
    }

    #[rustfmt::skip]
    fn words(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::FailedDisk => ("failed-disk", "a write or a sync of its disk has failed", "Check the disk, and then restart the node or replace the disk."),
            Self::HangingDisk => ("hanging-disk", "its disk doesn't respond", "Check the disk. The node returns once it responds."),
            Self::FullDisk => ("full-disk", "its disk is full", "Free space on the disk, or enlarge it. The node returns once there is room."),
            Self::SlowDisk => ("slow-disk", "its disk is slow", "Check the disk, and what else uses it. The node returns once its syncs are quick."),
            Self::Unreachable => ("unreachable", "other nodes can't connect to it", "Check the firewall and the address of its cluster listener. Connections also time out if the nodes are short of CPU time."),
            Self::WrongClock => ("wrong-clock", "its clock differs from those of the other nodes", "Set the machine's clock, and run an NTP client."),
        }
    }

    /// True if `acks=all` would wait for the node. It then leaves the ISRs that can spare it.
    pub fn delays_writes(self) -> bool {
        self <= Self::SlowDisk
    }

    /// True if the node can't even follow. It is then fenced, if the cluster can spare it.
    pub fn is_grave(self) -> bool {
        self <= Self::HangingDisk
    }
}

impl fmt::Display for UnhealthyReason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.words().1)
    }
}

/// A decision of the controller, for people to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerEvent {
    /// By the controller's clock.
    pub time_ms: i64,
    /// `controller`, `start`, `stop`, `fence`, `unfence`, `health`, `election` or `isr`.
    pub kind: String,
    /// What has happened, and why.
    pub text: String,
}

impl ControllerEvent {
    /// Reads the value of a property of [`EVENTS`].
    pub fn parse(value: &str) -> Option<Self> {
        let (time, rest) = value.split_once(' ')?;
        let (kind, text) = rest.split_once(' ')?;
        Some(Self {
            time_ms: time.parse().ok()?,
            kind: kind.to_owned(),
            text: text.to_owned(),
        })
    }

    pub(crate) fn value(&self) -> String {
        format!("{} {} {}", self.time_ms, self.kind, self.text)
    }
}

pub(crate) fn record(resource: &'static str, name: Str, value: Option<Str>) -> MetadataRecord {
    let record = ConfigRecord {
        resource_type: PrivateResource::ClusterState.id(),
        resource_name: Str::from_static(resource),
        name,
        value,
    };
    record.into()
}

pub(crate) fn ailment_record(node: i32, ailment: Option<UnhealthyReason>) -> MetadataRecord {
    let value = ailment.map(|it| Str::from_static(it.name()));
    record(AILMENTS, Str::from(node.to_string()), value)
}
