//! The control plane of a member of a cluster. The decisions are in `mainstem_quorum`; this module does the I/O.
//!
//! Every member runs a voter, and its broker follows the metadata log as an observer. The broker reaches the active controller over the
//! network, also if that is in the same process. See `docs/adr/0032-the-embedded-quorum.md`.
//!
//! | thread | work |
//! |---|---|
//! | `cluster` | the cluster listener, Raft's transport, heartbeats |
//! | `quorum` | the voter, and the controller's decisions while it leads |
//! | `quorum-writer` | the Raft log and its snapshots |
//! | `observer` | applies the metadata log to the node |
//! | `replicas` | fetches from leaders, and reports changes of the ISR |

mod error;
mod file;
mod founding;
mod heartbeats;
mod joining;
mod limits;
mod listener;
mod member;
mod observer;
mod transport;
mod voter;
mod waiting;

pub use error::ClusterError;
pub(crate) use file::check_alone;
pub(crate) use joining::{Joined, Sockets};
pub(crate) use member::Member;
