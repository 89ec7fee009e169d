//! TLS and SASL, for servers and clients. This crate finds out who a peer is. `mainstem-access` decides what it may do.
//!
//! It also reads the files that hold credentials: properties, and the secrets that their placeholders name.
//! [`Files`] decides which files sinks and connectors may use, and [`redact`] what a secret looks like. [`http`] builds every HTTP client.

mod files;
pub mod guesses;
pub mod http;
mod network;
pub mod providers;
pub mod redact;
pub mod sasl;
mod sealing;
pub mod tls;

pub use files::{Files, Home, InvalidOption, Site};
pub use network::{is_this_machine, network_of};
pub use sealing::{InvalidSecretKey, SecretKeys};
