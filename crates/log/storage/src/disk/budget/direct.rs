//! A descriptor for direct writes stays open, so it counts as a file that is lent.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{BudgetFile, Table};
use crate::disk::DirectFile;
use crate::limits::LENT_FILES_SHARE;

#[derive(Debug)]
pub(super) struct Direct {
    file: Arc<dyn DirectFile>,
    table: Arc<Table>,
}

impl Direct {
    pub(super) fn beside(of: &BudgetFile) -> Option<Self> {
        let (file, table) = (of.file().ok()?.open_direct()?, of.table.clone());
        let direct = Self { file, table };
        let lent = of.table.lent.fetch_add(1, Ordering::Relaxed);
        // The other half is left for responses.
        (lent < of.table.budget / LENT_FILES_SHARE / 2).then_some(direct)
    }
}

impl DirectFile for Direct {
    fn write_at(&self, offset: u64, pieces: &[&[u8]]) -> io::Result<()> {
        self.file.write_at(offset, pieces)
    }

    fn reserve(&self, bytes: Range<u64>) -> io::Result<()> {
        self.file.reserve(bytes)
    }

    fn cut(&self, length: u64) -> io::Result<()> {
        self.file.cut(length)
    }
}

impl Drop for Direct {
    fn drop(&mut self) {
        self.table.lent.fetch_sub(1, Ordering::Relaxed);
    }
}
