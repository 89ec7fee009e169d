//! Readers of all partitions: some follow the log while it is written, and others read everything again at the end.

use super::RETRY_AFTER;
use super::log::{Log, Positions, Reader};
use super::run::Run;
use crate::event::View;

/// Reads from the first offsets on, until `is_done` or the phase is over.
pub(super) async fn read<L: Log>(
    run: &Run<'_, L>,
    view: View,
    mut positions: Positions,
    is_done: impl Fn(&Positions) -> bool,
) {
    let is_over = |positions: &Positions| is_done(positions) || run.is_late();
    while !is_over(&positions) {
        let mut reader = run.log.reader(view, &positions);
        let session = run.start(&positions, view, None);
        while !is_over(&positions)
            && let Some(found) = reader.poll().await
        {
            for record in &found {
                run.read(session, record);
            }
            positions = reader.positions();
        }
        run.reached(session, &positions);
        if !is_over(&positions) {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}
