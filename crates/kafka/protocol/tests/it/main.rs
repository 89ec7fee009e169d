//! Tests the codec: values round trip, the encoding matches other implementations, and invalid input does no harm.
//!
//! `samples` (generated) makes random values of all messages. `catalogue` is the table of functions that tests apply to them.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::too_many_lines,
    reason = "a test may fail loudly and list many cases"
)]

mod batches;
mod captured;
mod catalogue;
mod checksum;
mod codec_claims;
mod errors;
mod headers;
mod hex;
mod hostile;
mod mutate;
mod mutations;
mod other_codec;
mod records;
mod round_trip;
mod rules;
mod sample;
#[rustfmt::skip]
mod samples;
mod targets;
