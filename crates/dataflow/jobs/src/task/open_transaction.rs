//! Notices that a job stands still because of a producer's open transaction. Its lag alone doesn't tell a user whom to ask.

use mainstem_problem::{Problem, ProblemKind, Subject};

use super::inputs::Inputs;
use crate::clock::ms;
use crate::limits::{LOOK, QUIET_WAIT};
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets};

#[derive(Debug, Default)]
pub(crate) struct OpenTransactionWatch {
    /// The sum of the positions, and since when the job has been there with a lag.
    still: Option<(i64, i64)>,
    /// The log ends of the unread partitions at that time.
    ends: PartitionOffsets,
    checked_at: i64,
    pub(crate) problem: Option<Problem>,
}

impl OpenTransactionWatch {
    /// Call it after each step. Returns true if the problem has changed.
    pub(crate) async fn look(
        &mut self,
        log: &mut impl JobLog,
        inputs: &Inputs,
    ) -> Result<bool, LogError> {
        let (now, read) = (log.now(), inputs.positions());
        let offsets = read.values().sum();
        let Some((_, since)) = self.still.filter(|it| it.0 == offsets) else {
            self.still = (inputs.lag() > 0).then_some((offsets, now));
            self.ends.clear();
            return Ok(self.problem.take().is_some());
        };
        if self.ends.is_empty() {
            let ends = inputs.topics().values().flat_map(LogTopic::ends);
            self.ends
                .extend(ends.filter(|(place, end)| read.get(place) < Some(end)));
        }
        if (now - since).abs() < ms(QUIET_WAIT) || (now - self.checked_at).abs() < ms(LOOK) {
            return Ok(false);
        }
        self.checked_at = now;
        let stable = log
            .stable_ends(&Vec::from_iter(self.ends.keys().cloned()))
            .await?;
        let open = stable.iter().find(|(place, end)| **end < self.ends[*place]);
        let problem = open.map(|((topic, partition), _)| {
            let cause = format!("it waits for an open transaction in {topic}-{partition}; mainstem txn list shows it");
            Problem::new(ProblemKind::WaitsForWriter, cause).about(Subject::topic(topic))
        });
        Ok(std::mem::replace(&mut self.problem, problem) != self.problem)
    }
}
