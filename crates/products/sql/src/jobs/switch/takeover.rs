//! Moves rows and states between the versions of a view. After the point of no return, the views get those of their next versions.

use std::collections::BTreeMap;

use mainstem_client::{Cluster, Renewal, when};
use mainstem_exec::grants::handover_grants;
use mainstem_exec::handover::{HandoverError, InitialState, ViewHandover, WriterClaim};
use mainstem_exec::topics;
use mainstem_jobs::{Job, fence_group_of, fence_job};
use mainstem_protocol::Str;
use mainstem_syntax::error::SqlError;

use super::{Step, Switch, views};
use crate::catalog::definitions::next::{Built, Next, Phase, Shortfall};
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
        self.stop(name, Some(old.run())).await?;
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
        let failed = |error: HandoverError| SqlError::new(error.to_string());
        let mut claim = WriterClaim::new(&self.cluster, &job)
            .await
            .map_err(failed)?;
        match claim.seed(&seed).await {
            Err(error @ HandoverError::Unreadable { .. }) => {
                let cause = error.to_string();
                self.give_up((name, next.phase), Shortfall::State { cause })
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
        let now = when::now_ms();
        self.change(Phase::Draining, |name, old| {
            let mut new = old.in_phase(Some(Phase::Switching), now);
            if let Some(next) = &mut new.next {
                next.renewals = renewals.get(name).cloned().unwrap_or_default();
            }
            new
        })
        .await
    }

    /// Gives a view the rows and the state that were built for it. Returns a client with its author's permissions, or `None` if the switch has ended.
    async fn take_over(
        &mut self,
        (name, old, next): Step<'_>,
        handover: &ViewHandover<'_>,
    ) -> Result<Option<Cluster>, SqlError> {
        let (cluster, job) = (self.cluster.clone(), &handover.to.job);
        let failed = |error: HandoverError| SqlError::new(error.to_string());
        let grants = handover_grants(handover, next.built == Some(Built::beside(name)));
        let user = Cluster::connect(self.options.working_for(&self.rights(next)?, grants)).await?;
        let mut claim = WriterClaim::new(&user, job).await.map_err(failed)?;
        // If the switch ends after this check, the new job fences the claim.
        let now = self.definitions.catalog().await?;
        if now
            .get(name)
            .and_then(|it| it.next.as_deref())
            .is_none_or(|it| it.root != self.root)
        {
            return Ok(None);
        }
        fence_group_of(&cluster, job).await?;
        if old.is_on_flink() {
            flink::clean_up(&cluster, name, old.number).await?;
        }
        let rows = &handover.to.rows;
        if let Some(id) = &next.displaces
            && (cluster.find_topic(rows).await?).is_some_and(|it| it.id == *id)
        {
            traces::save_rows(&cluster, rows).await?;
            traces::delete_topic(&user, rows).await?;
        }
        for renewal in &next.renewals {
            renewal.apply(&cluster, &user).await?;
        }
        if next.starts_anew {
            discard(&cluster, name, next).await?;
            traces::delete_state(&cluster, name).await?;
        } else {
            claim.hand_over(handover).await.map_err(failed)?;
            traces::delete_offsets(&cluster, job).await?;
        }
        Ok(Some(user))
    }

    pub(super) async fn switch(
        &mut self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<(), SqlError> {
        let (cluster, mut copies) = (self.cluster.clone(), BTreeMap::<Str, Str>::new());
        let mut copied = Vec::new();
        for step @ (name, _, next) in steps {
            let (Some(built), view) = (&next.built, &next.definition) else {
                continue;
            };
            // After a RENAME, this is the view's old job.
            self.stop(&built.job, None).await?;
            let (from, to) = (built.side(view), Built::of(name, view).side(view));
            let handover = ViewHandover {
                from: &from,
                to: &to,
                has_keys: view.schema.as_ref().is_some_and(|it| it.is_table()),
                inputs: &copies,
                number: self.root.1,
            };
            let Some(user) = self.take_over(*step, &handover).await? else {
                return Ok(());
            };
            let mut topics = from.topics();
            topics.retain(|it| !to.topics().contains(it));
            copied.push((user, &built.job, topics));
            copies.insert(from.rows, to.rows);
        }
        for (user, job, topics) in copied {
            traces::delete_state(&cluster, job).await?;
            for topic in topics {
                traces::delete_topic(&user, &topic).await?;
            }
        }
        let mut refilled = BTreeMap::new();
        for (name, _, next) in steps {
            let input = next
                .definition
                .reads
                .first()
                .and_then(|it| after.topic_of(it));
            if let Some(input) = input.filter(|_| next.refills) {
                traces::delete_state(&cluster, name).await?;
                refilled.insert(*name, topics::find(&cluster, input).await?.id);
            }
        }
        let root = &self.root;
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            let mut changes = catalog.switched(&root.0);
            changes.retain(|_| !super::steps(catalog, root).is_empty());
            for (name, new) in &mut changes {
                if let Some(view) = new.as_mut().and_then(Definition::view_mut)
                    && views(steps).any(|it| it.0 == name)
                {
                    view.is_switched = true;
                }
                if let (Some(new), Some(id)) = (
                    new.as_mut().and_then(Definition::sink_mut),
                    refilled.get(&**name),
                ) {
                    (new.refills_from, new.is_rebuilt) = (Some(id.clone()), true);
                }
            }
            Ok(catalog.with_unused_sources(changes))
        };
        self.definitions.change(decide).await
    }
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
