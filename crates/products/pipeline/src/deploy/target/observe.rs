//! Reads what a plan needs. No request here creates anything, not even an internal topic.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use mainstem_client::{ConfigTarget, NewTopic, OffsetSpec, TopicDetail};
use mainstem_jobs::Job;
use mainstem_jobs::team::WORKERS;
use mainstem_monitor::alerts::RuleStore;
use mainstem_protocol::ErrorCode;
use mainstem_schema::SchemaType;
use mainstem_sql::Session;
use reqwest::Method;

use super::store::{Pipelines, check_readable};
use super::{DeployTarget, sample};
use crate::deploy::error::DeployError;
use crate::deploy::limits::GROUPS;
use crate::deploy::manifest::{
    Applied, Manifest, Properties, ResourceKind, SchemaSpec, find, subject,
};
use crate::deploy::observed::{Observed, ObservedSubject, ObservedTopic};
use crate::deploy::plan::Group;

/// See [`Observed::extended`].
async fn extended(
    session: &mut Session,
    wanted: &Manifest,
    observed: &Observed,
) -> Result<Vec<(String, bool)>, DeployError> {
    let mut found = Vec::new();
    for new in wanted.definitions.iter().filter(|it| !it.is_job()) {
        let is_changed =
            find(&observed.definitions, &new.name).is_some_and(|old| !old.is_same(new));
        let Some(rows) = new.schema.as_ref().filter(|_| is_changed) else {
            continue;
        };
        // Plain JSON can have a field before its schema does.
        let has_schema_ids = rows
            .format
            .schema_type()
            .is_some_and(|it| it != SchemaType::Json);
        let known = observed.subjects.get(&subject(&rows.topic));
        let is_unwritten = has_schema_ids
            && wanted.schemas.contains_key(&rows.topic)
            && known.is_some_and(|it| it.matching.is_none());
        if session.can_extend(new, is_unwritten).await? {
            found.push((new.name.clone(), is_unwritten));
        }
    }
    Ok(found)
}

/// See [`Observed::groups`].
async fn replaceable(
    session: &mut Session,
    wanted: &Manifest,
    observed: &Observed,
) -> Result<Vec<Group>, DeployError> {
    let mut found = Vec::new();
    for mut group in Group::all(wanted, observed) {
        let planned = session
            .plan_changes(&group.changes(wanted, observed))
            .await?;
        group.effects = planned.unwrap_or_default();
        found.extend(group.is_covered().then_some(group));
    }
    Ok(found)
}

impl DeployTarget {
    pub(super) async fn observe(
        &self,
        wanted: &Manifest,
        pipelines: Pipelines,
    ) -> Result<Observed, DeployError> {
        check_readable(pipelines.get(&wanted.name))?;
        let scope = pipelines
            .get(&wanted.name)
            .cloned()
            .unwrap_or_default()
            .begin(wanted.clone());
        let rules = RuleStore::open(&self.cluster)
            .await?
            .map(|store| store.rules());
        let all_topics = self.cluster.topics().await?;
        let mut session = self.session(PathBuf::new());
        let names: Vec<&str> = scope.claimed(ResourceKind::Definition).collect();
        session.check_readable(&names).await?;
        let mut observed = Observed {
            directory: match pipelines.get(&wanted.name) {
                Some(applied) => PathBuf::from(&applied.directory),
                None => std::env::current_dir().unwrap_or_default(),
            },
            pipelines,
            topics: self.topics(&scope, &all_topics).await?,
            definitions: session.defined().await?,
            following_sinks: session.following_sinks().await?,
            sink_directories: session.sink_directories().await?,
            replaced_inputs: mainstem_sql::replaced_inputs(&self.cluster).await?,
            connectors: self.connectors(&scope).await?,
            alerts: rules
                .into_iter()
                .flatten()
                .map(|rule| (rule.name.clone(), rule))
                .collect(),
            lacks_contracts: self.lacks_contracts().await?,
            ..Observed::default()
        };
        for name in scope.claimed(ResourceKind::Schema) {
            let spec = wanted
                .schemas
                .iter()
                .find(|(topic, _)| subject(topic) == name);
            let found = self.subject(name, spec.map(|(_, spec)| spec)).await?;
            observed
                .subjects
                .extend(found.map(|found| (name.to_owned(), found)));
        }
        observed.extended = Box::pin(extended(&mut session, wanted, &observed)).await?;
        // Asking for one group would create `__consumer_offsets`. Listing them doesn't.
        let groups = self.cluster.groups().await?;
        for name in scope.claimed(ResourceKind::Definition) {
            let job = Job::new(name, &[]);
            let (group, topic) = (job.id(), job.state_topic());
            if groups.iter().any(|found| found.group == *group)
                || all_topics.iter().any(|found| found.name == *topic)
            {
                observed.job_states.insert(name.to_owned());
            }
        }
        // The worker of a Mainstem node joins only when there is a job.
        let would_have_joined =
            observed.lacks_contracts || observed.definitions.iter().any(|found| found.is_job());
        observed.lacks_workers = would_have_joined
            && !groups
                .iter()
                .any(|found| found.group == WORKERS && found.state != "Empty");
        let names: Vec<_> = groups.into_iter().map(|found| found.group).collect();
        self.add_groups(&names, &mut observed).await?;
        observed.groups = Box::pin(replaceable(&mut session, wanted, &observed)).await?;
        Ok(observed)
    }

    /// Tells each topic which groups of applications read it.
    async fn add_groups(&self, all: &[String], observed: &mut Observed) -> Result<(), DeployError> {
        for group in all
            .iter()
            .filter(|name| !name.starts_with(mainstem_metadata::own_names::PREFIX))
            .take(GROUPS)
        {
            for (name, _) in self.cluster.committed(group).await?.keys() {
                if let Some(topic) = observed.topics.get_mut(name.as_str()) {
                    topic.groups.insert(group.clone());
                }
            }
        }
        Ok(())
    }

    async fn topics(
        &self,
        scope: &Applied,
        all: &[TopicDetail],
    ) -> Result<BTreeMap<String, ObservedTopic>, DeployError> {
        let mut names: BTreeSet<_> = scope.manifests().flat_map(Manifest::side_topics).collect();
        let used = scope.manifests().flat_map(Manifest::used_topics);
        names.extend(
            used.chain(scope.claimed(ResourceKind::Topic))
                .map(str::to_owned),
        );
        // A list leaves out the topics that the user may not see. Asked for by name, they are refused.
        for name in scope.claimed(ResourceKind::Topic) {
            if all.iter().all(|it| it.name != name) {
                self.cluster.find_topic(name).await?;
            }
        }
        let mut topics = BTreeMap::new();
        for detail in all.iter().filter(|detail| names.contains(&detail.name)) {
            let mut topic = ObservedTopic::default();
            for range in sample::ranges(&self.cluster, detail, OffsetSpec::Latest)
                .await?
                .values()
            {
                topic.partitions += 1;
                topic.has_records |= !range.is_empty();
                topic.expired += range.start;
            }
            let target = ConfigTarget::Topic(detail.name.clone());
            for entry in self.cluster.configs(&target, None).await? {
                let values = if entry.source == "topic" {
                    &mut topic.configs
                } else {
                    &mut topic.defaults
                };
                values.extend(entry.value.map(|value| (entry.name, value)));
            }
            topics.insert(detail.name.clone(), topic);
        }
        Ok(topics)
    }

    /// Asks whether a topic with a contract would be valid.
    async fn lacks_contracts(&self) -> Result<bool, DeployError> {
        let probe = NewTopic {
            name: "mainstem.probe".to_owned(),
            partitions: Some(1),
            replication_factor: None,
            configs: vec![("mainstem.contract".to_owned(), "none".to_owned())],
        };
        match self.cluster.create_topic(&probe, true).await {
            Err(error) if error.code().is_none() => Err(error.into()),
            checked => {
                Ok(checked.is_err_and(|error| error.code() == Some(ErrorCode::InvalidConfig)))
            }
        }
    }

    async fn subject(
        &self,
        name: &str,
        wanted: Option<&SchemaSpec>,
    ) -> Result<Option<ObservedSubject>, DeployError> {
        let registry = self.registry()?;
        let latest = match registry.latest(name).await {
            Err(error) if error.is_not_found() => return Ok(None),
            latest => latest?,
        };
        let mut found = ObservedSubject {
            version: latest.version,
            kind: latest.source.schema_type,
            text: latest.source.text,
            compatibility: registry.compatibility(name).await?,
            ..ObservedSubject::default()
        };
        let Some(wanted) = wanted else {
            return Ok(Some(found));
        };
        match registry.lookup(name, wanted.kind, &wanted.text, &[]).await {
            Err(error) if error.is_not_found() => {
                let verdict = registry.check(name, wanted.kind, &wanted.text, &[]).await?;
                found.objections = verdict
                    .reasons()
                    .iter()
                    .map(|reason| reason.description.to_owned())
                    .collect();
            }
            matching => found.matching = Some(matching?.version),
        }
        Ok(Some(found))
    }

    async fn connectors(
        &self,
        scope: &Applied,
    ) -> Result<BTreeMap<String, Properties>, DeployError> {
        let mut found = BTreeMap::new();
        if scope.claimed(ResourceKind::Connector).next().is_none() {
            return Ok(found);
        }
        let client = self.connect_client()?;
        let about = client.call(Method::GET, &[], "", None).await?;
        let own = self.cluster.describe().await?.id;
        if about["kafka_cluster_id"]
            .as_str()
            .is_some_and(|id| id != own)
        {
            return Err(DeployError::NoConnect);
        }
        for name in scope.claimed(ResourceKind::Connector) {
            if let Some(config) = client
                .send(Method::GET, &["connectors", name, "config"], "", None)
                .await?
            {
                found.insert(
                    name.to_owned(),
                    serde_json::from_value(config).unwrap_or_default(),
                );
            }
        }
        Ok(found)
    }
}
