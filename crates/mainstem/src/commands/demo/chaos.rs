//! What `mainstem demo --chaos` does to the pipeline, once a second.

use super::Run;
use crate::cli::DemoOptions;
use crate::commands::own_nodes::Nodes;

/// Strikes in turns, so that a short run sees all of them.
pub(super) struct Chaos {
    is_on: bool,
    seconds: u64,
    /// True while the turn of a node waits for the cluster to recover.
    is_node_due: bool,
}

impl Chaos {
    pub(super) fn new(options: &DemoOptions) -> Self {
        Self {
            is_on: options.chaos,
            seconds: 0,
            is_node_due: false,
        }
    }

    /// Called every second.
    pub(super) fn strike(&mut self, run: &Run) {
        if !self.is_on {
            return;
        }
        self.seconds += 1;
        match self.seconds % 3 {
            0 => self.is_node_due = true,
            1 => {
                if let Some(worker) = &run.worker {
                    worker.kill();
                }
            }
            _ => run.live.disturb(),
        }
        if self.is_node_due {
            self.is_node_due = !run.nodes.as_ref().is_some_and(Nodes::kill_one);
        }
    }
}
