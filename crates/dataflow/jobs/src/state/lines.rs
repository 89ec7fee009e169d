//! Stores a text that has a line for each partition: as one entry, or with an entry for each line.
//!
//! In the second form, a step writes only the lines that it has changed. The text `"3 7 0 -\nid orders 0 1200\n"` becomes:
//!
//! | key | value |
//! |---|---|
//! | `progress` | `3 7 0 -\n` |
//! | `progress/id orders 0` | `1200` |

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::state::JobState;

/// Where a text is stored.
pub(crate) struct Lines {
    pub(crate) key: &'static [u8],
    /// How many words at the start of a line name its partition.
    pub(crate) words: usize,
}

impl Lines {
    fn prefix(&self) -> Vec<u8> {
        [self.key, b"/"].concat()
    }

    /// The text, from either form. Its lines may have another order than before.
    pub(crate) fn get(&self, state: &JobState) -> Option<Vec<u8>> {
        let (mut text, prefix) = (state.get(self.key)?.to_vec(), self.prefix());
        for (key, rest) in state.scan(&prefix) {
            text.extend([&key[prefix.len()..], b" ", rest, b"\n"].concat());
        }
        Some(text)
    }

    /// Replaces the text. The entry with the first line is always written.
    pub(crate) fn put(&self, state: &mut JobState, text: &str, is_split: bool) {
        let first = text.find('\n').filter(|_| is_split);
        let (first, lines) = text.split_at(first.map_or(text.len(), |end| end + 1));
        let lines = lines.lines().map(|line| self.split(line));
        let (mut new, prefix): (BTreeMap<_, _>, _) = (lines.collect(), self.prefix());
        let mut gone = Vec::new();
        for (key, old) in state.scan(&prefix) {
            let name = &key[prefix.len()..];
            match new.get(name) {
                Some(rest) if *rest == old => drop(new.remove(name)),
                Some(_) => {}
                None => gone.push(Bytes::copy_from_slice(key)),
            }
        }
        for key in gone {
            state.remove(key);
        }
        for (name, rest) in new {
            state.put(
                [&prefix, name].concat().into(),
                Bytes::copy_from_slice(rest),
            );
        }
        let first = Bytes::copy_from_slice(first.as_bytes());
        state.put(Bytes::from_static(self.key), first);
    }

    /// The name of a line's partition, and the rest.
    fn split<'a>(&self, line: &'a str) -> (&'a [u8], &'a [u8]) {
        let space = line.match_indices(' ').nth(self.words - 1);
        let (at, _) = space.expect("a line has more than the name of its partition");
        (&line.as_bytes()[..at], &line.as_bytes()[at + 1..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_lines_are_written() {
        let lines = Lines {
            key: b"p",
            words: 2,
        };
        let mut state = JobState::default();
        for (text, is_split, written) in [
            ("1\na 0 5\na 1 5 x\n", false, "p=1\na 0 5\na 1 5 x\n"),
            ("2\na 0 5\na 1 5 x\n", true, "p=2\n,p/a 0=5,p/a 1=5 x"),
            ("2\na 0 6\na 1 5 x\n", true, "p=2\n,p/a 0=6"),
            ("2\na 0 6\nb 0 0\n", true, "p=2\n,p/a 1=gone,p/b 0=0"),
            ("1\nb 0 0\n", false, "p=1\nb 0 0\n,p/a 0=gone,p/b 0=gone"),
        ] {
            lines.put(&mut state, text, is_split);
            let changed = state.changed(b"");
            let changed =
                changed.map(|(key, value)| [key, b"=", value.unwrap_or(b"gone")].concat());
            let changed = changed.collect::<Vec<_>>().join(&b',');
            assert_eq!(String::from_utf8_lossy(&changed), written);
            state.commit();
            assert_eq!(lines.get(&state).as_deref(), Some(text.as_bytes()));
        }
    }
}
