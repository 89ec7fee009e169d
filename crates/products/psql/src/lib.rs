//! SQL over PostgreSQL's protocol. See `docs/adr/0038-postgresql-protocol.md`.
//!
//! The node does TLS and the login in [`serve`]. Its process for queries does the rest in [`PsqlSessions`].
//!
//! Invariant: rows and definitions come only from a `Session` with the user's permissions. A parameter never becomes SQL text.

mod catalog;
mod command;
mod connection;
mod copy;
mod cursor;
mod error;
mod limits;
mod lookup;
mod names;
mod options;
mod output;
mod parameters;
mod recent;
mod relay;
mod request;
mod server;
mod sessions;
mod settings;
mod slots;
mod startup;
mod statement;
mod syntax;
mod values;
mod words;
mod zone;

pub use options::PsqlOptions;
pub use server::serve;
pub use sessions::PsqlSessions;
