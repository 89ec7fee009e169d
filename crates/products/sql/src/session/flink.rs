//! Stops a view on Flink before it is dropped or replaced. Its job doesn't end with a worker, and would go on writing.

use std::time::Instant;

use mainstem_client::LogTable;
use mainstem_jobs::Job;
use mainstem_syntax::error::SqlError;

use super::jobs::STOP;
use super::{GLANCE, Session};
use crate::catalog::definitions::Definition;
use crate::jobs::flink::{Course, clean_up};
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
        if !view.is_on_flink || view.is_held {
            return Ok(());
        }
        self.change(name, |found| Definition {
            is_paused: true,
            ..found
        })
        .await?;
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
        let (cluster, topic) = (
            &self.connected().await?.cluster,
            Job::new(name, &[]).state_topic(),
        );
        if cluster.find_topic(&topic).await?.is_none() {
            return Ok(());
        }
        let state = LogTable::open(cluster, &topic)
            .await
            .map_err(|error| SqlError::new(error.to_string()))?;
        let began = Instant::now();
        loop {
            let course = Course::read(&state).map_err(|error| {
                SqlError::new(format!("the state of {name} can't be read: {error}"))
            })?;
            match course.active_job() {
                None => return Ok(()),
                Some(_) if began.elapsed() < FLINK_WAIT => tokio::time::sleep(GLANCE).await,
                Some(job) => {
                    let hint = format!(
                        "see SHOW JOBS, and try again; if that Flink is gone for good, first: mainstem topic delete {topic}"
                    );
                    return Err(SqlError::new(format!(
                        "{name} is paused, but Flink hasn't stopped its job {job} yet"
                    ))
                    .hint(hint));
                }
            }
        }
    }

    /// Call it only once the view can't be resumed.
    pub(super) async fn clean_up_after_flink(
        &mut self,
        name: &str,
        view: &Definition,
    ) -> Result<(), SqlError> {
        if view.is_on_flink {
            clean_up(&self.connected().await?.cluster, name, view.number).await?;
        }
        Ok(())
    }
}
