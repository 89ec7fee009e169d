//! The times and sizes of a backup's rounds.

use std::time::Duration;

/// How often a node checks whether it must run a round.
pub(super) const LOOK: Duration = Duration::from_secs(1);
/// The first pause after a round that has failed. Each pause doubles, up to the second value.
pub(super) const RETRY: (Duration, Duration) =
    (Duration::from_millis(250), Duration::from_secs(60));
/// A cut waits so long for the commit of records that were acknowledged with `acks=1`.
pub(super) const COMMIT_WAIT: Duration = Duration::from_secs(5);
/// A node that takes longer to find the round's probe is left out.
pub(super) const PREPARATION: Duration = Duration::from_secs(20);
/// The longest time for which each attempt at a cut holds the high watermarks. It usually takes two round trips.
pub(super) const HOLDS_MS: [u64; 4] = [50, 100, 300, 1_000];
/// A node answers at least this often while it uploads.
pub(super) const POLL: Duration = Duration::from_secs(5);
/// It gives a round up if the controller is silent for so long.
pub(super) const SILENCE: Duration = Duration::from_secs(90);
/// The partitions that a node uploads at a time.
pub(super) const UPLOADS_MAX: usize = 16;
/// The remote segments that it has in memory.
pub(super) const REMOTE_SEGMENTS_MAX: usize = 8;
/// After so many failures of the store, a node leaves its other partitions to the next round.
pub(super) const FAILURES_MAX: usize = 16;
/// The heads in one batch of the metadata log.
pub(super) const HEADS_PER_BATCH: usize = 1_000;
/// The longest time between two sweeps.
pub(super) const SWEEP: Duration = Duration::from_secs(6 * 3_600);
/// A node packs its small uploads in a round in which more of its partitions have new records than this.
pub(super) const UNPACKED_MAX: usize = 32;
/// The shortest time between two cuts for standbys.
pub(super) const STANDBY_CUT_PAUSE: Duration = Duration::from_millis(250);
/// How often the metadata gets the time of a standby's recovery point.
pub(super) const STANDBY_NOTE_MS: i64 = 15_000;
/// After the uploads of a round, a node repairs the timestamps of older releases for this long.
pub(super) const TIME_REPAIR: Duration = Duration::from_secs(10);
