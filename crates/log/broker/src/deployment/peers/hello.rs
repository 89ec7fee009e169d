//! Hello: the first request on every connection between nodes. It has Kafka's framing and a private key, and its body is JSON.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::is_recent_release;
use mainstem_protocol::Uuid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const KEY: i16 = 10_000;
/// The version of the frame. The nodes agree on everything else through their cards.
const VERSION: i16 = 0;
/// The version of the cluster's protocol. Its messages are those of [`PREVIOUS_PROTOCOL`].
pub(crate) const PROTOCOL: i16 = 2;
/// That of releases 0.4 and 0.5. Only their registrations tell them apart.
const PREVIOUS_PROTOCOL: i16 = 1;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Purpose {
    /// The exchange of cards. Asks may follow.
    Probe,
    /// Asks the active controller for a place in the cluster.
    Join,
    /// Raft's messages, in one direction.
    Raft,
    /// Requests to the active controller.
    Control,
    /// Requests to the broker.
    Broker,
}

/// What a node says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Card {
    /// New with every start, so that a node knows itself from a copy of its disk.
    #[serde(with = "uuid_text")]
    pub(crate) incarnation: Uuid,
    #[serde(with = "uuid_text")]
    pub(crate) directory: Uuid,
    /// `None` until it belongs to a cluster.
    pub(crate) cluster_id: Option<String>,
    /// The id that it has, or was told to take.
    pub(crate) node_id: Option<i32>,
    /// Where others reach its cluster listener, once it knows.
    pub(crate) address: Option<String>,
    /// The addresses that it was started with.
    pub(crate) listed: Vec<String>,
    /// The addresses of the voters that it has last heard of. They needn't be listed.
    #[serde(default)]
    pub(crate) voters: Vec<String>,
    /// Of the quorum. A recovery raises it.
    #[serde(default)]
    pub(crate) generation: i64,
    /// True if it has a standalone node's data, and so must found the cluster.
    #[serde(default)]
    pub(crate) is_lone: bool,
    /// The controller checks the permissions of forwarded requests, so all nodes must agree on this.
    #[serde(default)]
    pub(crate) has_acls: bool,
    /// Its [`PROTOCOL`].
    #[serde(default)]
    pub(crate) protocol: i16,
}

impl Card {
    /// Refuses a node whose release is too old for a rolling upgrade. The refusal is text, so that the old node can print it too.
    pub(crate) fn check_release(&self, image: Option<&MetadataImage>) -> Result<(), Refusal> {
        let registered = image
            .zip(self.node_id)
            .and_then(|(image, id)| image.broker(id));
        let features = registered.map(|it| it.features.iter().map(|row| &*row.0));
        self.check_features(features)
    }

    fn check_features<'a>(
        &self,
        registered: Option<impl Iterator<Item = &'a str>>,
    ) -> Result<(), Refusal> {
        let is_recent = match self.protocol {
            ..PREVIOUS_PROTOCOL => false,
            PREVIOUS_PROTOCOL => registered.is_none_or(is_recent_release),
            _ => true,
        };
        if is_recent {
            return Ok(());
        }
        let address = self.address.as_deref().unwrap_or("an unknown address");
        Err(Refusal::NotAdmitted(format!(
            "the node at {address} has a release before 0.5, and a rolling upgrade to 0.6 starts only at 0.5; stop all nodes, and then start all of them with 0.6"
        )))
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) purpose: Purpose,
    pub(crate) card: Card,
}

/// The response to [`Hello`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Welcome {
    pub(crate) card: Card,
    pub(crate) refusal: Option<Refusal>,
    /// The epoch of the quorum, as far as the node knows it.
    pub(crate) epoch: i32,
    /// The node id that a Join got.
    pub(crate) joined_as: Option<i32>,
    /// True if a controller answers the node's heartbeats.
    #[serde(default)]
    pub(crate) is_led: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Refusal {
    #[error("it isn't the active controller")]
    NotController,
    #[error("it is still starting")]
    Starting,
    #[error("it belongs to another cluster")]
    OtherCluster,
    #[error("its data directory is a copy of this node's")]
    SameDirectory,
    #[error("it has a cluster key, and this node has none")]
    NeedsKey,
    #[error("only one of the two knows that the quorum was recovered; restart the other")]
    OtherGeneration,
    /// The caller's address, and why a connection to it failed.
    #[error("it can't reach this node at {0}")]
    Unreached(String),
    /// The controller won't ever accept this node.
    #[error("{0}")]
    NotAdmitted(String),
}

/// Why a frame isn't a Hello or its response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HelloError {
    #[error("it isn't a node of a Mainstem cluster")]
    Foreign,
    #[error("its Hello has version {0}, and this node reads only {VERSION}")]
    Version(i16),
    #[error("its Hello is invalid: {0}")]
    Body(#[from] serde_json::Error),
}

/// The frame of a [`Hello`] or a [`Welcome`], without its length.
pub(crate) fn encode(body: &impl Serialize) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_i16(KEY);
    frame.put_i16(VERSION);
    frame.put_slice(&serde_json::to_vec(body).expect("a card has only text and numbers"));
    frame.freeze()
}

pub(crate) fn decode<T: DeserializeOwned>(mut frame: Bytes) -> Result<T, HelloError> {
    match (frame.try_get_i16(), frame.try_get_i16()) {
        (Ok(KEY), Ok(VERSION)) => Ok(serde_json::from_slice(&frame)?),
        (Ok(KEY), Ok(version)) => Err(HelloError::Version(version)),
        _ => Err(HelloError::Foreign),
    }
}

/// An id in Kafka's text form.
pub(crate) mod uuid_text {
    use mainstem_protocol::Uuid;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(id: &Uuid, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(id)
    }

    pub(crate) fn deserialize<'a, D: Deserializer<'a>>(input: D) -> Result<Uuid, D::Error> {
        String::deserialize(input)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_before_the_previous_release_is_told_to_stop_all_nodes() {
        for (release, protocol, feature, is_refused) in [
            ("0.3", 0, None, true),
            ("0.4", 1, Some("metadata.version"), true),
            ("0.5", 1, Some("mainstem.view.groups"), false),
            (
                "0.6, after a full stop of 0.4",
                2,
                Some("metadata.version"),
                false,
            ),
        ] {
            let card = Card {
                protocol,
                ..Card::default()
            };
            let refusal = card.check_features(feature.map(std::iter::once)).err();
            let has_advice = refusal.map(|it| it.to_string().contains("stop all nodes"));
            assert_eq!(has_advice, is_refused.then_some(true), "{release}");
        }
    }
}
