//! Tries a configuration on the first records that its tasks would get.
//!
//! A task stops at its first problem. A trial goes on as if each fix were applied, so it names all problems at once.
//!
//! Invariant: it writes nothing. So a source's records skip the converters, which would register schemas.

mod converters;

use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_access::{AuditAction, Permissions};
use mainstem_client::{
    Cluster, Consumer, ConsumerOptions, Isolation, OffsetSpec, Record, StartOffset, TopicDetail,
};
use mainstem_plugin::{
    Context, Direction, Error, Finding, Origin, Part, Partition, Properties, Tried,
};
use mainstem_protocol::Str;

use super::TaskError;
use super::stages::{Failure, Stages};
use crate::error::RequestError;
use crate::limits::{RETRY_FIRST, TRIAL_RECORDS, TRIAL_TIME, TRIAL_TOPICS, TRIAL_UNPACK_BYTES};
use crate::plan::{Environment, Plan, check};
use crate::service::Service;

/// No text in it contains a secret.
#[derive(Default)]
pub(crate) struct Report {
    pub(crate) records: usize,
    pub(crate) findings: Vec<Finding>,
    pub(crate) notes: Vec<String>,
}

struct Run {
    environment: Environment,
    /// With the fixes so far.
    properties: Properties,
    plan: Plan,
    stored: Vec<Record>,
    report: Report,
}

pub(crate) async fn run(
    service: &Service,
    rights: &Permissions,
    properties: Properties,
) -> Result<Report, RequestError> {
    let environment = service.environment_for(rights);
    let plan = check(&environment, &properties)
        .plan
        .map_err(RequestError::Invalid)?;
    plan.permit(rights)?;
    rights.audit(AuditAction::Changed {
        what: "connector.try",
        name: plan.name().to_owned(),
        before: None,
        after: None,
    });
    let secrets = plan.secrets.clone();
    let mut run = Run {
        environment,
        properties,
        plan,
        stored: Vec::new(),
        report: Report::default(),
    };
    let failure = match tokio::time::timeout(TRIAL_TIME, run.all(service, rights)).await {
        Ok(ended) => ended.err().map(Finding::new),
        Err(_) => Some(Finding::new(format!(
            "the trial didn't end within {} s; check the addresses in the options",
            TRIAL_TIME.as_secs()
        ))),
    };
    let (mut report, mut seen) = (run.report, BTreeSet::new());
    report.findings.extend(failure);
    report.findings.retain(|it| seen.insert(it.message.clone()));
    let messages = report.findings.iter_mut().map(|it| &mut it.message);
    for text in messages.chain(&mut report.notes) {
        *text = secrets.hide(&run.plan.secrets.hide(text));
    }
    Ok(report)
}

impl Run {
    async fn all(&mut self, service: &Service, rights: &Permissions) -> Result<(), TaskError> {
        if matches!(self.plan.connector.direction, Direction::Sink(_)) {
            self.read(service, rights).await?;
            self.fit_converter(Part::Key).await?;
            self.fit_converter(Part::Value).await?;
        }
        Ok(self.pass_records().await?)
    }

    async fn read(&mut self, service: &Service, rights: &Permissions) -> Result<(), RequestError> {
        let cluster = Cluster::connect(service.options.cluster.clone().with_rights(rights)).await?;
        let mut topics = cluster.topics().await?;
        topics.retain(|topic| !topic.is_internal && self.plan.reads(&topic.name));
        for name in self.plan.transport.list("topics") {
            if topics.iter().all(|topic| topic.name != name) {
                self.report
                    .notes
                    .push(format!("Topic {name} doesn't exist yet."));
            }
        }
        if topics.len() > TRIAL_TOPICS {
            self.report.notes.push(format!(
                "Only {TRIAL_TOPICS} of {} topics were tried.",
                topics.len()
            ));
        }
        for topic in topics.into_iter().take(TRIAL_TOPICS) {
            self.stored.extend(first_records(&cluster, &topic).await?);
            // A problem may quote a record.
            rights.audit(AuditAction::Viewed { topic: topic.name });
        }
        self.report.records = self.stored.len();
        Ok(())
    }

    async fn pass_records(&mut self) -> Result<(), Error> {
        let mut stages = Stages::new(&self.plan)?;
        let (mut sample, mut causes) = (Vec::new(), Vec::new());
        for stored in &self.stored {
            let origin = origin(stored);
            let read = stages.read(&origin.partition.topic, stored).await;
            match read {
                Ok(record) => sample.extend(record.map(|record| (origin, record))),
                Err(Failure::Rejected(rejection)) => causes.push(rejection.explain()),
                Err(Failure::Interrupted(error)) => return Err(error),
            }
        }
        let mut tried = Tried::default();
        if let Some(trial) = self.plan.connector.trial {
            self.report.notes.push(trial.scope.to_owned());
            let context = Context {
                files: self.environment.files.clone(),
                ..Context::single(self.plan.name(), self.plan.config.clone())
            };
            match (trial.run)(context, sample).await {
                Ok(result) => tried = result,
                Err(error) => tried.findings.push(Finding::new(error)),
            }
        }
        causes.extend(tried.refused.into_iter().map(|cause| cause.cause));
        for record in tried.records.into_iter().take(TRIAL_RECORDS) {
            self.report.records += 1;
            causes.extend(stages.transform(record).err().map(|it| it.explain()));
        }
        self.report.findings.extend(tried.findings);
        self.report_bad(&causes);
        Ok(())
    }

    /// Dead letters are a fix for a few bad records. If most are bad, the options are wrong.
    fn report_bad(&mut self, causes: &[String]) {
        let report = &mut self.report;
        let is_rare = causes.len() * 2 <= report.records;
        for cause in BTreeSet::from_iter(causes) {
            let count = causes.iter().filter(|other| *other == cause).count();
            let message = format!(
                "{count} of {} records can't be processed: {cause}",
                report.records
            );
            match (is_rare, self.plan.tolerates_errors()) {
                (true, true) => report
                    .notes
                    .push(format!("{message}. The connector tolerates that.")),
                (true, false) => report
                    .findings
                    .push(Finding::new(message).fixed_by("errors.tolerance", "all")),
                (false, _) => report.findings.push(Finding::new(message)),
            }
        }
    }
}

async fn first_records(
    cluster: &Cluster,
    topic: &TopicDetail,
) -> Result<Vec<Record>, RequestError> {
    let name = Str::from(&topic.name);
    let places: Vec<_> = topic
        .partitions
        .iter()
        .map(|it| (name.clone(), it.index))
        .collect();
    let ends = cluster.offsets(&places, OffsetSpec::LastStable).await?;
    let options = ConsumerOptions {
        isolation: Isolation::ReadCommitted,
        unpack_bytes_max: TRIAL_UNPACK_BYTES,
        ..ConsumerOptions::default()
    };
    let (mut consumer, mut records) = (Consumer::new(cluster, options), Vec::new());
    consumer.assign_all(&places, StartOffset::Earliest).await?;
    while records.len() < TRIAL_RECORDS
        && consumer
            .positions()
            .iter()
            .any(|(place, next)| Some(next) < ends.get(place))
    {
        records.extend(consumer.poll(RETRY_FIRST).await?);
    }
    records.truncate(TRIAL_RECORDS);
    Ok(records)
}

pub(super) fn origin(stored: &Record) -> Origin {
    let partition = Partition {
        topic: stored.topic.as_str().into(),
        topic_id: "".into(),
        index: stored.partition,
    };
    Origin {
        partition: Arc::new(partition),
        offset: stored.offset,
    }
}
