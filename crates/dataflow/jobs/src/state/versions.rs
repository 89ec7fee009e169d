//! The order of a row's versions in different partitions. See `docs/adr/0089-added-partitions.md`.
//!
//! Within a partition, the later offset wins. Between partitions, a record from after an addition of partitions beats one from before it,
//! whatever their timestamps are. Timestamps decide only between two additions, as for a producer that still had the old metadata.
//!
//! Readers get the partitions in any order. So they store the version of each row that was written or deleted since the first addition, and skip a
//! record that is older. Example: a reader gets the new row from partition 2, and stores its version. It then skips the old row in partition 0.

use mainstem_client::BorrowedRecord;

use super::JobState;

/// The rank of a record among those of its row in other partitions. The fields are in the order in which they count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordVersion {
    pub growths: u16,
    timestamp: i64,
    partition: i32,
}

impl RecordVersion {
    /// A record with this header has the rank of the one that it replaces in its partition. So it hides no record that would have beaten that one.
    pub const HEADER: &'static [u8] = b"mainstem.replaces";

    #[inline]
    pub fn of(record: &BorrowedRecord<'_>) -> Self {
        let (growths, timestamp) = match record.growths {
            0 => (0, record.timestamp),
            own => inherited(record).unwrap_or((own, record.timestamp)),
        };
        Self {
            growths,
            timestamp,
            partition: record.partition,
        }
    }

    /// The value of [`Self::HEADER`] for a record that replaces this version, in a topic that has grown so often.
    pub fn header(self, growths: u16) -> String {
        format!("{growths} {} {}", self.growths, self.timestamp)
    }

    /// False if `key` has a newer version from another partition. Otherwise `key` gets this one, unless the topic hadn't grown yet.
    pub fn claim(self, key: &[u8], versions: &mut JobState) -> bool {
        let known = versions.get(key).and_then(Self::decode);
        if known.is_some_and(|known| known.partition != self.partition && known > self) {
            return false;
        }
        if self.growths > 0 {
            versions.set(key, Some(&self.encode()));
        }
        true
    }

    fn encode(self) -> [u8; 14] {
        let mut bytes = [0; 14];
        bytes[..2].copy_from_slice(&self.growths.to_be_bytes());
        bytes[2..10].copy_from_slice(&self.timestamp.to_be_bytes());
        bytes[10..].copy_from_slice(&self.partition.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (growths, rest) = bytes.split_first_chunk()?;
        let (timestamp, partition) = rest.split_first_chunk()?;
        Some(Self {
            growths: u16::from_be_bytes(*growths),
            timestamp: i64::from_be_bytes(*timestamp),
            partition: i32::from_be_bytes(partition.try_into().ok()?),
        })
    }
}

/// The header doesn't count in a copy with other epochs, such as a mirror.
fn inherited(record: &BorrowedRecord<'_>) -> Option<(u16, i64)> {
    let mut headers = record.headers.iter();
    let (_, value) = headers.find(|it| it.0 == RecordVersion::HEADER)?;
    let mut words = str::from_utf8(value.as_deref()?).ok()?.split(' ');
    let is_own = words.next()?.parse() == Ok(record.growths);
    is_own.then_some((words.next()?.parse().ok()?, words.next()?.parse().ok()?))
}
