//! What replicas ask each other, whoever leads. It uses the connection of a Probe.

use bytes::Bytes;
use mainstem_protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::hello::{Purpose, uuid_text};
use super::limits::CALL;
use super::{Link, Peers};

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ask {
    /// The response has an offset for each replica, as JSON: everything below it is compacted.
    Compacted(Vec<Named>),
    /// The response has sound, committed batches from this offset on.
    Batches(Named, i64),
    /// What the leader sent from this offset on looks corrupt. The response is empty.
    Suspect(Named, i64),
    /// The response is a snapshot of the producers below this offset.
    Producers(Named, i64),
    /// The active controller moves the start of a tiered partition. The response is empty unless that has succeeded.
    Trim(Named, i64),
    /// The connection then carries the steps of a backup. The response is empty.
    Backup,
}

/// A partition.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Named(#[serde(with = "uuid_text")] pub(crate) Uuid, pub(crate) i32);

impl From<(Uuid, i32)> for Named {
    fn from((topic, index): (Uuid, i32)) -> Self {
        Self(topic, index)
    }
}

impl From<Named> for (Uuid, i32) {
    fn from(Named(topic, index): Named) -> Self {
        (topic, index)
    }
}

impl Peers {
    /// `None` if the node doesn't answer.
    pub(crate) async fn ask(&self, broker_id: i32, ask: &Ask) -> Option<Bytes> {
        self.dial_for_asks(broker_id).await?.ask(ask).await
    }

    pub(crate) async fn dial_for_asks(&self, broker_id: i32) -> Option<Link> {
        self.dial(broker_id, Purpose::Probe).await.ok()
    }
}

impl Link {
    pub(crate) async fn ask(&mut self, ask: &impl Serialize) -> Option<Bytes> {
        let frame = serde_json::to_vec(ask).expect("an ask has only text and numbers");
        self.exchange(frame.into(), CALL).await.ok()
    }
}
