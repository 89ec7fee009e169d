//! Says what a link would copy, what would stay behind, and which rights it lacks. It changes neither cluster.

use std::collections::BTreeMap;

use futures::future::LocalBoxFuture;
use mainstem_access::Operation;
use mainstem_access::own_names::{CONNECT_TOPICS, DEFINITIONS_TOPIC};
use mainstem_client::{Cluster, GroupKind, TopicDetail};
use mainstem_link::Link;
use mainstem_protocol::Str;

use crate::error::{MirrorError, Side};
use crate::limits::TOPICS_PER_REQUEST;
use crate::reconciler::findings::Findings;
use crate::reconciler::{acls, groups, topics};
use crate::source::SourceCluster;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckFinding {
    pub verdict: CheckVerdict,
    /// Such as `topic` or `group`.
    pub kind: &'static str,
    pub name: String,
    pub detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckVerdict {
    Follows,
    StaysBehind,
    /// It should follow, but can't until somebody acts.
    Blocked,
}

struct Survey<'a> {
    source: &'a SourceCluster,
    link: &'a Link,
    follows: Vec<(&'static str, String, String)>,
    found: Findings,
}

pub fn survey<'a>(
    source: &'a SourceCluster,
    cluster: &'a Cluster,
    link: &'a Link,
) -> LocalBoxFuture<'a, Result<Vec<CheckFinding>, MirrorError>> {
    Box::pin(async move {
        let mut survey = Survey {
            source,
            link,
            follows: Vec::new(),
            found: Findings::default(),
        };
        let (listed, here) = (source.topics().await?, cluster.lineages().await.here()?);
        survey.topics(cluster, &listed, &here).await?;
        let mirrored = Vec::from_iter(survey.follows.iter().map(|it| it.1.clone()));
        let mirrored = Vec::from_iter(mirrored.iter().map(String::as_str));
        if link.settings.is_standby && source.cluster.recovery().await.at_source()?.is_none() {
            return Err(MirrorError::NoStandby);
        }
        if link.adopts && !link.settings.is_standby && shares_jobs(source, &here).await {
            return Err(MirrorError::NeedsStandby);
        }
        survey.groups().await?;
        survey
            .schemas(&listed, &cluster.describe().await.here()?.id)
            .await;
        if link.settings.copies_acls {
            let others = Vec::from_iter(
                here.iter()
                    .map(|it| it.name.as_str())
                    .filter(|it| !mirrored.contains(it)),
            );
            let compared = acls::compare(
                (source, cluster),
                (&mirrored, &others),
                &[],
                &mut survey.found,
            )
            .await?;
            let wanted = compared.into_iter().flat_map(|it| it.0);
            survey
                .follows
                .extend(wanted.map(|it| ("ACL", it.principal.to_string(), it.to_string())));
        }
        Ok(survey.finish())
    })
}

/// True if one of the clusters got its jobs from the other.
async fn shares_jobs(source: &SourceCluster, here: &[TopicDetail]) -> bool {
    let names = [DEFINITIONS_TOPIC, CONNECT_TOPICS[0]].map(Str::from_static);
    let theirs = source
        .cluster
        .find_lineages(&names)
        .await
        .unwrap_or_default();
    theirs
        .iter()
        .any(|it| here.iter().any(|own| own.id == it.id))
}

impl Survey<'_> {
    async fn topics(
        &mut self,
        cluster: &Cluster,
        listed: &[TopicDetail],
        here: &[TopicDetail],
    ) -> Result<(), MirrorError> {
        let (mut wanted, internal): (Vec<_>, Vec<_>) = listed
            .iter()
            .filter(|it| self.source.matches(&it.name))
            .partition(|it| self.source.wants(it));
        for topic in internal {
            self.found
                .note_of(("topic", &topic.name), "it is internal to its cluster");
        }
        // The nodes check this again with their own rights.
        let own = topics::written_here(cluster, self.link, &wanted, &mut self.found)
            .await
            .unwrap_or_default();
        wanted.retain(|it| !own.contains(&it.name));
        let unreadable = self.source.denied(&[Operation::Read]).await?;
        let here = here
            .iter()
            .map(|it| (&it.name, &it.id))
            .collect::<BTreeMap<_, _>>();
        for some in wanted.chunks(TOPICS_PER_REQUEST) {
            let names = Vec::from_iter(some.iter().map(|it| it.name.as_str()));
            let configs = self
                .source
                .cluster
                .topic_configs(&names)
                .await
                .at_source()?;
            let origins = topics::origins(self.source, some.iter().copied()).await?;
            for topic in some {
                let (name, origin) = (topic.name.as_str(), origins.get(topic.name.as_str()));
                let ours = origin
                    .filter(|it| self.link.adopts && here.get(&topic.name) == Some(&&it.lineage));
                let problems = [
                    (
                        here.contains_key(&topic.name) && ours.is_none(),
                        topics::TAKEN,
                    ),
                    (
                        unreadable.contains(name),
                        "the source doesn't let it be read; allow READ on it",
                    ),
                    (!configs.contains_key(name), topics::UNDESCRIBED),
                ];
                let problems = Vec::from_iter(problems.into_iter().filter(|it| it.0));
                problems
                    .iter()
                    .for_each(|it| self.found.problem_of(("topic", name), it.1));
                if ours.is_some_and(|it| it.is_mirror) {
                    self.found.note_of(
                        ("topic", name),
                        "it isn't promoted there; it turns around once it is",
                    );
                } else if problems.is_empty() {
                    topics::properties(
                        name,
                        &configs[name],
                        self.link.settings.is_standby,
                        &mut self.found,
                    );
                    let detail = match ours {
                        Some(_) => "it exists here, and becomes read-only".to_owned(),
                        None => format!("partitions: {}", topic.partitions.len()),
                    };
                    self.follows.push(("topic", topic.name.clone(), detail));
                }
            }
        }
        Ok(())
    }

    async fn groups(&mut self) -> Result<(), MirrorError> {
        for it in self.source.cluster.groups().await.at_source()? {
            let (name, kind) = (it.group.as_str(), GroupKind::named(&it.kind));
            if !self.source.wants_group(name) {
                let why = "it belongs to a job, or --groups leaves it out";
                self.found.note_of(("group", name), why);
                continue;
            }
            let read = groups::read(&self.source.cluster, (name, kind), false).await;
            if read.as_ref().is_err_and(|it| it.is_denied()) {
                self.found.problem_of(("group", name), groups::UNTOLD);
                continue;
            }
            read.at_source()?;
            let detail = match kind {
                GroupKind::Share => {
                    self.found.note_of(("group", name), groups::QUEUE);
                    "its start offsets; records that it has acknowledged after them come again"
                }
                _ => "its offsets in the mirrored topics",
            };
            self.follows.push(("group", it.group, detail.to_owned()));
        }
        Ok(())
    }

    async fn schemas(&mut self, listed: &[TopicDetail], own_id: &str) {
        match &self.source.registry {
            Some(registry)
                if registry
                    .cluster_id()
                    .await
                    .is_ok_and(|it| it.as_deref() == Some(own_id)) =>
            {
                self.found
                    .problem("--from-registry is the registry of this cluster");
            }
            Some(registry) => match registry.subjects().await {
                Ok(names) => self.follows.extend(
                    names
                        .into_iter()
                        .map(|it| ("subject", it, "all versions, with their ids".to_owned())),
                ),
                Err(error) => self.found.problem(error),
            },
            None if listed.iter().any(|it| it.name == "_schemas") => {
                self.found.note_of(
                    ("schemas", ""),
                    "the source has a registry; name it with --from-registry URL",
                );
            }
            None => {}
        }
    }

    fn finish(mut self) -> Vec<CheckFinding> {
        let unseen = "passwords, quotas, role bindings and IAM policies; topics and groups that this login may not describe";
        self.found.note_of(("other", ""), unseen);
        let mut properties = self.link.settings.properties.iter();
        if properties.any(|(name, value)| name.ends_with(".location") || value.contains("${")) {
            let why = "only this command has read the files and variables of --from-config; each node needs them below its --files, or in its --connect-env";
            self.found.note_of(("other", ""), why);
        }
        let follows = self.follows.into_iter();
        let mut all = Vec::from_iter(follows.map(|(kind, name, detail)| CheckFinding {
            verdict: CheckVerdict::Follows,
            kind,
            name,
            detail,
        }));
        for ((is_note, kind, detail), mut names) in self.found.0 {
            let verdict = if is_note {
                CheckVerdict::StaysBehind
            } else {
                CheckVerdict::Blocked
            };
            names.extend(names.is_empty().then(String::new));
            all.extend(names.into_iter().map(|name| CheckFinding {
                verdict,
                kind,
                name,
                detail: detail.clone(),
            }));
        }
        all.sort();
        all
    }
}
