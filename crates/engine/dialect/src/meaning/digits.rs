//! Notices when a quotient or an average loses nearly all of its digits. Example: `1.0 / 3e21::numeric` is 0 in its 20 places.
//!
//! Each query and each view computes on a thread of its own, so the thread keeps the note.

use std::cell::Cell;

/// A rounded value needs this many units of its last place, so that its error is at most 0.5%.
pub const UNITS_MIN: i128 = 100;

const WARNING: &str = "a quotient or an average was rounded to 0, or to fewer than three significant digits; multiply before you divide, or compute with DOUBLE";

thread_local! {
    static ARE_LOST: Cell<bool> = const { Cell::new(false) };
}

pub fn note_loss() {
    ARE_LOST.set(true);
}

/// The warning, if this thread has lost digits since the last call.
pub fn take_warning() -> Option<&'static str> {
    ARE_LOST.take().then_some(WARNING)
}
