//! The part of the port that runs in the process for queries: everything after the login.

use std::io;
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use mainstem_child::{Parent, Visit};
use mainstem_client::ClusterOptions;
use mainstem_sql::Files;

use crate::connection::Connection;
use crate::error::PsqlError;
use crate::options::SessionOptions;
use crate::relay::{CLOSED, Purpose, halves};
use crate::seats::Seats;

pub struct Sessions {
    options: SessionOptions,
    seats: Seats,
}

impl Sessions {
    pub fn new(cluster: ClusterOptions, files: Files, node: Arc<Parent>) -> Self {
        crate::catalog::note_start();
        Self {
            options: SessionOptions {
                cluster,
                files,
                node,
            },
            seats: Seats::default(),
        }
    }

    /// Serves one client. It needs a thread of its own, because planning blocks.
    pub fn attend(&self, visit: Visit) -> LocalBoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let settings = match serde_json::from_value(visit.request)? {
                Purpose::Session(settings) => settings,
                Purpose::Cancel(key) => {
                    self.seats.cancel(key);
                    return Ok(());
                }
            };
            let (mut input, mut output) = halves(Box::new(visit.stream));
            let talk = async {
                let seat = self.seats.take(&visit.rights)?;
                Connection::new(&self.options, visit.rights, seat, settings, &mut output)
                    .serve(&mut input)
                    .await
            };
            match talk.await {
                Ok(()) => {}
                Err(PsqlError::Io(error)) => return Err(error),
                Err(error) => output.fatal(&error).map_err(io::Error::other)?,
            }
            output.forward(CLOSED, &[]);
            output.write().await
        })
    }
}
