//! The table of routes. It yields both the router and the OpenAPI document.

use axum::extract::Request;
use axum::handler::Handler;
use axum::middleware::from_fn_with_state;
use axum::response::Response;
use axum::{Extension, Router};
use serde_json::Value;
use tower_service::Service;

use super::need::{self, Need};
use super::openapi::{self, Described, Endpoint};

#[derive(Default)]
pub(crate) struct Routes {
    router: Router,
    endpoints: Vec<Endpoint>,
}

macro_rules! methods {
    ($($method:ident)*) => {$(
        pub(crate) fn $method<H, T, Inputs>(mut self, path: &'static str, need: Need, summary: &'static str, handler: H) -> Self
        where
            H: Handler<T, ()> + Described<Inputs>,
            T: 'static,
        {
            self.endpoints.push(Endpoint { method: stringify!($method), path, summary, describe: H::describe });
            let checked = axum::routing::$method(handler).route_layer(from_fn_with_state(need, need::check));
            self.router = self.router.route(path, checked);
            self
        }
    )*};
}

impl Routes {
    methods!(get post put delete);

    /// Gives the routes so far a resource's own state. Handlers take it as an [`Extension`].
    pub(crate) fn with<T: Clone + Send + Sync + 'static>(mut self, state: T) -> Self {
        self.router = self.router.layer(Extension(state));
        self
    }

    pub(crate) fn merge(mut self, other: Self) -> Self {
        self.router = self.router.merge(other.router);
        self.endpoints.extend(other.endpoints);
        self
    }

    pub(crate) fn openapi(&self) -> Value {
        openapi::document(&self.endpoints)
    }

    pub(crate) fn router(self) -> Router {
        self.router
    }
}

/// Sends a request to a router in this process.
pub(crate) async fn call(mut router: Router, request: Request) -> Response {
    let Ok(response) = router.call(request).await;
    response
}
