//! Holds back the first Produce request of a connection while its client is throttled on another. Otherwise reconnecting would evade the quota.
//!
//! Invariant: a held request doesn't keep memory that others need. Its connection is closed instead, and the client sends it again.

use std::time::Duration;

use tokio::time::sleep;

use super::{Connection, End};
use crate::limits::GRACE_CHECK;

impl Connection {
    pub(super) async fn wait_out(&mut self, debt: Duration) -> Result<(), End> {
        let (memory, mut closing) = (self.node.memory.clone(), self.closing.clone());
        let (end_of_debt, idle) = (sleep(debt), sleep(self.idle_max));
        let paid = async {
            // The responses to earlier requests needn't wait.
            self.drain().await?;
            end_of_debt.await;
            self.check_after_wait()
        };
        let is_memory_short = async {
            while !memory.is_short() {
                sleep(GRACE_CHECK).await;
            }
        };
        tokio::select! {
            biased;
            paid = paid => paid,
            () = is_memory_short => Err(End::InDebt),
            () = idle => Err(End::Quiet),
            _ = closing.wait_for(|is_closing| *is_closing) => Err(End::Quiet),
        }
    }
}
