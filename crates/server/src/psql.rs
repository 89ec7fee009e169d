//! A node's port for PostgreSQL's clients. Until one connects, it has only a thread that waits.

use std::io;

use mainstem_broker::RunningNode;
use mainstem_child::Child;
use mainstem_jobs::{ServicePriority, ServiceThread};
use mainstem_psql::PsqlOptions;

use crate::services::{Socket, asynchronous};

pub(crate) const NAME: &str = "psql";
pub(crate) const USUAL_PORT: u16 = 9432;

/// The service's name, and a URL that `psql` accepts.
pub(crate) fn url(socket: &Socket, node: &RunningNode) -> Option<(&'static str, String)> {
    let endpoint = socket.endpoint(Some(node))?;
    let (_, address) = endpoint.url().split_once("://")?;
    Some((NAME, format!("postgresql://{address}")))
}

pub(crate) fn start(
    socket: Socket,
    queries: &Child,
    node: &RunningNode,
) -> io::Result<Option<ServiceThread>> {
    let Some(listener) = socket.listener else {
        return Ok(None);
    };
    let options = PsqlOptions {
        queries: queries.clone(),
        metadata_changes: node.metadata_changes(),
        gate: node.gate.clone(),
    };
    let thread = ServiceThread::spawn(NAME, ServicePriority::Normal, async move |stop| {
        tokio::select! {
            () = mainstem_psql::serve(asynchronous(listener)?, options) => Ok(()),
            _ = stop => Ok(()),
        }
    });
    thread.map(Some)
}
