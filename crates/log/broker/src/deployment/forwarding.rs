//! Changes of the metadata on a member of a cluster. They go to the active controller in an Envelope (KIP-590).

use std::net::{IpAddr, Ipv4Addr};

use bytes::Bytes;
use mainstem_access::{Caller, Delegation, Grant, Principal};
use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::{TopicDefaults, create_topics};
use mainstem_protocol::frame::{decode_response_header, encode_request};
use mainstem_protocol::limits::STRING_BYTES_MAX;
use mainstem_protocol::messages::{
    CreateTopicsRequest, CreateTopicsResponse, DefaultPrincipalData, EnvelopeRequest,
    EnvelopeResponse,
};
use mainstem_protocol::{Decoder, EncodeError, Encoder, ErrorCode, Message, Request, Str};

use super::Deployment;
use crate::deployment::peers::is_not_controller;
use crate::runtime::clock::random_uuid;

/// The bytes of a frame's length.
pub(crate) const LENGTH_BYTES: usize = 4;
/// The type of a principal whose name is a whole [`Delegation`]. No client can have it.
///
/// A name that is too long for a string is empty, and its text follows the principal.
const DELEGATION: &str = "Delegation";

/// On whose behalf, and in which version, a request is forwarded.
pub(crate) struct Sender<'a> {
    pub(crate) caller: &'a Caller,
    pub(crate) grants: Vec<Grant>,
    pub(crate) client_id: Option<Str>,
    pub(crate) version: i16,
}

impl Deployment {
    /// Creates topics for the node itself. Returns once the image has them.
    pub(crate) async fn create_topics(
        &self,
        request: CreateTopicsRequest,
        defaults: TopicDefaults,
    ) -> Result<CreateTopicsResponse, ErrorCode> {
        if self.is_member() {
            let sender = Sender {
                caller: &Caller::new(Principal::node(), Ipv4Addr::LOCALHOST.into()),
                grants: Vec::new(),
                client_id: None,
                version: CreateTopicsRequest::MAX_VERSION,
            };
            return self.forward(sender, &request).await;
        }
        let decide = move |image: &MetadataImage| {
            create_topics(image, &request, defaults, &mut random_uuid, &|_| true)
        };
        self.change(None, decide).await
    }

    /// Has the active controller handle a request. Then waits for this node's image, so that the client finds its change here.
    pub(crate) async fn forward<Q: Request>(
        &self,
        sender: Sender<'_>,
        request: &Q,
    ) -> Result<Q::Response, ErrorCode> {
        let peers = self.peers().ok_or(ErrorCode::NotController)?;
        let version = sender.version;
        let frame = encode_request(version, 0, sender.client_id.clone(), request);
        let envelope = frame.and_then(|frame| wrap(sender, &frame.to_bytes()));
        let envelope = envelope.map_err(|_| ErrorCode::InvalidRequest)?;
        let unwrap = |response: &EnvelopeResponse| {
            let decoder = Decoder::new(response.response_data.clone()?);
            let (_, mut decoder) = decode_response_header(Q::KEY, version, decoder).ok()?;
            Q::Response::decode(&mut decoder, version).ok()
        };
        let is_answer = |response: &EnvelopeResponse| {
            !is_not_controller(response)
                && !unwrap(response).is_some_and(|inner| is_not_controller(&inner))
        };
        let response = peers.ask_controller_until(&envelope, 0, &is_answer).await?;
        // The change is committed. A late image isn't worth an error.
        self.catch_up().await;
        unwrap(&response).ok_or(ErrorCode::UnknownServerError)
    }
}

fn wrap(sender: Sender<'_>, frame: &Bytes) -> Result<EnvelopeRequest, EncodeError> {
    let (caller, grants) = (sender.caller.clone(), sender.grants);
    let principal = match grants.is_empty() {
        true => caller.principal.to_string(),
        false => format!("{DELEGATION}:{}", Delegation { caller, grants }),
    };
    let (kind, name) = principal.split_once(':').unwrap_or_default();
    let (name, rest) = match kind == DELEGATION && name.len() > STRING_BYTES_MAX {
        true => ("", name),
        false => (name, ""),
    };
    let data = DefaultPrincipalData {
        type_: Str::from(kind),
        name: Str::from(name),
        token_authenticated: false,
    };
    let mut encoder = Encoder::new();
    encoder.put_i16(0);
    data.encode(&mut encoder, 0)?;
    encoder.put_slice(rest.as_bytes());
    Ok(EnvelopeRequest {
        request_data: frame.slice(LENGTH_BYTES..),
        request_principal: Some(encoder.finish().to_bytes()),
        client_host_address: match sender.caller.address {
            IpAddr::V4(address) => Bytes::copy_from_slice(&address.octets()),
            IpAddr::V6(address) => Bytes::copy_from_slice(&address.octets()),
        },
    })
}

/// The client on whose behalf an Envelope was sent. `None` if the Envelope is invalid.
pub(crate) fn caller_of(envelope: &EnvelopeRequest) -> Option<Delegation> {
    let mut decoder = Decoder::new(envelope.request_principal.clone()?);
    let version = decoder.i16().ok().filter(|version| *version == 0)?;
    let data = DefaultPrincipalData::decode(&mut decoder, version).ok()?;
    if data.type_ == DELEGATION {
        return match data.name.as_str() {
            "" => Delegation::parse(str::from_utf8(&decoder.rest()).ok()?),
            name => Delegation::parse(name),
        };
    }
    let octets = &envelope.client_host_address[..];
    let address = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    let address = address
        .or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from))
        .ok()?;
    let principal = Principal::stored(&format!("{}:{}", data.type_, data.name));
    let (caller, grants) = (Caller::new(principal, address), Vec::new());
    Some(Delegation { caller, grants })
}
