//! The high bits of a leader epoch count how often its topic has got more partitions. See `docs/adr/0089-added-partitions.md`.
//!
//! Every batch has its leader epoch. So a reader can tell, without a clock, that a record in one partition is older than one in another.
//! Example: partitions in the epochs 3 and 7 get a third one. All three continue in epoch 4,194,304.

/// The low bits count elections. A recovered quorum skips 100,000 of those.
const ELECTION_BITS: u32 = 22;
/// The last range of epochs stays free for elections.
const GROWTHS_MAX: u16 = 510;

/// How often partitions had been added before this leader epoch. It is always 0 on Apache Kafka.
pub fn growths_of(leader_epoch: i32) -> u16 {
    u16::try_from(leader_epoch >> ELECTION_BITS).unwrap_or(0)
}

/// The first leader epoch after so many additions.
pub fn first_epoch_after(growths: u16) -> i32 {
    i32::from(growths.min(GROWTHS_MAX)) << ELECTION_BITS
}
