//! Checks and creates the topic and the schemas for the result of a job.
//!
//! The rows that a dropped view has left are deleted last: after all checks, and after the new view is stored.

use mainstem_access::Operation;
use std::collections::BTreeMap;

use mainstem_client::{
    ClientError, Cluster, ConfigChange, ConfigTarget, NewTopic, OffsetSpec, Renewal,
};
use mainstem_exec::topics::{self, create_topic};
use mainstem_jobs::{Body, grow_topic};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::Str;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Name;

use super::beside::gaps;
use super::drop::is_leftover;
use super::replace::ask_consent;
use super::trial::trial_of;
use super::{Session, places, retention};
use crate::catalog::definitions::{Catalog, Change, Definition, OWN_RESTART};
use crate::catalog::permission::{PermissionError, allows_topic, is_admin, require_topic};
use crate::define::Query;
use crate::define::rebuild::{StateUse, Step};

impl Session {
    /// Checks the result of a query, and creates its schemas and its topic. If a dropped view has left that topic, it returns the query for [`Self::take_leftover`].
    pub(super) async fn prepare(
        &self,
        cluster: &Cluster,
        query: Query,
        catalog: &Catalog,
    ) -> Result<Option<Query>, SqlError> {
        let Query { view, body, result } = &query;
        let job = view.job(body);
        let has_state = cluster.find_topic(&job.state_topic()).await?.is_some();
        // The new job would go on with the rows in that state, whoever may read them.
        if !is_admin(&self.rights) && has_state {
            return Err(PermissionError::Taken {
                name: view.name.clone(),
            }
            .into());
        }
        if view.into.is_none() && !has_state {
            if self.may_take(cluster, &result.topic, catalog).await? {
                if view.retention.is_some() {
                    require_topic(&self.rights, Operation::AlterConfigs, &result.topic)?;
                }
                check_creatable(cluster, &query).await?;
                view.register(view.plan()?.0, self.registry()).await?;
                return Ok(Some(query));
            }
            check_empty(cluster, &result.topic).await?;
        }
        self.create_result(cluster, &query).await.map(|()| None)
    }

    /// True if a dropped view has left this topic, and the user may empty it.
    async fn may_take(
        &self,
        cluster: &Cluster,
        topic: &str,
        catalog: &Catalog,
    ) -> Result<bool, ClientError> {
        Ok(is_leftover(cluster, topic, catalog).await?
            && allows_topic(&self.rights, Operation::Delete, topic))
    }

    /// Fails if a new view would cost the rows of a dropped one, and Flink doesn't accept it. Asks or warns if its inputs are incomplete.
    pub(super) async fn try_for_leftover(
        &mut self,
        (new, query): (Definition, Option<Query>),
        catalog: &Catalog,
    ) -> Result<(), SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let Some(query) = query.filter(|it| it.view.into.is_none()) else {
            return Ok(());
        };
        let (name, topic) = (query.view.name.clone(), query.view.topic.clone());
        if !self.may_take(&cluster, &topic, catalog).await?
            || !has_records(&cluster, &topic).await?
        {
            return Ok(());
        }
        let (trial, statement) = (trial_of(&new, &query.view), new.statement.clone());
        let step = Step {
            state: StateUse::None,
            name: name.clone(),
            old: new.clone(),
            new,
            query: Some(query),
            refill: None,
            outgrows_sink: false,
            author: None,
            starts_anew: false,
        };
        let mut gaps = gaps(&cluster, &[step], catalog).await?;
        if self.is_interactive && !self.is_confirmed && !gaps.is_empty() {
            let deletion = format!("delete the rows that a dropped view has left in topic {topic}");
            gaps.insert(0, deletion);
            return Err(ask_consent(&format!("creating {name}"), &gaps, &statement));
        }
        if let Some(trial) = trial {
            Box::pin(self.try_on_flink(&name, &trial)).await?;
        }
        let gaps = gaps.iter().map(|it| format!("the statement had to {it}"));
        self.warnings.extend(gaps);
        Ok(())
    }

    /// Empties the topic for a view that is stored under this `number`, and lets it start. If that fails, the view is removed.
    ///
    /// After a crash, the view stays held, and the same statement continues here.
    pub(super) async fn take_leftover(
        &mut self,
        name: &Name,
        (number, query): (u64, Query),
    ) -> Result<(), SqlError> {
        let (cluster, topic) = (
            self.connected().await?.cluster.clone(),
            query.result.topic.clone(),
        );
        let catalog = self.connected().await?.definitions.catalog().await?;
        let empty = async {
            let had_rows = has_records(&cluster, &topic).await?;
            // Somebody may have written to it meanwhile.
            if is_leftover(&cluster, &topic, &catalog).await? {
                self.empty_leftover(&cluster, &query).await?;
            }
            check_empty(&cluster, &topic).await?;
            self.create_result(&cluster, &query).await?;
            keep_rows(&cluster, &query).await.map(|()| had_rows)
        };
        let emptied = Box::pin(empty).await;
        match emptied {
            Ok(had_rows) => self
                .warnings
                .extend(had_rows.then(|| deleted_leftover(&topic))),
            Err(error) => {
                let now = self.connected().await?.definitions.catalog().await?;
                return match now.get(&name.text).filter(|it| it.number == number) {
                    Some(own) if own.awaits_leftover() => self.remove(name).await.and(Err(error)),
                    // The same statement has finished in another session.
                    Some(own) if own.waits_for().is_none() => Ok(()),
                    _ => Err(error),
                };
            }
        }
        let release = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            let held = catalog.get(&name.text);
            let held = held.filter(|it| it.number == number && it.awaits_leftover());
            let released = held.map(|it| Definition {
                unfinished: None,
                restarts: it.restarts + OWN_RESTART,
                ..it.clone()
            });
            Ok(Vec::from_iter(
                released.map(|it| (name.text.clone(), Some(it))),
            ))
        };
        self.connected().await?.definitions.change(release).await
    }

    async fn empty_leftover(&self, cluster: &Cluster, query: &Query) -> Result<(), SqlError> {
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        let own = topics::settings(&query.result).iter();
        let own =
            Vec::from_iter(own.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        if let Some(renewal) = Renewal::plan(cluster, &query.result.topic, &own).await? {
            crate::jobs::traces::save_rows(cluster, &query.result.topic).await?;
            renewal.apply(cluster, &user).await?;
        }
        Ok(())
    }

    pub(super) async fn create_result(
        &self,
        cluster: &Cluster,
        query: &Query,
    ) -> Result<(), SqlError> {
        let (view, same) = (&query.view, query.body.same_partitions());
        if view.has_schemas() {
            view.register(view.plan()?.0, self.registry()).await?;
        }
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        let is_new = cluster.find_topic(&query.result.topic).await?.is_none();
        if !is_new && view.retention.is_some() {
            require_topic(&self.rights, Operation::AlterConfigs, &query.result.topic)?;
        }
        create_output(&user, &query.result).await?;
        // Somebody has chosen the settings of a topic that was there.
        if is_new || view.retention.is_some() {
            keep_rows(cluster, query).await?;
        }
        // The job does this too, but a reader that starts before it must wait for all partitions.
        if let Some(same) = same {
            let partitions = match topics::find(cluster, &same.input).await {
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => 1,
                found => found?.partitions.len(),
            };
            grow_topic(
                cluster,
                &topics::find(cluster, &same.output).await?,
                partitions,
            )
            .await?;
        }
        Ok(())
    }
}

pub(super) fn deleted_leftover(topic: &str) -> String {
    format!(
        "the rows that a dropped view had left in topic {topic} are deleted; for a week, this brings them back: mainstem topic undelete {topic} --to {topic}_old"
    )
}

/// Creates the topic for a result, because a reader may start before the first row.
pub(super) async fn create_output(
    cluster: &Cluster,
    rows: &TopicSchema,
) -> Result<(), ClientError> {
    create_topic(cluster, &rows.topic, topics::settings(rows)).await
}

/// Fails if the cluster would refuse to create the topic for a result, or to give it the settings that it needs. It writes nothing.
pub(super) async fn check_creatable(cluster: &Cluster, query: &Query) -> Result<(), SqlError> {
    let (topic, own) = (&query.result.topic, topics::settings(&query.result));
    let new = NewTopic::with_one_partition(topic, own.iter().copied());
    match cluster.create_topic(&new, true).await {
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
        checked => return Ok(checked?),
    }
    let changes = retention_changes(cluster, query).await?;
    if !changes.is_empty() {
        let target = ConfigTarget::Topic(topic.clone());
        cluster.alter_configs(&target, &changes, true).await?;
    }
    Ok(())
}

async fn retention_changes(
    cluster: &Cluster,
    query: &Query,
) -> Result<Vec<ConfigChange>, SqlError> {
    let changes = retention::needed(cluster, query).await?.into_iter();
    Ok(Vec::from_iter(
        changes.map(|(name, value)| ConfigChange::Set(name, value)),
    ))
}

/// Lets the topic for a result keep its records as long as the view needs.
async fn keep_rows(cluster: &Cluster, query: &Query) -> Result<(), SqlError> {
    let topic = topics::find(cluster, &query.result.topic).await?.name;
    let changes = retention_changes(cluster, query).await?;
    if !changes.is_empty() {
        cluster.alter_topic(&topic, &changes).await?;
    }
    Ok(())
}

/// Fails if a new view would write to a topic that has records already.
pub(super) async fn check_empty(cluster: &Cluster, topic: &str) -> Result<(), SqlError> {
    if !has_records(cluster, topic).await? {
        return Ok(());
    }
    let message = format!("topic {topic} has records already, perhaps of an earlier view");
    let hint = format!(
        "delete it: mainstem topic delete {topic}   ·   or write to another one: WITH (topic = '...')"
    );
    Err(SqlError::new(message).hint(hint))
}

pub(super) async fn has_records(cluster: &Cluster, topic: &str) -> Result<bool, ClientError> {
    let places = places(cluster, topic).await?;
    let start = cluster.offsets(&places, OffsetSpec::Earliest).await?;
    let end = cluster.offsets(&places, OffsetSpec::Latest).await?;
    Ok(unsealed(cluster, end)
        .await
        .iter()
        .any(|(place, end)| start.get(place) < Some(end)))
}

/// The ends as they were before a restore, unless records have followed.
pub(super) async fn unsealed(
    cluster: &Cluster,
    mut ends: BTreeMap<(Str, i32), i64>,
) -> BTreeMap<(Str, i32), i64> {
    for (place, end) in &mut ends {
        *end = cluster.before_seals(place, *end - 1).await + 1;
    }
    ends
}
