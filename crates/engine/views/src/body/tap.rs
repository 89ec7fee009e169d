//! The output of a step for `SELECT ... EMIT CHANGES`: the changed rows themselves, in place of records.

use std::sync::{Arc, Mutex};

use mainstem_jobs::Output;
use mainstem_stdx::lock;

use crate::stage::Changes;

/// Holds the result of the latest step. A step that is repeated replaces it.
#[derive(Clone, Default)]
pub struct Tap(Arc<Mutex<Tapped>>);

#[derive(Default)]
pub struct Tapped {
    /// The rows may have more columns than the result.
    pub changes: Option<Changes>,
    pub warnings: Vec<String>,
}

impl Tap {
    pub(super) fn set(&self, changes: Option<Changes>, output: &Output) {
        let rejected = output.rejected().first();
        let rejected = rejected.map(|it| format!("records are left out: {}", it.cause()));
        let late = output.late().first().map(|record| {
            format!(
                "records of {} are left out, because their windows had closed",
                record.topic
            )
        });
        let doubts = (!output.doubts.is_empty()).then(|| output.doubts.join("; "));
        let warnings = [rejected, late, doubts].into_iter().flatten();
        let warnings = warnings.chain(output.warnings().iter().cloned()).collect();
        *lock(&self.0) = Tapped { changes, warnings };
    }

    pub fn take(&self) -> Tapped {
        std::mem::take(&mut lock(&self.0))
    }
}
