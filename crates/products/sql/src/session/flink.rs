//! Stops a view on Flink before it is dropped. Its job doesn't end with a worker, and would go on writing.

use std::time::Instant;

use mainstem_syntax::error::SqlError;

use super::jobs::STOP;
use super::{GLANCE, Session};
use crate::catalog::definitions::Definition;
use crate::jobs::flink::{await_rest, clean_up};
use crate::jobs::report::JobState;
use crate::limits::FLINK_WAIT;

impl Session {
    /// Pauses a view on Flink, and waits until its job has ended. Does nothing for other definitions.
    pub(super) async fn stop_on_flink(
        &mut self,
        name: &str,
        view: &Definition,
    ) -> Result<(), SqlError> {
        // The job in the state of a drill is production's.
        if !view.is_on_flink() || view.is_held {
            return Ok(());
        }
        self.change(name, |found| Definition {
            is_paused: true,
            ..found
        })
        .await?;
        self.await_pause_on_flink(name).await
    }

    /// Waits until the supervisor of a paused job has stopped it.
    pub(super) async fn await_pause_on_flink(&mut self, name: &str) -> Result<(), SqlError> {
        let began = Instant::now();
        // After this, no supervisor submits a new job.
        while began.elapsed() < STOP
            && !self
                .reports()
                .await?
                .get(name)
                .is_some_and(|it| matches!(it.state, JobState::Paused | JobState::Failed))
        {
            tokio::time::sleep(GLANCE).await;
        }
        self.await_end_on_flink(name).await
    }

    pub(super) async fn await_end_on_flink(&mut self, name: &str) -> Result<(), SqlError> {
        let cluster = &self.connected().await?.cluster;
        await_rest(cluster, name, FLINK_WAIT).await.map(drop)
    }

    /// Call it only once the view can't be resumed.
    pub(super) async fn clean_up_after_flink(
        &mut self,
        name: &str,
        view: &Definition,
    ) -> Result<(), SqlError> {
        if view.is_on_flink() {
            clean_up(&self.connected().await?.cluster, name, view.number).await?;
        }
        Ok(())
    }
}
