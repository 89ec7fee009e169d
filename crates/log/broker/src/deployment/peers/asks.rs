//! What replicas ask each other, whoever leads. Version 1 of the cluster's protocol has it, on the connection of a Probe.

use bytes::Bytes;
use mainstem_protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::Peers;
use super::hello::{Purpose, uuid_text};
use super::limits::CALL;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ask {
    /// The response has an offset for each replica, as JSON: everything below it is compacted.
    Compacted(Vec<Named>),
    /// The response has sound, committed batches from this offset on.
    Batches(Named, i64),
    /// What the leader sent from this offset on looks damaged. The response is empty.
    Suspect(Named, i64),
}

/// A partition.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Named(#[serde(with = "uuid_text")] pub(crate) Uuid, pub(crate) i32);

impl From<(Uuid, i32)> for Named {
    fn from((topic, index): (Uuid, i32)) -> Self {
        Self(topic, index)
    }
}

impl Peers {
    /// `None` if the node doesn't answer, or speaks only version 0.
    pub(crate) async fn ask(&self, broker_id: i32, ask: &Ask) -> Option<Bytes> {
        let mut link = self.dial(broker_id, Purpose::Probe).await.ok();
        let link = link.as_mut().filter(|link| link.version() >= 1)?;
        let frame = serde_json::to_vec(ask).expect("an ask has only text and numbers");
        link.exchange(frame.into(), CALL).await.ok()
    }
}
