//! Compares the two ends of a connector. It runs beside the tasks, with converters and transforms of its own.

mod sink;
mod source;

use std::sync::Arc;

use mainstem_access::{Grant, Operation, Permissions, Resource};
use mainstem_client::Cluster;
use mainstem_jobs::points::notes::DriftNote;
use mainstem_jobs::reconcile::{
    self, ReconcileEnds, ReconcileOutcome, ReconcileRequest, ReconcileVerdict, ResolvedDeadLetters,
};
use mainstem_jobs::redrive::{DeadLetterOwner, RedriveProgress};
use mainstem_plugin::{BadRecord, Context, Direction, Error, FarEnd};
use mainstem_protocol::Str;

use super::stages::{Failure, Stages};
use crate::captures::Capture;
use crate::error::{RequestError, lines};
use crate::ownership::rights_of;
use crate::plan::{Plan, check, classes};
use crate::redrives::Stored;
use crate::service::Service;
use crate::topics::Topics;
use crate::topics::configs::Definition;

/// The options of sinks that name a table, and its database or catalog.
const TABLES: [&str; 3] = [
    "table.name.format",
    "collection.name.format",
    "iceberg.tables",
];
const PLACES: [&str; 2] = ["connection.url", "iceberg.catalog.uri"];

/// A connector, as it is stored.
#[derive(Clone)]
pub(crate) struct Comparison {
    pub(crate) service: Arc<Service>,
    pub(crate) topics: Arc<Topics>,
    pub(crate) name: String,
    pub(crate) definition: Definition,
    /// Limits a source to the table of this topic, by its name before any transform.
    pub(crate) only: Option<String>,
}

impl Comparison {
    /// It reads and repairs topics with the rights of `caller`, or else with those of the connector's owner.
    pub(crate) async fn run(
        &self,
        caller: Option<&Permissions>,
        request: &ReconcileRequest,
    ) -> ReconcileOutcome {
        let owner = match rights_of(&self.service.options, &self.definition) {
            Ok(owner) => owner,
            Err(error) => return ReconcileOutcome::unknown(error),
        };
        let plan = match check(
            &self.service.environment_for(&owner),
            &self.definition.properties,
        )
        .plan
        {
            Ok(plan) => plan,
            Err(problems) => return ReconcileOutcome::unknown(lines(&problems)),
        };
        let capture = Capture::of(&self.service, &self.name, &self.definition.properties);
        let mut drifts = match &capture {
            Some(capture) if request.undo.is_none() => capture.drifts().await,
            _ => Vec::new(),
        };
        if let (Some(only), Ok(mut stages)) = (&self.only, Stages::new(&plan)) {
            let only = stages.route(only.as_str().into());
            drifts.retain(|(topic, _)| **topic == *only);
        }
        // Other causes can hide a change of the columns, as a swap of two tables does. A needless repair is better than a wrong copy,
        // but without automatic repairs, users would be shown differences that don't exist.
        let may_be_altered = |note: &str| {
            plan.repairs_drift() || DriftNote::decode(note).is_some_and(|it| it.is_about_columns)
        };
        let altered = drifts
            .iter()
            .filter(|(_, entry)| entry.note.as_deref().is_some_and(may_be_altered));
        let altered = altered.map(|(topic, _)| topic.clone()).collect();
        let rights = caller.unwrap_or(&owner);
        let outcome = self.compare(&plan, rights, request, altered).await;
        if let Some(capture) = &capture
            && outcome
                .as_ref()
                .is_ok_and(|it| it.verdict == ReconcileVerdict::Equal)
        {
            capture.verify(drifts).await;
        }
        outcome
            .unwrap_or_else(ReconcileOutcome::unknown)
            .hiding(&|text| plan.secrets.hide(text))
    }

    async fn compare(
        &self,
        plan: &Plan,
        rights: &Permissions,
        request: &ReconcileRequest,
        altered: Vec<Str>,
    ) -> Result<ReconcileOutcome, Error> {
        let Some(far_end) = (self.service.options.extras)(plan.connector).far_end else {
            return Err(Error::fatal(format!(
                "the rows of a {} can't be read back",
                plan.connector.alias
            )));
        };
        if let Some(home) = self.service.away(&self.definition) {
            return Err(Error::fatal(format!(
                "its files are in {home}; send the request there"
            )));
        }
        if request.repairs && self.service.options.is_drill && matches!(far_end, FarEnd::Copied(_))
        {
            return Err(Error::fatal(
                "this cluster is the copy of a drill, so it doesn't repair a sink: the tables may be production's",
            ));
        }
        let id = format!("{}-{}-repair", self.topics.names.group, self.name);
        let name = format!("connector {}", self.name);
        let journal = reconcile::journal_topic(&name);
        let grants = vec![
            Grant::new(Operation::All, Resource::transactional_id(&id)),
            Grant::new(Operation::All, Resource::topic(&journal)),
        ];
        let options = self.service.options.cluster.working_for(rights, grants);
        let cluster = Cluster::connect(options).await.map_err(Error::retry)?;
        let stages = repeatable_stages(plan)?;
        let context = Context {
            files: self.service.environment.files.clone(),
            ..Context::single(&self.name, plan.config.clone())
        };
        let mut ends: Box<dyn ReconcileEnds> = match far_end {
            FarEnd::Copied(open) => Box::new(sink::SinkEnds {
                topics: self.inputs(plan).await.map_err(Error::retry)?,
                group: plan.group(),
                tables: open(context).await?,
                stages,
                has_records: false,
            }),
            FarEnd::Captured(open) => {
                check_followable(plan)?;
                let (tables, repairer) = ((open, context), (cluster.clone(), id));
                Box::new(source::SourceEnds::new(self, tables, stages, repairer, altered).await?)
            }
        };
        let context = reconcile::ReconcileContext {
            name,
            rights: Some(rights.clone()),
            excused: self.excused(plan).await.map_err(Error::retry)?,
            sharer: match far_end {
                FarEnd::Copied(_) => self.other_sink(),
                FarEnd::Captured(_) => self.other_source(&ends.topics()),
            },
        };
        Ok(reconcile::run(&cluster, &mut *ends, &context, request).await)
    }

    /// Another sink with the same database and the same fixed table.
    fn other_sink(&self) -> Option<String> {
        let target = |of: &Definition| {
            let table = TABLES.iter().find_map(|name| of.properties.get(*name));
            let place = PLACES.iter().find_map(|name| of.properties.get(*name));
            Some((
                table.filter(|it| !it.contains("${"))?.clone(),
                place?.clone(),
            ))
        };
        let own = Some(target(&self.definition)?);
        self.topics.configs.read(|configs| {
            let mut others = configs
                .all()
                .filter(|(name, other)| **name != self.name && target(other) == own);
            others.next().map(|(name, _)| format!("connector {name}"))
        })
    }

    /// Another source that has written to one of these topics, such as that of a second shard.
    fn other_source(&self, topics: &[Str]) -> Option<String> {
        let is_source = |of: &Definition| {
            let class = of.properties.get("connector.class");
            let found =
                class.and_then(|it| classes::connector(self.service.environment.connectors, it));
            found.is_none_or(|it| matches!(it.direction, Direction::Source(_)))
        };
        let others = self.topics.configs.read(|configs| {
            let others = configs
                .all()
                .filter(|(name, other)| **name != self.name && is_source(other));
            Vec::from_iter(others.map(|(name, _)| name.clone()))
        });
        self.topics.statuses.read(|statuses| {
            let shares = |name: &&String| {
                topics
                    .iter()
                    .any(|it| statuses.topics(name).contains(&**it))
            };
            others
                .iter()
                .find(shares)
                .map(|name| format!("connector {name}"))
        })
    }

    async fn inputs(&self, plan: &Plan) -> Result<Vec<Str>, RequestError> {
        let mut all = self.topics.cluster.topics().await?;
        all.retain(|it| {
            !it.is_internal && !self.topics.names.contains(&it.name) && plan.reads(&it.name)
        });
        Ok(all.into_iter().map(|topic| topic.name.into()).collect())
    }

    async fn excused(&self, plan: &Plan) -> Result<ResolvedDeadLetters, RequestError> {
        let Some((mut mailbox, stored)) = Stored::open(&self.topics, &self.name, plan).await?
        else {
            return Ok(ResolvedDeadLetters::new());
        };
        let until = stored.read().await?;
        Ok(mailbox
            .excused(DeadLetterOwner::Connector(&self.name), &until)
            .await?)
    }
}

/// Fails unless the topics of a source are meant to equal its tables.
fn check_followable(plan: &Plan) -> Result<(), Error> {
    if let Some(option) = plan.omitting_option() {
        return Err(Error::fatal(format!(
            "{option} leaves changes out on purpose"
        )));
    }
    match plan.opaque_transform() {
        Some(class) => Err(Error::fatal(format!(
            "it can't follow the transform {class}"
        ))),
        None => Ok(()),
    }
}

fn repeatable_stages(plan: &Plan) -> Result<Stages, Error> {
    let mut stages = Stages::new(plan)?;
    match stages.transforms.iter_mut().any(|it| it.caller().is_some()) {
        true => Err(Error::fatal(
            "a transform calls a service, which may give other results the next time",
        )),
        false => Ok(stages),
    }
}

/// Tells a bad record from a failure of the registry.
fn verdict<T>(converted: Result<T, Failure>) -> Result<Result<T, BadRecord>, Error> {
    match converted {
        Ok(done) => Ok(Ok(done)),
        Err(Failure::Rejected(rejection)) => Ok(Err(BadRecord::new(rejection.explain()))),
        Err(Failure::Interrupted(error)) => Err(error),
    }
}
