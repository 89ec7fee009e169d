//! TLS and SASL, for servers and clients. This crate finds out who a peer is. `mainstem-access` decides what it may do.

pub mod guesses;
mod network;
pub mod sasl;
pub mod tls;

pub use network::network_of;
