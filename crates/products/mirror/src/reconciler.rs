//! Follows everything but the records, in rounds: schemas, topics, groups and ACLs. It runs on the node of the active controller.
//!
//! It keeps nothing that a successor needs. Each part compares both clusters, so any round can be cut off and repeated.

pub(crate) mod acls;
pub(crate) mod findings;
mod forks;
pub(crate) mod groups;
mod point;
mod promotion;
mod schemas;
mod strays;
pub(crate) mod topics;

use std::rc::Rc;

use futures::future::LocalBoxFuture;
use mainstem_access::Operation;
use mainstem_client::SecretKeys;
use mainstem_link::status::{LinkStatus, MetadataSyncStatus};
use mainstem_link::{Link, LinkCommand, MirrorPhase};
use tokio::time::{Instant, timeout};

use crate::error::MirrorError;
use crate::limits::{LOOK, PART_TIME, ROUND, ROUND_PAUSES};
use crate::orders::statuses;
use crate::site::Site;
use crate::source::SourceCluster;
use findings::Findings;

struct Reconciler {
    site: Rc<Site>,
    name: String,
    source: Option<SourceCluster>,
    posted: MetadataSyncStatus,
    groups: groups::Memory,
    schemas: schemas::Memory,
    promotions: promotion::Memory,
    /// What waits for the partitions to catch up.
    snapshot: Option<point::Snapshot>,
}

/// What every part of a round works with.
#[derive(Clone, Copy)]
struct Both<'a> {
    site: &'a Site,
    name: &'a str,
    link: &'a Link,
    source: &'a SourceCluster,
}

pub(crate) fn run(site: Rc<Site>, name: String) -> LocalBoxFuture<'static, ()> {
    let mut changes = site.options.changes.clone();
    let mut reconciler = Reconciler {
        site,
        name,
        source: None,
        posted: MetadataSyncStatus::default(),
        groups: groups::Memory::default(),
        schemas: schemas::Memory::default(),
        promotions: promotion::Memory::default(),
        snapshot: None,
    };
    Box::pin(async move {
        let (mut due, mut topics) = (Instant::now(), 0);
        loop {
            changes.mark_unchanged();
            let image = reconciler.site.host().image();
            let link = Link::of(&image, &reconciler.name).filter(|it| it.paused.is_none());
            let own = Link::topics(&image, &reconciler.name);
            let is_draining = own
                .iter()
                .any(|it| MirrorPhase::of(&image, it.0.id) == MirrorPhase::Draining);
            let is_promoted = !own.is_empty()
                && own
                    .iter()
                    .all(|it| !MirrorPhase::of(&image, it.0.id).follows());
            // A topic that was deleted is copied again at once.
            let has_lost = std::mem::replace(&mut topics, own.len()) > own.len();
            let began = Instant::now();
            match &link {
                Some(link) if due <= began || has_lost => {
                    reconciler.round(link, is_promoted).await;
                    due = Instant::now() + ROUND.max(began.elapsed() * ROUND_PAUSES);
                }
                Some(_) => {}
                None => due = began,
            }
            reconciler
                .drain(link.as_ref().filter(|_| is_draining))
                .await;
            reconciler
                .site
                .board
                .post_reconciler(&reconciler.name, Some(reconciler.posted.clone()));
            let pause = match (&link, is_draining) {
                (Some(_), true) => LOOK,
                (Some(_), false) => due.saturating_duration_since(Instant::now()),
                (None, _) => ROUND,
            };
            let _ = timeout(pause, changes.changed()).await;
        }
    })
}

impl Reconciler {
    async fn round(&mut self, link: &Link, is_promoted: bool) {
        let mut found = Findings::default();
        if let Err(error) = self.follow(link, is_promoted, &mut found).await {
            self.source = None;
            self.posted.offered.clear();
            found.problem(error);
        }
        let (mut problems, mut notes) = found.finish();
        if is_promoted {
            // The source may well be gone by now.
            notes.append(&mut problems);
        }
        if let Some(problem) = problems
            .first()
            .filter(|it| !self.posted.problems.contains(it))
        {
            tracing::warn!(mirror = self.name, "a mirror is incomplete: {problem}");
        }
        (
            self.posted.problems,
            self.posted.notes,
            self.posted.has_checked,
        ) = (problems, notes, true);
    }

    async fn follow(
        &mut self,
        link: &Link,
        is_promoted: bool,
        found: &mut Findings,
    ) -> Result<(), MirrorError> {
        let source = self.source(link).await?;
        let (site, name) = (self.site.clone(), self.name.clone());
        let both = Both {
            site: &site,
            name: &name,
            link,
            source: &source,
        };
        let listed = source.topics().await?;
        if !is_promoted {
            match limited(Box::pin(self.schemas.follow(both, found))).await {
                Err(conflict @ MirrorError::SchemaConflict { .. }) => {
                    tracing::error!(mirror = name, "a mirror is paused: {conflict}");
                    return site
                        .order(&name, LinkCommand::Pause(conflict.to_string()))
                        .await;
                }
                followed => found.unless_done("schemas", followed),
            }
        }
        if link.settings.is_standby && !is_promoted {
            match source.cluster.secret_keys(SecretKeys::default()).await {
                Ok(keys) if keys.is_empty() => {}
                Ok(keys) => {
 if let Err(error) = site.cluster().await?.secret_keys(keys).await { found.problem(error); }
}
                Err(error) if error.is_denied() => found.problem(
                    "the key of stored passwords isn't copied, so jobs would ask for them after a failover; grant the mirror ALTER on the source's cluster",
                ),
                Err(error) => found.problem(error),
            }
        }
        let followed = limited(Box::pin(topics::follow(both, &listed, found))).await;
        found.unless_done("topics", followed);
        let status = both.status().await?;
        let has_topics = listed.iter().any(|it| !it.counts_as_internal());
        if has_topics && status.topics.is_empty() && !listed.iter().any(|it| source.wants(it)) {
            found.problem("no topic of the source matches --topics, which is a regular expression such as 'a|b'");
        }
        let denied = source
            .denied(&[Operation::Read, Operation::DescribeConfigs])
            .await?;
        let names = listed
            .iter()
            .filter(|it| source.wants(it) && !denied.contains(&it.name))
            .filter(|it| it.partitions.iter().all(|partition| partition.leader >= 0))
            .map(|it| it.name.clone());
        self.posted.offered = names.filter(|it| status.topics.contains_key(it)).collect();
        let searched = limited(Box::pin(self.find_forks(both, &status, &listed))).await;
        if let Err(error) = searched {
            found.problem(format!(
                "the stopped partitions can't be compared with the source: {error}"
            ));
        }
        let followed = limited(Box::pin(self.follow_point(both, (&status, &listed), found))).await;
        let part = if status.is_holding {
            "jobs and groups"
        } else {
            "groups"
        };
        found.unless_done(part, followed);
        let followed = limited(Box::pin(acls::follow(both, &status, found))).await;
        found.unless_done("ACLs", followed);
        self.posted.strays = strays::find(&source, &status, &listed).await?;
        Ok(())
    }

    async fn source(&mut self, link: &Link) -> Result<SourceCluster, MirrorError> {
        let source = match self.source.take() {
            Some(source) => source,
            None => self.site.source(link).await?,
        };
        Ok(self.source.insert(source).clone())
    }
}

impl Both<'_> {
    async fn status(&self) -> Result<LinkStatus, MirrorError> {
        let all = statuses(self.site.cluster().await?).await?;
        let found = all.into_iter().find(|it| it.name == self.name);
        Ok(found.ok_or(mainstem_link::CommandError::Unknown)?)
    }
}

impl Drop for Reconciler {
    fn drop(&mut self) {
        self.site.board.post_reconciler(&self.name, None);
    }
}

async fn limited(part: LocalBoxFuture<'_, Result<(), MirrorError>>) -> Result<(), MirrorError> {
    timeout(PART_TIME, part)
        .await
        .unwrap_or(Err(MirrorError::Slow(PART_TIME.as_secs())))
}
