//! The Kafka protocol: messages, codec, frames, error codes, internal records, record batches and compression.
//!
//! - Messages are generated from Apache Kafka's definitions (`generated`). [`codec`] reads and writes their fields.
//! - A decoded message shares the memory of its frame.
//! - This crate does no I/O, reads no clock, and doesn't panic on input from outside.

#![deny(
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    clippy::unwrap_used
)]

mod api;
pub mod batch;
pub mod codec;
pub mod compress;
pub mod dead_letter;
mod error_code;
pub mod frame;
mod generated;
pub mod hash;
pub mod limits;
pub mod records;
mod str;
mod uuid;

/// All messages of the schema. Each top-level struct is here; its nested structs are in a module of the same name.
pub mod messages {
    pub use crate::generated::*;
}

pub use codec::{
    Chunk, Chunks, DecodeError, Decoder, EncodeError, Encoder, Message, RecordBatches, Request,
    Stored,
};
pub use error_code::ErrorCode;
pub use generated::ApiKey;
pub use str::Str;
pub use uuid::{Uuid, UuidError};

/// The start of the transactional ids of groups of views. Their claim doesn't wait for a partition that refuses a marker.
pub const VIEW_GROUP_PREFIX: &str = "mainstem.group:";
