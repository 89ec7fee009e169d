//! The clock as a record of the state topic.
//!
//! ```text
//! 1767225480000000
//! orders 0 1767225480000000 4096 1767225600123 false
//! ```
//!
//! The first line has the watermark of the job. The others have a topic, a partition, its watermark, the bytes that were read ahead, the
//! wall clock at its last event, and whether it is idle.
//!
//! This is version 1. A later one starts with a line such as `version 2`, which every release refuses.
//!
//! A second record has the [doubts](super::doubts), if there are any. Without it, as in release 0.5, a job trusts all those events:
//!
//! ```text
//! orders 0 leap 1767225480000000 1767236280000000 1200 1767225600123
//! orders 1 future 1767236280000000 1767236290000000 5000000
//! ```

use std::fmt::Write;

use mainstem_protocol::Str;

use super::Clock;
use super::doubts::{EventStamp, FutureEvents, Leap};

impl Clock {
    pub(crate) fn encode(&self) -> String {
        let mut text = format!("{}\n", self.watermark);
        for known in &self.partitions {
            let ((topic, index), watermark) = (&known.place, known.watermark);
            let (bytes, at, is_idle) = (known.bytes_ahead(), known.active_at, known.is_idle);
            // Writing to a string can't fail.
            let _ = writeln!(text, "{topic} {index} {watermark} {bytes} {at} {is_idle}");
        }
        text
    }

    /// `None` if the text has another format.
    pub(crate) fn decode(text: &[u8]) -> Option<Self> {
        let mut lines = std::str::from_utf8(text).ok()?.lines();
        let mut clock = Self::at(0);
        clock.watermark = lines.next()?.parse().ok()?;
        clock.early = clock.watermark;
        for line in lines {
            let parts: Vec<&str> = line.split(' ').collect();
            let [topic, index, watermark, bytes, at, is_idle] = parts[..] else {
                return None;
            };
            let partition = clock.partition(&Str::from(topic), index.parse().ok()?);
            partition.observe(
                watermark.parse().ok()?,
                bytes.parse().ok()?,
                at.parse().ok()?,
            );
            partition.is_idle = is_idle.parse().ok()?;
        }
        Some(clock)
    }

    pub(crate) fn encode_doubts(&self) -> String {
        let mut text = String::new();
        for known in &self.partitions {
            let (topic, index) = &known.place;
            for it in &known.doubts.leaps {
                let (from, to, offset, at) = (it.from, it.to, it.offset, it.at);
                let _ = writeln!(text, "{topic} {index} leap {from} {to} {offset} {at}");
            }
            if let Some(FutureEvents { lowest, highest }) = known.doubts.future {
                let EventStamp { watermark, delay } = highest;
                let _ = writeln!(text, "{topic} {index} future {lowest} {watermark} {delay}");
            }
        }
        text
    }

    /// Adds the doubts about the partitions that the clock has. `None` if the text has another format.
    pub(crate) fn decode_doubts(&mut self, text: &[u8]) -> Option<()> {
        for line in std::str::from_utf8(text).ok()?.lines() {
            let mut words = line.split(' ');
            let place = (Str::from(words.next()?), words.next()?.parse().ok()?);
            let kind = words.next()?;
            let numbers: Vec<i64> = words.map(|it| it.parse().ok()).collect::<Option<_>>()?;
            let Ok(known) = self.partitions.binary_search_by(|it| it.place.cmp(&place)) else {
                continue;
            };
            let doubts = &mut self.partitions[known].doubts;
            match (kind, &numbers[..]) {
                ("leap", &[from, to, offset, at]) => doubts.leaps.push(Leap {
                    from,
                    to,
                    offset,
                    at,
                }),
                ("future", &[lowest, watermark, delay]) => {
                    let highest = EventStamp { watermark, delay };
                    doubts.future = Some(FutureEvents { lowest, highest });
                }
                _ => return None,
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_does_not_change() {
        let text = "7\norders 0 9 4096 100 false\norders 1 -5 0 50 true\n";
        let mut clock = Clock::decode(text.as_bytes()).expect("valid");
        assert_eq!((clock.watermark(), clock.highest()), (7, 9));
        let doubts = "orders 0 leap 1 9 12 100\norders 1 future 20 30 5\n";
        clock.decode_doubts(doubts.as_bytes()).expect("valid");
        assert_eq!(clock.encode_doubts(), doubts);
        assert_eq!(clock.encode(), text);
        for text in [
            "",
            "version 2\n7\n",
            "x\n",
            "7\norders 0 9\n",
            "7\norders 0 9 1 1 maybe\n",
        ] {
            assert_eq!(Clock::decode(text.as_bytes()), None, "{text:?}");
        }
    }
}
