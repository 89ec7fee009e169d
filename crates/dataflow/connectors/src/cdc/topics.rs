//! Keeps the topics of a source of SQL apart, and with them the tables of its sinks.
//!
//! The broker takes `.` and `_` for equal, a sink writes `a.b` to `a__b`, and many targets ignore case. So `sales.orders` would collide with
//! `sales_orders`, and `User` with `user`. The table that comes second gets a hash of its name as a suffix, as in `shop.sales_orders_1f3a`.
//! The offsets list these topics, so each table keeps its own.

use std::collections::BTreeSet;
use std::sync::Mutex;

use mainstem_plugin::SourceOffset;
use mainstem_stdx::{lock, text::hex};
use md5::{Digest, Md5};
use serde_json::{Map, Value as Json};

use super::pieces::{self, Unreadable};

const VERSION: u64 = 1;

#[derive(Default)]
pub struct Topics(Mutex<Names>);

#[derive(Default)]
struct Names {
    /// The usual topics of the tables that have a suffix.
    avoided: BTreeSet<String>,
    is_changed: bool,
    /// Only the task gives out topics. A comparison follows what it has stored.
    assigns: bool,
    taken: BTreeSet<String>,
    /// The [`forms`] of `taken`.
    forms: BTreeSet<(bool, String)>,
}

impl Topics {
    pub fn load(&self, offsets: &[SourceOffset]) -> Result<(), Unreadable> {
        lock(&self.0).avoided = pieces::read(offsets, VERSION, partition)?.unwrap_or_default();
        Ok(())
    }

    /// From now on, a new table avoids these topics and those of other new tables.
    pub fn assign_beside(&self, existing: Vec<String>) {
        let mut names = lock(&self.0);
        names.assigns = true;
        for topic in existing {
            names.take(topic);
        }
    }

    /// The topic of the table that would usually have this one.
    pub(super) fn resolve(&self, usual: String) -> String {
        let mut names = lock(&self.0);
        if names.assigns && !names.taken.contains(&usual) && !names.avoided.contains(&usual) {
            if forms(&usual).iter().any(|it| names.forms.contains(it)) {
                names.is_changed |= names.avoided.insert(usual.clone());
            } else {
                names.take(usual.clone());
            }
        }
        match names.avoided.contains(&usual) {
            true => format!("{usual}_{}", hex(&Md5::digest(&usual)[..2])),
            false => usual,
        }
    }

    /// The offsets to store, if anything has changed since the last call.
    pub fn take_offsets(&self) -> Vec<SourceOffset> {
        let mut names = lock(&self.0);
        match std::mem::take(&mut names.is_changed) {
            true => pieces::write(&names.avoided, VERSION, partition),
            false => Vec::new(),
        }
    }
}

impl Names {
    fn take(&mut self, topic: String) {
        self.forms.extend(forms(&topic));
        self.taken.insert(topic);
    }
}

/// What the broker and a sink make of a topic. The flag keeps the two apart.
fn forms(topic: &str) -> [(bool, String); 2] {
    let lower = topic.to_lowercase();
    [
        (false, lower.replace('.', "_")),
        (true, lower.replace('.', "__")),
    ]
}

fn partition(piece: usize) -> Map<String, Json> {
    Map::from_iter([("tables_renamed".to_owned(), piece.into())])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_of_two_alike_tables_gets_a_suffix_for_good() {
        let topics = Topics::default();
        topics.assign_beside(["s.a.b", "s.Old", "s.old"].map(str::to_owned).into());
        let cases = [
            ("s.a_b", true),
            ("s.a__b", true),
            ("s.a.b", false),
            ("s.Old", false),
            ("s.old", false),
            ("s.New", false),
            ("s.new", true),
        ];
        let first = cases.map(|(usual, _)| topics.resolve(usual.to_owned()));
        let later = Topics::default();
        later.load(&topics.take_offsets()).unwrap();
        for ((usual, has_suffix), topic) in cases.into_iter().zip(first) {
            assert_eq!(topic != usual, has_suffix, "{usual}");
            assert_eq!(later.resolve(usual.to_owned()), topic);
        }
    }
}
