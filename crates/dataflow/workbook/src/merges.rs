//! Reads merged cells as a person sees them. A label that is merged over several rows belongs to each of them.

use std::collections::BTreeMap;

use calamine::Dimensions;

use crate::row::{Cell, Row};

pub(crate) struct Merges {
    /// The next one is last.
    waiting: Vec<Dimensions>,
    /// By their first column, with the cell that their further rows get.
    open: BTreeMap<u32, (Dimensions, Option<Cell>)>,
}

impl Merges {
    pub(crate) fn new(mut all: Vec<Dimensions>) -> Self {
        all.sort_by_key(|it| std::cmp::Reverse(it.start));
        Self {
            waiting: all,
            open: BTreeMap::new(),
        }
    }

    /// Takes the rows from top to bottom. A row that has only covered cells becomes empty.
    pub(crate) fn apply(&mut self, row: &mut Row) {
        while let Some(range) = self.waiting.pop_if(|it| it.start.0 <= row.index) {
            self.open.insert(range.start.1, (range, None));
        }
        self.open.retain(|_, (range, _)| range.end.0 >= row.index);
        if self.open.is_empty() {
            return;
        }
        let first = row.cells.first().map(|it| it.column);
        row.cells.retain(|cell| {
            let around = self.open.range_mut(..=cell.column).next_back();
            let Some((_, (range, label))) = around.filter(|it| it.1.0.end.1 >= cell.column) else {
                return true;
            };
            let is_shown = range.start == (row.index, cell.column);
            // A repeated amount would count several times in a sum. A number that starts its row is an identifier.
            if is_shown && (!cell.is_number || Some(cell.column) == first) {
                *label = Some(cell.clone());
            }
            is_shown
        });
        if !row.cells.is_empty() {
            let earlier = self.open.values().filter(|it| it.0.start.0 < row.index);
            row.cells.extend(earlier.filter_map(|it| it.1.clone()));
            row.cells.sort_by_key(|it| it.column);
        }
    }
}
