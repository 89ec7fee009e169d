//! SaslAuthenticate (key 36), when no login is due. `net::login` handles the others.

use mainstem_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};

pub(crate) async fn handle(
    _: RequestContext,
    _: SaslAuthenticateRequest,
) -> Staged<SaslAuthenticateResponse> {
    let message = "SaslAuthenticate request received after successful authentication";
    Staged::Ready(SaslAuthenticateResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        error_message: Some(Str::from_static(message)),
        ..SaslAuthenticateResponse::default()
    })
}
