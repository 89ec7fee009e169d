//! Change data capture from PostgreSQL, in Debezium's format.
//!
//! Invariant: the topics hold the copied rows exactly as they were at the stored [`position::Position`]. Otherwise the status names a [`drift::Drift`].
//!
//! `pgoutput`, `values`, `table`, `provenance`, `events`, `identity`, `captured_tables` and `position` are pure. `startup`, `snapshot`, `stream`, `chunks`, `upkeep` and `monitor` drive them over a `session`.

mod captured;
mod captured_tables;
mod catalog;
mod chunks;
mod config;
mod drift;
mod error;
mod events;
mod facts;
mod generated;
mod hold;
mod identity;
mod limits;
mod lock;
mod lock_watch;
mod monitor;
mod pgoutput;
mod position;
mod provenance;
mod publication;
mod reader;
mod session;
mod settings;
mod setup;
mod snapshot;
mod snapshot_session;
mod source;
mod startup;
mod stored_undo;
mod stream;
mod table;
#[cfg(test)]
mod tests;
mod upkeep;
mod values;

use mainstem_plugin::{Connector, Direction, Extras, FarEnd, Finding, Guarantee, Trial, Tried};

pub static CONNECTOR: Connector = Connector {
    class: "io.debezium.connector.postgresql.PostgresConnector",
    alias: "postgres-source",
    readme: include_str!("postgres/README.md"),
    options: config::OPTIONS,
    check: |config| settings::Settings::new(config).map(drop),
    tasks_max: |_| 1,
    local_path: |_| None,
    guarantee: |config| match config.text("snapshot.mode") {
        "always" | "when_needed" => Guarantee::AtLeastOnce,
        _ => Guarantee::ExactlyOnce,
    },
    trial: Some(Trial {
        scope: "The trial covers the login, the right to replicate, and wal_level.",
        run: |context, _| {
            Box::pin(async move {
                let login = settings::Settings::new(&context.config)?.login(&context.files)?;
                let mut queries = session::Session::for_queries(&login).await?;
                let errors = [
                    startup::check_server(&mut queries, &context.config)
                        .await
                        .err(),
                    session::Session::for_replication(&login).await.err(),
                ];
                Ok(Tried {
                    findings: errors.into_iter().flatten().map(Finding::new).collect(),
                    ..Tried::default()
                })
            })
        },
    }),
    direction: Direction::Source(|context, offsets| {
        Box::pin(async move { source::Capture::start(&context, &offsets).await })
    }),
};

pub(crate) const EXTRAS: Extras = Extras {
    discard: Some(|context, _| Box::pin(setup::discard(context))),
    delete: Some(|context, offsets| Box::pin(setup::delete(context, offsets))),
    far_end: Some(FarEnd::Captured(|context| {
        Box::pin(captured::open(context))
    })),
    ..Extras::NONE
};
