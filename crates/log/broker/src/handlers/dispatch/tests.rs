//! Checks the table against the schema, and the guard against handlers that check no permission.

use std::sync::Arc;

use bytes::Bytes;
use mainstem_access::{Caller, Principal};
use mainstem_protocol::Str;
use mainstem_protocol::messages::{ListGroupsRequest, ListGroupsResponse};

use super::*;
use crate::config::{NodeConfig, STANDARD_AUTHORIZER};
use crate::guard::authorization::ConnectionAccess;
use crate::guard::response_budget::ResponseBudget;
use crate::node::Node;

#[test]
fn supported_apis_are_sorted_and_have_kafkas_versions() {
    assert!(SERVED.is_sorted());
    let produce = range(ApiKey::Produce);
    assert_eq!(
        (produce.advertised_min, produce.min, produce.max),
        (0, 3, 13)
    );
    assert_eq!(range(ApiKey::InitProducerId).max, 5);
}

fn context(node: &Arc<Node>) -> RequestContext {
    let caller = Caller::new(Principal::user("eve"), [127, 0, 0, 1].into());
    RequestContext {
        node: node.clone(),
        core: 0,
        version: 0,
        access: ConnectionAccess::default().for_request(node.authorizer.as_ref(), &caller),
        caller,
        connection: Default::default(),
        credential: None,
        client_id: None,
        origin: Arc::default(),
        tails: Arc::default(),
        client_host: Str::default(),
        listener: node.listeners.0[0].clone(),
        told_host: Str::default(),
        budget: Arc::new(ResponseBudget::new(&node.memory)),
        usage: None,
    }
}

/// Runs a handler that asks for a permission or doesn't, and responds at once or later.
async fn respond(
    node: &Arc<Node>,
    permission: Permission<ListGroupsRequest>,
    asks: bool,
    is_late: bool,
) -> EncodedResponse {
    let handler = move |cx: RequestContext, _| async move {
        let respond = move || {
            if asks {
                let _ = cx.access.to(Operation::Describe);
            }
            ListGroupsResponse::default()
        };
        match is_late {
            true => Staged::pending(async move { respond() }),
            false => Staged::Ready(respond()),
        }
    };
    let (decoder, mut charge) = (
        Decoder::with_budget(Bytes::new(), 1_024),
        node.memory.charge(0),
    );
    match run(context(node), 1, decoder, &mut charge, permission, handler).await? {
        Staged::Ready(response) => response,
        Staged::Pending(response) => response.await,
        Staged::Silent | Staged::Close => panic!("the handler responds"),
    }
}

#[test]
fn a_handler_that_asks_for_no_permission_gets_no_response_out() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = NodeConfig::for_tests(dir.path().to_owned());
    config
        .properties
        .set(&format!("authorizer.class.name={STANDARD_AUTHORIZER}"))
        .unwrap();
    let running = crate::start(config).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    for is_late in [false, true] {
        let respond =
            |permission, asks| runtime.block_on(respond(running.node(), permission, asks, is_late));
        assert!(matches!(
            respond(Permission::Each, false),
            Err(RequestError::Unchecked { .. })
        ));
        assert!(respond(Permission::Each, true).is_ok());
        assert!(respond(Permission::Open, false).is_ok());
    }
    running.stop().unwrap();
}
