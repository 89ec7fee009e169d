//! How the messages of a login look on the wire.

use bytes::Bytes;
use mainstem_protocol::frame::{RequestHeader, encode_response};
use mainstem_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use mainstem_protocol::{ApiKey, Chunks, Decoder, Encoder, ErrorCode, Message, Request, Str};

use super::Failure;
use crate::config::Offer;
use crate::limits::LOGIN_DECODE_BYTES_MAX;

/// How tokens are sent. The version of SaslHandshake decides.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    /// Version 0: a frame is a token.
    Bare,
    /// In SaslAuthenticate (KIP-152).
    Requests,
}

/// A token, and the header of the request that carried it.
pub(super) struct Token {
    pub(super) bytes: Bytes,
    header: Option<RequestHeader>,
}

pub(super) struct Handshake {
    pub(super) mechanism: Str,
    header: RequestHeader,
}

/// The key and the version of a request, without decoding its header.
pub(super) fn api_of(frame: &[u8]) -> Option<(ApiKey, i16)> {
    let [key_high, key_low, version_high, version_low] = *frame.first_chunk()?;
    let api = ApiKey::from_code(i16::from_be_bytes([key_high, key_low]))?;
    Some((api, i16::from_be_bytes([version_high, version_low])))
}

impl Handshake {
    pub(super) fn read(frame: &Bytes) -> Result<Self, Failure> {
        let (header, SaslHandshakeRequest { mechanism }) = decode(frame)?;
        Ok(Self { mechanism, header })
    }

    pub(super) fn framing(&self) -> Framing {
        match self.header.api_version {
            0 => Framing::Bare,
            _ => Framing::Requests,
        }
    }

    pub(super) fn respond(&self, code: ErrorCode, offers: &[Offer]) -> Result<Chunks, Failure> {
        let name = |offer: &Offer| Str::from_static(offer.mechanism.name());
        let response = SaslHandshakeResponse {
            error_code: code.code(),
            mechanisms: offers.iter().map(name).collect(),
        };
        encode::<SaslHandshakeRequest>(&self.header, &response)
    }
}

impl Token {
    pub(super) fn read(framing: Framing, frame: &Bytes) -> Result<Self, Failure> {
        let (header, bytes) = match framing {
            Framing::Bare => (None, frame.clone()),
            Framing::Requests => {
                let (header, SaslAuthenticateRequest { auth_bytes }) = decode(frame)?;
                (Some(header), auth_bytes)
            }
        };
        Ok(Self { bytes, header })
    }

    pub(super) fn accept(&self, token: Vec<u8>, session_ms: i64) -> Result<Chunks, Failure> {
        let Some(header) = &self.header else {
            let mut encoder = Encoder::new();
            encoder.put_slice(&token);
            return Ok(encoder.finish_frame()?);
        };
        let response = SaslAuthenticateResponse {
            auth_bytes: token.into(),
            session_lifetime_ms: session_ms,
            ..SaslAuthenticateResponse::default()
        };
        encode::<SaslAuthenticateRequest>(header, &response)
    }

    /// Returns `None` for a bare token, which has no way to report an error.
    pub(super) fn refuse(&self, message: String) -> Option<Chunks> {
        let response = SaslAuthenticateResponse {
            error_code: ErrorCode::SaslAuthenticationFailed.code(),
            error_message: Some(Str::from(message)),
            ..SaslAuthenticateResponse::default()
        };
        encode::<SaslAuthenticateRequest>(self.header.as_ref()?, &response).ok()
    }
}

fn decode<Q: Request>(frame: &Bytes) -> Result<(RequestHeader, Q), Failure> {
    let versions = Q::KEY.min_version()..=Q::KEY.max_version();
    let expected =
        api_of(frame).filter(|(api, version)| *api == Q::KEY && versions.contains(version));
    let (_, version) = expected.ok_or(Failure::Unexpected { expected: Q::KEY })?;
    let mut decoder = Decoder::with_budget(frame.clone(), LOGIN_DECODE_BYTES_MAX);
    let header = RequestHeader::decode(&mut decoder)?;
    Ok((header, Q::decode(&mut decoder, version)?))
}

fn encode<Q: Request>(header: &RequestHeader, response: &impl Message) -> Result<Chunks, Failure> {
    let (version, id) = (header.api_version, header.correlation_id);
    Ok(encode_response(Q::KEY, version, id, response)?)
}
