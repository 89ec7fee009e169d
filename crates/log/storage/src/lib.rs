//! One partition's log on disk, in Apache Kafka's own layout.
//!
//! All calls are synchronous: the caller decides which thread blocks. A [`Log`] is used under its partition's lock. Slow work
//! happens without the lock: [`SyncTicket::sync`], [`BatchSpan::read`], [`TimeSpan::search`] and [`RemovedSegments::remove`]. See
//! `docs/adr/0003-durability.md`.

#![deny(
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    clippy::unwrap_used
)]

mod batch;
mod compact;
mod config;
pub mod disk;
pub mod journal;
pub mod limits;
mod log;
mod producers;
mod read;
mod recovery;
mod segment;
mod tail;
mod write;

pub use batch::timestamps::{batch_max_timestamp, lacks_max_timestamp};
pub use batch::validate::{
    InvalidBatch, Origin, ValidBatch, is_validation_costly, validate_fetched, validate_internal,
    validate_produced, validate_within,
};
pub use batch::verification::{TransactionStart, Verification, VerificationToken};
pub use compact::{
    BadBatch, Compaction, CompactionError, CompactionLimits, CompactionStats, CompactionStep, Dirt,
    ReplacedSegments, Replacement,
};
pub use config::{CompressionPolicy, LogConfig};
pub use disk::checkpoint::{read_offsets, write_offsets};
pub use disk::log_dir;
pub use log::leader_epochs::LeaderEpochs;
pub use log::{Failure, Log, LogError};
pub use producers::transactions::{AbortedSpan, AbortedTransaction};
pub use producers::{ProducerEntry, ProducerError};
pub use read::file_batches::{FoundBatches, StoredBatches};
pub use read::span;
pub use read::span::BatchSpan;
pub use read::time_span::{KeepSearching, MaxTimestampSpan, TimeSpan};
pub use read::{InSegment, LogSlice, ReadError, TimestampedOffset, search_segments};
pub use recovery::cuts::{TruncatedTail, TruncatedTailFile, expire_cuts};
pub use recovery::replay::{ReplayError, Replayed, StoredJournal};
pub use recovery::scrub::{Corruption, Patch, Scrub, Scrubbed};
pub use recovery::{OpenError, OpenMode, RecoveryRepair};
pub use segment::successor::Successor;
pub use tail::{TailOptions, Tails};
pub use write::append::{AppendError, Appended};
pub use write::retention::RemovedSegments;
pub use write::sync::SyncTicket;
