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

use std::fmt::Write;

use mainstem_protocol::Str;

use super::Clock;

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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_does_not_change() {
        let text = "7\norders 0 9 4096 100 false\norders 1 -5 0 50 true\n";
        let clock = Clock::decode(text.as_bytes()).expect("valid");
        assert_eq!((clock.watermark(), clock.highest()), (7, 9));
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
