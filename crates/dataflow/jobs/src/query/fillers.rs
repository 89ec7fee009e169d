//! Keeps a new job from looking up rows in a table that another job is still filling.

use mainstem_access::own_names::PREFIX;
use mainstem_problem::{Problem, ProblemKind};

use crate::clock::ms;
use crate::clock::upstream::{Relay, Upstream};
use crate::job::JobError;
use crate::limits::QUIET_WAIT;
use crate::log::JobLog;
use crate::task::session::Session;

/// The jobs that a new job waits for.
pub(crate) struct Fillers {
    /// `None` once the wait is over.
    round: Option<Upstream>,
    began_at: i64,
}

impl Fillers {
    pub(crate) fn new(
        log: &mut impl JobLog,
        session: &mut Session<'_>,
        relays: Vec<Relay>,
    ) -> Self {
        let must_wait = !relays.is_empty() && session.inputs.hold(log);
        Self {
            round: must_wait.then(|| Upstream::new(relays)),
            began_at: log.now(),
        }
    }

    /// Releases the streams once all have caught up. Returns true while the job still waits.
    pub(crate) async fn look(
        &mut self,
        log: &mut impl JobLog,
        session: &mut Session<'_>,
    ) -> Result<bool, JobError> {
        let Some(round) = &mut self.round else {
            return Ok(false);
        };
        round.look(log).await?;
        let Some(Relay { id, .. }) = round.awaited() else {
            session.inputs.release(log).await?;
            session.status.set_doubts(&[]);
            self.round = None;
            return Ok(false);
        };
        if (log.now() - self.began_at).abs() >= ms(QUIET_WAIT) {
            let (own, other) = (&session.job.name, id.strip_prefix(PREFIX).unwrap_or(id));
            let doubt = format!("{own} reads no source until {other} has filled its table");
            session
                .status
                .set_doubts(&[Problem::new(ProblemKind::WaitsForWriter, doubt)]);
        }
        Ok(true)
    }
}
