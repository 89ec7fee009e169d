//! Stores what a source captures among its offsets, so that its sinks can avoid those tables.

use mainstem_plugin::SourceOffset;
use mainstem_sinks::CapturedDatabase;
use serde_json::{Map, Value as Json};

use super::pieces::{self, Unreadable};
use super::rules::Rules;

const VERSION: u64 = 1;

/// What a task has stored.
#[derive(Default)]
pub struct Origin(Option<CapturedDatabase>);

impl Origin {
    /// True until the first offsets are taken.
    pub fn is_due(&self, rules: &Rules) -> bool {
        rules.tables_topic.is_some() && self.0.is_none()
    }

    /// Empty if nothing has changed, or if no sink can belong to the source.
    pub fn take_offsets(&mut self, rules: &Rules, now: CapturedDatabase) -> Vec<SourceOffset> {
        if rules.tables_topic.is_none() || self.0.as_ref() == Some(&now) {
            return Vec::new();
        }
        pieces::write(self.0.insert(now), VERSION, partition)
    }
}

pub fn read(offsets: &[SourceOffset]) -> Result<Option<CapturedDatabase>, Unreadable> {
    pieces::read(offsets, VERSION, partition)
}

fn partition(piece: usize) -> Map<String, Json> {
    Map::from_iter([("tables_origin".to_owned(), piece.into())])
}
