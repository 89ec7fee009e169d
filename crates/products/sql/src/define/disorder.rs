//! Finds a `WATERMARK` over a topic in which jobs mix partitions. In a replay, those partitions can be days apart.

use std::collections::BTreeMap;

use mainstem_syntax::statement::ObjectKind;

use crate::catalog::definitions::Catalog;

/// A source whose watermark doesn't hold in a replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disorder {
    pub source: String,
    /// The views and `INSERT`s that write its topic.
    pub writers: Vec<String>,
}

impl Disorder {
    pub const REMEDY: &str = "declare the WATERMARK on the original sources; then read a view of one source by its name, or repeat the query in WITH";

    pub fn cause(&self) -> String {
        format!(
            "{} has a WATERMARK, but gets several partitions in any order from {}, so most records can be late in a replay",
            self.source,
            self.writers.join(" and ")
        )
    }

    /// `partitions` counts the partitions of a source's topic.
    pub(crate) fn find(catalog: &Catalog, partitions: impl Fn(&str) -> usize) -> Vec<Self> {
        let sequences = sequences(catalog, partitions);
        let mut found = Vec::new();
        for (source, definition) in catalog.in_order() {
            let timed = definition
                .schema
                .as_ref()
                .filter(|rows| rows.watermark.is_some());
            let (ObjectKind::Source, Some(rows)) = (definition.kind(), timed) else {
                continue;
            };
            let mut writers: Vec<_> = catalog.writers(&rows.topic).collect();
            // A view that has a watermark keeps the order.
            writers.retain(|(_, job)| {
                job.schema
                    .as_ref()
                    .is_none_or(|own| own.watermark.is_none())
            });
            writers.sort_by_key(|(_, job)| job.number);
            let writers: Vec<String> = writers.iter().map(|(name, _)| (*name).to_owned()).collect();
            if total(&sequences, &writers) > 1 {
                found.push(Self {
                    source: source.to_owned(),
                    writers,
                });
            }
        }
        found
    }
}

/// For each definition, how many independent sequences of events its rows come from.
fn sequences(catalog: &Catalog, partitions: impl Fn(&str) -> usize) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for (name, definition) in catalog.in_order() {
        let count = match (definition.kind(), &definition.schema) {
            (ObjectKind::Source, Some(rows)) => partitions(&rows.topic),
            _ if definition.query().is_some_and(|it| it.is_sorted) => 1,
            _ => total(&counts, &definition.reads),
        };
        counts.insert(name, count);
    }
    counts
}

fn total(counts: &BTreeMap<&str, usize>, names: &[String]) -> usize {
    let counts = names.iter().filter_map(|name| counts.get(name.as_str()));
    counts.copied().fold(0, usize::saturating_add)
}
