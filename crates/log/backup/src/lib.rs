//! The backup protocol: logs in an object store, for backups and tiered topics. See `docs/adr/0057-the-bucket.md`.
//!
//! The rule: a *round* uploads every partition up to one *cut*, which is the high watermarks of all partitions at one moment. Each upload gives a
//! [`PartitionHead`], which names the partition's objects. The controller commits the heads, and the metadata with those heads is stored as a
//! [`RestorePoint`]. No object is ever changed, and one counts only once a committed head leads to it.
//!
//! The reason: a restored pipeline is right only if its inputs, state and results end at the same moment. And leaders change while they upload.
//! Since the controller decides which uploads count, the store needs no conditional writes.
//!
//! Example: in round 7, node 1 uploads `orders` up to 100 and stalls. Round 8 begins, and the new leader uploads up to 120. The name of each
//! object has the [`BackupEpoch`] of its round, so neither overwrites the other. The controller refuses the head of round 7, and a later sweep
//! deletes its objects.
//!
//! Nothing here reads a clock or needs a runtime, so the simulation runs the same code as a node.

mod chunk;
mod error;
mod head;
pub mod head_store;
mod key_prefix;
pub mod limits;
mod manifest;
mod memory;
mod pack;
mod point;
mod remote_segment;
pub mod restore;
mod store;
mod sweep;
mod time_repair;
mod upload;

pub use chunk::{ChunkBatches, Located};
pub use error::{BucketError, Loss};
pub use head::PartitionHead;
pub use key_prefix::{BackupEpoch, KeyPrefix, ObjectRef};
pub use manifest::Manifest;
pub use memory::{Fault, MemStore, Request};
pub use pack::Packs;
pub use point::{PointName, RestorePoint};
pub use remote_segment::{ChunkSummary, RemoteSegment};
pub use store::{BackupStore, Listing, StoreFuture};
pub use sweep::{SweepResult, VerifyDepth, sweep};
pub use time_repair::repair_times;
pub use upload::{Read, RetentionPolicy, Upload, UploadCut, UploadSource};
