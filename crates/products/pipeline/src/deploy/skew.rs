//! Judges a sample of a topic's keys. It keeps only hashes, because a key may be large or personal.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};

use super::limits::SAMPLE_RECORDS_MIN;

#[derive(Debug, Default)]
pub(super) struct KeySample {
    counts: BTreeMap<u64, u64>,
    keyless: u64,
}

impl KeySample {
    pub fn add(&mut self, key: Option<&[u8]>) {
        let Some(key) = key else {
            self.keyless += 1;
            return;
        };
        let mut hasher = DefaultHasher::new();
        hasher.write(key);
        *self.counts.entry(hasher.finish()).or_default() += 1;
    }

    /// What is wrong with the keys for this many partitions.
    pub fn finding(&self, partitions: u64) -> Option<String> {
        let total = self.keyless + self.counts.values().sum::<u64>();
        let hottest = self.counts.values().copied().max().unwrap_or(0);
        let share = |count: u64| {
            format!(
                "{}% of {total} recent records",
                (count * 100).div_ceil(total)
            )
        };
        if total < SAMPLE_RECORDS_MIN {
            None
        } else if self.keyless > 0 {
            Some(format!(
                "{} have no key; set it in the producers",
                share(self.keyless)
            ))
        } else if hottest * partitions * 2 > total * 3 {
            // This key alone is half as much again as a partition's fair share.
            Some(format!(
                "one key has {}, so its partition is hot; choose a finer key",
                share(hottest)
            ))
        } else if (self.counts.len() as u64) < partitions {
            Some(format!(
                "{} keys can't fill {partitions} partitions; choose a finer key",
                self.counts.len()
            ))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings() {
        type Key = fn(u32) -> Option<u32>;
        let cases: [(u32, Key, u64, &str); 6] = [
            (1000, Some, 6, ""),
            (10, |_| Some(0), 6, ""),
            (1000, |_| Some(0), 1, ""),
            (
                1000,
                |at| Some(at % 2 * at),
                6,
                "one key has 50% of 1000 recent records, so its partition is hot",
            ),
            (1000, |at| Some(at % 5), 6, "5 keys can't fill 6 partitions"),
            (
                1000,
                |at| at.checked_sub(100),
                6,
                "10% of 1000 recent records have no key",
            ),
        ];
        for (records, key, partitions, expected) in cases {
            let mut sample = KeySample::default();
            for at in 0..records {
                sample.add(key(at).map(|key| key.to_string().into_bytes()).as_deref());
            }
            let found = sample.finding(partitions).unwrap_or_default();
            assert_eq!(found.split(';').next(), Some(expected));
        }
    }
}
