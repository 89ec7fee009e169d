//! Gets the answers of a function that a service computes, for a job of SQL or a task of Connect.
//!
//! Invariant: the count of a day's calls is durable before they are made, so no crash gives them back. A retry doesn't count again.

use std::fmt;
use std::time::Duration;

use mainstem_client::when::now_ms;
use mainstem_plugin::{Call, Error, Function};
use mainstem_problem::{Problem, ProblemKind};

use crate::job::JobError;
use crate::limits::{LOOK, RESTART};
use crate::status::JobStatus;

const DAY_MS: i64 = 86_400_000;

/// The calls of the last day that had any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallUsage {
    day: i64,
    calls: u64,
}

impl CallUsage {
    /// Reads what [`fmt::Display`] has written.
    pub fn parse(text: &str) -> Option<Self> {
        let (day, calls) = text.split_once(' ')?;
        Some(Self {
            day: day.parse().ok()?,
            calls: calls.parse().ok()?,
        })
    }

    /// A clock that goes back begins no new day.
    fn at(self, now_ms: i64) -> Self {
        match now_ms.div_euclid(DAY_MS) {
            day if day > self.day => Self { day, calls: 0 },
            _ => self,
        }
    }

    fn left(self, function: &dyn Function) -> usize {
        let limit = function.calls_per_day().unwrap_or(u64::MAX);
        usize::try_from(limit.saturating_sub(self.at(now_ms()).calls)).unwrap_or(usize::MAX)
    }

    /// How many calls the next commit should have. With the last ones of a day, it mustn't wait for those of the next.
    pub fn round(self, function: &dyn Function) -> usize {
        function.round().min(self.left(function)).max(1)
    }
}

impl fmt::Display for CallUsage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.day, self.calls)
    }
}

/// Calls that wait for their answers.
pub struct PendingCalls<'a> {
    /// How the status names the function.
    pub name: &'a str,
    pub function: &'a dyn Function,
    pub calls: &'a mut [Call],
}

impl PendingCalls<'_> {
    /// Waits for as long as the service is down, or the day's calls are used up. `store` makes the count durable.
    ///
    /// The job doesn't start again meanwhile, because it would lose the answers that it has.
    pub async fn answer(
        self,
        status: &JobStatus,
        spent: &mut CallUsage,
        mut store: impl AsyncFnMut(CallUsage) -> Result<(), JobError>,
    ) -> Result<(), JobError> {
        let Self {
            name,
            function,
            mut calls,
        } = self;
        while !calls.is_empty() {
            let mut count = calls.len();
            if let Some(limit) = function.calls_per_day() {
                let (allowed, sent) = fitting(function, calls, spent.left(function));
                count = allowed;
                if count == 0 {
                    let cause = format!(
                        "{name} has made the {limit} calls of today, and waits for midnight UTC; to go on now, raise calls.per.day"
                    );
                    wait_for_next_day(function, *spent, status, cause).await?;
                    continue;
                }
                *spent = spent.at(now_ms());
                spent.calls += sent as u64;
                store(*spent).await?;
            }
            let (now, later) = calls.split_at_mut(count);
            call(name, function, now, status).await?;
            calls = later;
        }
        Ok(())
    }
}

/// How many of the first calls send at most `left` rows, and how many rows that is.
fn fitting(function: &dyn Function, calls: &[Call], left: usize) -> (usize, usize) {
    let is_sent = |call: &Call| call.answer.is_none() && function.sends(call);
    let mut sending = (0..calls.len()).filter(|at| is_sent(&calls[*at]));
    let sent = sending.by_ref().take(left).count();
    (sending.next().unwrap_or(calls.len()), sent)
}

async fn call(
    name: &str,
    function: &dyn Function,
    calls: &mut [Call],
    status: &JobStatus,
) -> Result<(), JobError> {
    loop {
        match status.unless_stopped(function.call(calls)).await {
            None => return Err(JobError::Stopped),
            Some(Ok(())) => return Ok(()),
            Some(Err(Error::Retry(cause))) => {
                let problem = Problem::new(ProblemKind::Unavailable, cause.to_string());
                status.report(problem.reported_by(name));
            }
            Some(Err(error)) => return Err(JobError::Body(format!("{name}: {error}").into())),
        }
        wait(status, RESTART.1 / 4).await?;
    }
}

/// The user has chosen the limit, so the job warns, and doesn't count as down.
async fn wait_for_next_day(
    function: &dyn Function,
    spent: CallUsage,
    status: &JobStatus,
    cause: String,
) -> Result<(), JobError> {
    let others = status.doubts();
    // No commit will end an earlier interruption before the next day.
    status.recover();
    let spent_quota = [Problem::new(ProblemKind::QuotaSpent, cause)];
    status.set_doubts(&[&spent_quota[..], &others].concat());
    while spent.left(function) == 0 {
        wait(status, LOOK).await?;
    }
    status.set_doubts(&others);
    Ok(())
}

/// Also waits while the job is paused.
async fn wait(status: &JobStatus, time: Duration) -> Result<(), JobError> {
    status.unless_stopped(tokio::time::sleep(time)).await;
    status.resumed().await;
    match status.is_stopped() {
        true => Err(JobError::Stopped),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use mainstem_plugin::Pending;

    use super::*;

    /// A function that has no calls left.
    struct Exhausted;

    impl Function for Exhausted {
        fn round(&self) -> usize {
            1
        }

        fn calls_per_day(&self) -> Option<u64> {
            Some(0)
        }

        fn call<'a>(&'a self, _: &'a mut [Call]) -> Pending<'a, ()> {
            panic!("the limit allows no call")
        }
    }

    #[tokio::test]
    async fn a_job_at_its_daily_limit_warns_and_is_not_down() {
        let (status, mut spent) = (JobStatus::default(), CallUsage::default());
        status.report(Problem::new(
            ProblemKind::Unavailable,
            "the service was down",
        ));
        let mut calls = [Call::new(String::new(), String::new())];
        let questions = PendingCalls {
            name: "f",
            function: &Exhausted,
            calls: &mut calls,
        };
        let answered = questions.answer(&status, &mut spent, async |_: CallUsage| Ok(()));
        assert!(answered.now_or_never().is_none());
        assert_eq!(status.trouble(), None);
        assert!(status.open_problem().unwrap().contains("calls.per.day"));
    }

    /// A function that may send two calls, and sends no empty row.
    struct Model;

    impl Function for Model {
        fn round(&self) -> usize {
            1
        }

        fn calls_per_day(&self) -> Option<u64> {
            Some(2)
        }

        fn sends(&self, call: &Call) -> bool {
            !call.row.is_empty()
        }

        fn call<'a>(&'a self, calls: &'a mut [Call]) -> Pending<'a, ()> {
            for call in calls {
                call.answer = Some(Ok(String::new()));
            }
            Box::pin(async { Ok(()) })
        }
    }

    #[tokio::test]
    async fn only_the_rows_that_are_sent_count_for_the_day() {
        // No midnight gives the calls back during the test.
        let (status, day) = (JobStatus::default(), i64::MAX);
        let mut spent = CallUsage { day, calls: 0 };
        let rows = ["", "a", "", "b", "", "c"];
        let mut calls = rows.map(|row| Call::new(String::new(), row.to_owned()));
        let questions = PendingCalls {
            name: "f",
            function: &Model,
            calls: &mut calls,
        };
        let answered = questions.answer(&status, &mut spent, async |_: CallUsage| Ok(()));
        assert!(answered.now_or_never().is_none());
        let count = calls.iter().filter(|it| it.answer.is_some()).count();
        assert_eq!((count, spent.calls), (5, 2));
    }

    #[test]
    fn only_a_later_day_gives_the_calls_back() {
        let spent = CallUsage { day: 2, calls: 7 };
        assert_eq!(CallUsage::parse(&spent.to_string()), Some(spent));
        for (now, calls) in [(DAY_MS, 7), (3 * DAY_MS - 1, 7), (3 * DAY_MS, 0)] {
            assert_eq!(spent.at(now).calls, calls, "{now}");
        }
    }
}
