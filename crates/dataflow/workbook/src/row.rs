//! A row of a sheet. It holds only the cells that have a value.

pub(crate) struct Row {
    /// Counted from 0.
    pub(crate) index: u32,
    /// From left to right. It is never empty.
    pub(crate) cells: Vec<Cell>,
}

#[derive(Clone)]
pub(crate) struct Cell {
    /// Counted from 0.
    pub(crate) column: u32,
    pub(crate) text: String,
    /// True if the workbook stores the value as text, and not as a number, date or boolean.
    pub(crate) is_string: bool,
    pub(crate) is_number: bool,
}

impl Row {
    /// As Excel shows it.
    pub(crate) fn number(&self) -> u64 {
        u64::from(self.index) + 1
    }
}
