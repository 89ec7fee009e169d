//! SaslHandshake (key 17), when no login is due. `net::login` handles the others.

use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

use crate::handlers::context::{RequestContext, Staged};

pub(crate) async fn handle(
    _: RequestContext,
    _: SaslHandshakeRequest,
) -> Staged<SaslHandshakeResponse> {
    Staged::Ready(SaslHandshakeResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        mechanisms: Vec::new(),
    })
}
