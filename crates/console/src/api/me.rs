//! What this console is connected to. Pages need it to show commands.

use axum::extract::State;
use schemars::JsonSchema;
use serde::Serialize;

use crate::Console;
use crate::http::{ApiError, Json, Routes};

pub(super) fn routes(routes: Routes) -> Routes {
    routes.get(
        "/api/me",
        "Show the version, and what the console is connected to.",
        me,
    )
}

#[derive(Serialize, JsonSchema)]
struct Me {
    version: &'static str,
    bootstrap: String,
    /// Null if there is no schema registry.
    registry_url: Option<String>,
    /// Null if there is no Connect.
    connect_url: Option<String>,
}

async fn me(State(console): State<Console>) -> Result<Json<Me>, ApiError> {
    let options = console.options();
    Ok(Json(Me {
        version: env!("CARGO_PKG_VERSION"),
        bootstrap: options.cluster.bootstrap.clone(),
        registry_url: options
            .registry_url
            .as_deref()
            .map(mainstem_sql::hide_passwords),
        connect_url: options
            .connect_url
            .as_deref()
            .map(mainstem_sql::hide_passwords),
    }))
}
