//! Lets Flink try a view before old rows are deleted for it. Only Flink can tell whether it accepts a query.
//!
//! A trial is the job `OWNER.trial`. It reads and writes only empty topics of its own, so the view's inputs need not exist yet.
//! Invariant: the topic for its rows is created first and deleted last, so that topic shows whether an interrupted trial is left.

use std::time::Instant;

use mainstem_exec::topics::create_topic;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::relations;

use super::declared::unplaced;
use super::{GLANCE, Session};
use crate::catalog::definitions::trial::{FlinkTrial, TrialNames};
use crate::catalog::definitions::{Catalog, Change, Definition, Details};
use crate::catalog::permission::{PermissionError, require_admin};
use crate::jobs::report::JobReport;
use crate::jobs::view::View;
use crate::jobs::{flink, traces};
use crate::limits::{FLINK_FIRST_CONTACT, FLINK_WAIT};

impl Session {
    /// Fails unless Flink accepts the job of a view. `owner` names the trial, and has one at a time.
    pub async fn try_on_flink(&mut self, owner: &str, trial: &FlinkTrial) -> Result<(), SqlError> {
        require_admin(&self.rights, PermissionError::Flink)?;
        self.end_trial(owner).await?;
        let names = TrialNames::of(owner);
        let tried = self.run_trial(&names, trial).await;
        let ended = self.end_trial(owner).await;
        match tried? {
            Some(cause) => {
                let error = SqlError::new(format!("{} can't run on Flink: {cause}", trial.view));
                Err(error.hint("correct that, or leave out engine = 'flink'"))
            }
            None => ended,
        }
    }

    /// Removes the job and the topics of a trial, if there are any.
    pub async fn end_trial(&mut self, owner: &str) -> Result<(), SqlError> {
        let (names, connected) = (TrialNames::of(owner), self.connected().await?);
        let cluster = connected.cluster.clone();
        let topics = cluster.topics().await?;
        if topics.iter().all(|it| it.name != names.rows) {
            return Ok(());
        }
        let catalog = connected.definitions.catalog().await?;
        match catalog.get(&names.job) {
            Some(found) if found.trial().is_none() => {}
            Some(_) => self.remove(&unplaced(&names.job)).await?,
            None => self.remove_state(&unplaced(&names.job)).await?,
        }
        for topic in topics.iter().filter(|it| names.is_side_topic(&it.name)) {
            traces::delete_topic(&cluster, &topic.name).await?;
        }
        Ok(traces::delete_topic(&cluster, &names.rows).await?)
    }

    /// Returns the cause if Flink doesn't accept the job.
    async fn run_trial(
        &mut self,
        names: &TrialNames,
        trial: &FlinkTrial,
    ) -> Result<Option<String>, SqlError> {
        let (cluster, job) = (self.connected().await?.cluster.clone(), &names.job);
        let mut trial = trial.clone();
        create_topic(&cluster, &names.rows, &[]).await?;
        for (at, rows) in trial.inputs.values_mut().enumerate() {
            rows.topic = names.input(at);
            create_topic(&cluster, &rows.topic, &[]).await?;
        }
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            if catalog.get(job).is_some() {
                return Err(SqlError::from(PermissionError::Taken { name: job.clone() })
                    .hint("a trial on Flink needs that name for a job, so RENAME what has it"));
            }
            let definition = Definition {
                number: catalog.next_number(),
                dead_letters: names.dead_letters.clone(),
                ..Definition::new(Details::Trial {
                    trial: trial.clone().into(),
                })
            };
            Ok(vec![(job.clone(), Some(definition))])
        };
        self.connected().await?.definitions.change(decide).await?;
        self.audit("sql.create", job, None, Some(&trial.definition.statement));
        let (began, mut hindered) = (Instant::now(), None);
        loop {
            let report = self.reports().await?.remove(job);
            if let Some(cause) = report.as_ref().and_then(JobReport::failure) {
                return Ok(Some(cause.to_owned()));
            }
            if flink::is_accepted(&cluster, job).await? {
                return Ok(None);
            }
            let problem = report.and_then(|it| it.hindrance());
            let is_unanswered = problem.is_some()
                && hindered.get_or_insert_with(Instant::now).elapsed() > FLINK_FIRST_CONTACT
                && flink::is_untried(&cluster, job).await?;
            if is_unanswered || began.elapsed() > FLINK_WAIT {
                let cause = problem.as_deref();
                let cause = cause.unwrap_or("no worker has submitted its job in time");
                return Ok(Some(cause.to_owned()));
            }
            tokio::time::sleep(10 * GLANCE).await;
        }
    }
}

/// `None` unless the view runs on Flink.
pub(super) fn trial_of(definition: &Definition, view: &View) -> Option<FlinkTrial> {
    let inputs = relations(&view.query).into_iter().filter_map(|name| {
        let rows = view.topics.get(&name.text)?.clone();
        Some((name.text, rows))
    });
    definition.is_on_flink().then(|| FlinkTrial {
        view: view.name.clone(),
        definition: definition.clone(),
        inputs: inputs.collect(),
    })
}
