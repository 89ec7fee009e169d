//! Moves rows and states between the versions of a view. After the point of no return, the views get those of their next versions.

use std::collections::BTreeMap;

use mainstem_client::{Cluster, Renewal, when};
use mainstem_exec::grants::handover_grants;
use mainstem_exec::handover::{HandoverError, InitialState, ViewHandover, WriterClaim};
use mainstem_jobs::{Job, fence_group_of, fence_job};
use mainstem_protocol::Str;
use mainstem_syntax::error::SqlError;

use super::refills::{NewInput, save_inputs};
use super::{Step, Switch, for_each, levels, views};
use crate::catalog::definitions::next::{Built, Next, Phase};
use crate::catalog::definitions::{Catalog, Change, Definition};
use crate::jobs::subject::Subject;
use crate::jobs::{flink, traces};

impl Switch {
    /// Gives a next version the state of the old one. See [`Next::keeps_state`].
    pub(super) async fn seed(
        &mut self,
        (name, old, next): Step<'_>,
        before: &Catalog,
        after: &Catalog,
    ) -> Result<(), SqlError> {
        self.stop(&[(name, Some(old.run()))]).await?;
        let planned = |view, catalog| Subject::of((name, view), catalog)?.into_view()?.plan();
        let ((was, _), (now, _)) = (planned(old, before)?, planned(&next.definition, after)?);
        let (own, job) = (Job::new(name, &[]), Job::new(&Built::beside(name).job, &[]));
        fence_group_of(&self.cluster, &own).await?;
        let seed = InitialState {
            from: own.state_topic(),
            to: job.state_topic(),
            old: &was.pipeline,
            new: &now.pipeline,
        };
        let mut claim = WriterClaim::new(&self.cluster, &job)
            .await
            .map_err(failed)?;
        match claim.seed(&seed).await {
            Err(error @ HandoverError::Unreadable { .. }) => {
                self.give_up_state((name, old, next), error.to_string())
                    .await?;
                Err(failed(error))
            }
            seeded => seeded.map_err(failed),
        }
    }

    /// Passes the point of no return.
    pub(super) async fn commit(
        &mut self,
        steps: &[Step<'_>],
        renewals: &BTreeMap<String, Vec<Renewal>>,
    ) -> Result<(), SqlError> {
        // After the handover, the letters of both versions can't be told apart.
        for &(name, old, next) in steps {
            let mut renewed = renewals.get(name).into_iter().flatten();
            if next.built == Some(Built::beside(name))
                && !next.keeps_state
                && renewed.all(|it| it.topic != old.dead_letters)
            {
                traces::dismiss_letters(&self.cluster, name, &old.dead_letters).await?;
            }
        }
        let before = self.definitions.catalog().await?;
        let earlier = save_inputs(&self.cluster, steps, &before).await?;
        let now = when::now_ms();
        self.change(Phase::Draining, |name, old| {
            let mut new = old.in_phase(Some(Phase::Switching), now);
            if let Some(next) = &mut new.next {
                next.renewals = renewals.get(name).cloned().unwrap_or_default();
                if let Some(sink) = next.definition.sink_mut() {
                    sink.earlier.extend(earlier.get(name).cloned());
                }
            }
            new
        })
        .await
    }

    /// Gives some views that don't read each other the rows and the states that were built for them. `copies` has the topics of earlier ones.
    ///
    /// Returns a client with the permissions of each view's author, or `None` if the switch has ended.
    async fn take_over(
        &mut self,
        level: &[(Step<'_>, &Built)],
        copies: &BTreeMap<Str, Str>,
    ) -> Result<Option<Vec<Cluster>>, SqlError> {
        let sides = level.iter().map(|((name, _, next), built)| {
            let view = &next.definition;
            (built.side(view), Built::of(name, view).side(view))
        });
        let sides = Vec::from_iter(sides);
        let views = level.iter().zip(&sides).map(|((step, _), (from, to))| {
            let handover = ViewHandover {
                from,
                to,
                has_keys: (step.2.definition.schema.as_ref()).is_some_and(|it| it.is_table()),
                inputs: copies,
                number: self.root.1,
            };
            (*step, handover)
        });
        let views = Vec::from_iter(views);
        let claim = async |((name, _, next), handover): &(Step<'_>, ViewHandover<'_>)| {
            let grants = handover_grants(handover, next.built == Some(Built::beside(name)));
            let options = self.options.working_for(&self.rights(next)?, grants);
            let user = Cluster::connect(options).await?;
            let claim = WriterClaim::new(&user, &handover.to.job).await;
            Ok((user, claim.map_err(failed)?))
        };
        let claims = for_each(&views, claim).await?;
        // If the switch ends after this check, the new jobs fence the claims.
        if super::steps(&self.definitions.catalog().await?, &self.root).is_empty() {
            return Ok(None);
        }
        let hand_over = async |((step, handover), (user, claim))| {
            self.hand_over((step, &handover), (&user, claim)).await?;
            Ok(user)
        };
        let all = views.into_iter().zip(claims);
        for_each(all, hand_over).await.map(Some)
    }

    async fn hand_over(
        &self,
        ((name, old, next), handover): (Step<'_>, &ViewHandover<'_>),
        (user, mut claim): (&Cluster, WriterClaim),
    ) -> Result<(), SqlError> {
        let (cluster, job) = (&self.cluster, &handover.to.job);
        fence_group_of(cluster, job).await?;
        if old.is_on_flink() {
            flink::clean_up(cluster, name, old.number).await?;
        }
        let rows = &handover.to.rows;
        if let Some(id) = &next.displaces
            && (cluster.find_topic(rows).await?).is_some_and(|it| it.id == *id)
        {
            traces::save_rows(cluster, rows).await?;
            traces::delete_topic(user, rows).await?;
        }
        for renewal in &next.renewals {
            renewal.apply(cluster, user).await?;
        }
        if next.starts_anew {
            discard(cluster, name, next).await?;
            Ok(traces::delete_state(cluster, name).await?)
        } else {
            claim.hand_over(handover).await.map_err(failed)?;
            Ok(traces::delete_offsets(cluster, job).await?)
        }
    }

    /// Hands all views over, and deletes what was built beside them. False if the switch has ended.
    async fn move_views(&mut self, steps: &[Step<'_>], after: &Catalog) -> Result<bool, SqlError> {
        // After a RENAME, such a job is the view's old one.
        self.stop_next_jobs(steps).await?;
        let (mut copies, mut moved) = (BTreeMap::<Str, Str>::new(), Vec::new());
        for level in levels(steps, after) {
            let Some(users) = self.take_over(&level, &copies).await? else {
                return Ok(false);
            };
            for (((name, _, next), built), user) in level.into_iter().zip(users) {
                let view = &next.definition;
                let (from, to) = (built.side(view), Built::of(name, view).side(view));
                let mut topics = from.topics();
                topics.retain(|it| !to.topics().contains(it));
                moved.push((user, built, topics));
                copies.insert(from.rows, to.rows);
            }
        }
        let delete = async |(user, built, topics): (Cluster, &Built, Vec<Str>)| {
            traces::delete_state(&self.cluster, &built.job).await?;
            for topic in topics {
                traces::delete_topic(&user, &topic).await?;
            }
            Ok(())
        };
        for_each(moved, delete).await.map(|_| true)
    }

    pub(super) async fn switch(
        &mut self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<(), SqlError> {
        self.move_subjects(steps, after).await?;
        if !self.move_views(steps, after).await? {
            return Ok(());
        }
        let cluster = self.cluster.clone();
        let mut refilled = BTreeMap::new();
        for (name, _, next) in steps {
            let input = next
                .definition
                .reads
                .first()
                .and_then(|it| after.topic_of(it));
            if let Some(input) = input.filter(|_| next.refills) {
                refilled.insert(*name, NewInput::of(&cluster, name, input).await?);
            }
        }
        let root = &self.root;
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            let mut changes = catalog.switched(&root.0);
            changes.retain(|_| !super::steps(catalog, root).is_empty());
            for (name, new) in &mut changes {
                if let Some(view) = new.as_mut().and_then(Definition::view_mut)
                    && let Some((_, next, _)) = views(steps).find(|it| it.0 == name)
                {
                    view.is_switched = true;
                    view.completed_at_ms = (!next.starts_anew).then(when::now_ms);
                }
                if let (Some(new), Some(input)) = (
                    new.as_mut().and_then(Definition::sink_mut),
                    refilled.get(&**name),
                ) {
                    input.give_to(new);
                }
            }
            Ok(catalog.with_unused_sources(changes))
        };
        self.definitions.change(decide).await
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is for `map_err`")]
fn failed(error: HandoverError) -> SqlError {
    SqlError::new(error.to_string())
}

/// Deletes what the job of a next version has written. After a `RENAME`, that job is the view's old one, and its topics may have the only copy of the rows.
pub(crate) async fn discard(cluster: &Cluster, name: &str, next: &Next) -> Result<(), SqlError> {
    let (Some(built), view) = (&next.built, &next.definition) else {
        return Ok(());
    };
    let side = built.side(view);
    fence_job(cluster, &side.job).await?;
    if view.is_on_flink() {
        flink::clean_up(cluster, name, view.number).await?;
    }
    traces::delete_state(cluster, &built.job).await?;
    if *built == Built::beside(name) {
        for topic in side.topics() {
            traces::delete_topic(cluster, &topic).await?;
        }
    }
    Ok(())
}
