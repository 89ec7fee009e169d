//! SQL over PostgreSQL's protocol. See `docs/adr/0038-postgresql-protocol.md`.
//!
//! Invariant: rows and definitions come only from a `Session` with the user's rights. A parameter never becomes SQL text.

mod catalog;
mod command;
mod connection;
mod error;
mod limits;
mod names;
mod options;
mod output;
mod parameters;
mod recent;
mod request;
mod seats;
mod server;
mod settings;
mod startup;
mod statement;
mod syntax;
mod values;

pub use options::PsqlOptions;
pub use server::serve;
