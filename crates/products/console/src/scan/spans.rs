//! Ranges of offsets by partition. As text, they are the cursor of a search: `0:5-90,3:0-12`.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Spans(pub(crate) BTreeMap<i32, Range<i64>>);

impl Spans {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let span = |text: &str| {
            let (partition, offsets) = text.split_once(':')?;
            let (start, end) = offsets.split_once('-')?;
            Some((
                partition.parse().ok()?,
                start.parse().ok()?..end.parse().ok()?,
            ))
        };
        text.split(',').map(span).collect::<Option<_>>().map(Self)
    }

    /// The number of offsets. Compaction and transactions leave offsets without a record.
    pub(crate) fn offsets(&self) -> u64 {
        let spans = self.0.values().filter(|span| !span.is_empty());
        spans
            .map(|span| span.end.abs_diff(span.start))
            .fold(0, u64::saturating_add)
    }

    /// Keeps the offsets that are also in the partition's `bounds`.
    pub(crate) fn narrow(&mut self, bounds: impl Fn(i32) -> Range<i64>) {
        for (partition, span) in &mut self.0 {
            let bounds = bounds(*partition);
            *span = span.start.max(bounds.start)..span.end.min(bounds.end);
        }
    }
}

impl fmt::Display for Spans {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (partition, span)) in self.0.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(out, "{comma}{partition}:{}-{}", span.start, span.end)?;
        }
        Ok(())
    }
}
