//! Frames: an int32 length, a header, a message.

use crate::messages::{RequestHeader as Fields, ResponseHeader};
use crate::{ApiKey, Chunks, DecodeError, Decoder, EncodeError, Encoder, Message, Request, Str};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RequestHeader {
    /// API key as received; it can be unknown.
    pub api_key: i16,
    /// Version as received; it can be unknown.
    pub api_version: i16,
    /// Number that the client chose for the request. The response repeats it.
    pub correlation_id: i32,
    /// The client's name for itself.
    pub client_id: Option<Str>,
}

impl RequestHeader {
    /// The API, if the key is known.
    pub fn api(&self) -> Option<ApiKey> {
        ApiKey::from_code(self.api_key)
    }

    /// Reads the header, which follows the frame's length. Key and version determine its format. The header of an unknown
    /// ApiVersions version is read as flexible, so that the broker can respond (KIP-511).
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let mut peek = decoder.clone();
        let (key, version) = (peek.i16()?, peek.i16()?);
        let form = ApiKey::from_code(key).map_or(1, |api| api.request_header_version(version));
        let fields = Fields::decode(decoder, form)?;
        Ok(Self {
            api_key: fields.request_api_key,
            api_version: fields.request_api_version,
            correlation_id: fields.correlation_id,
            client_id: fields.client_id,
        })
    }

    fn encode(&self, encoder: &mut Encoder) -> Result<(), EncodeError> {
        let form = self
            .api()
            .map_or(1, |api| api.request_header_version(self.api_version));
        let fields = Fields {
            request_api_key: self.api_key,
            request_api_version: self.api_version,
            correlation_id: self.correlation_id,
            client_id: self.client_id.clone(),
        };
        fields.encode(encoder, form)
    }
}

/// Encodes a request as a frame.
pub fn encode_request<R: Request>(
    version: i16,
    correlation_id: i32,
    client_id: Option<Str>,
    request: &R,
) -> Result<Chunks, EncodeError> {
    let header = RequestHeader {
        api_key: R::KEY.code(),
        api_version: version,
        correlation_id,
        client_id,
    };
    let mut encoder = Encoder::with_capacity(256);
    header.encode(&mut encoder)?;
    request.encode(&mut encoder, version)?;
    encoder.finish_frame()
}

/// Encodes a response as a frame.
pub fn encode_response<M: Message>(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    response: &M,
) -> Result<Chunks, EncodeError> {
    let mut encoder = Encoder::with_capacity(256);
    ResponseHeader { correlation_id }.encode(&mut encoder, api.response_header_version(version))?;
    response.encode(&mut encoder, version)?;
    encoder.finish_frame()
}

/// Reads the header of a response frame. Returns the correlation id, and the decoder positioned after the header.
pub fn decode_response_header(
    api: ApiKey,
    version: i16,
    mut decoder: Decoder,
) -> Result<(i32, Decoder), DecodeError> {
    let header = ResponseHeader::decode(&mut decoder, api.response_header_version(version))?;
    Ok((header.correlation_id, decoder))
}
