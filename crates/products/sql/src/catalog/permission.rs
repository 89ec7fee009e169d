//! What a caller may see, create and change. See `docs/adr/0023-rights-in-sql-and-the-console.md`.
//!
//! Invariant: a job has grants for its own state topic, so [`check_job`] must cover every topic that a statement can choose.

use mainstem_access::own_names;
use mainstem_access::{Caller, Denied, Operation, Permissions, Resource};
use mainstem_jobs::{Job, late_topic};
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::{ErrorClass, SqlError, Unavailable};
use mainstem_syntax::statement::ObjectKind;

use crate::catalog::definitions::{Catalog, DEFINITIONS, Definition, TopicDetails};
use crate::limits::{OWNED_BYTES_MAX, OWNED_MAX};

/// A job with one of these transactional ids would fence everybody who changes a definition or applies a pipeline.
const OWN_WRITERS: [&str; 2] = [DEFINITIONS, own_names::PIPELINES_TOPIC];

/// Why a caller may not do something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PermissionError {
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error("only an admin may use topic {topic}, because it belongs to Mainstem")]
    Reserved { topic: String },
    #[error("no job may write to topic {topic}, because it belongs to the node")]
    Internal { topic: String },
    #[error("{topic:?} isn't a name of a topic")]
    NoTopic { topic: String },
    #[error("only an admin may use a SINK, because it reaches files, secrets and other systems")]
    Sink,
    #[error(
        "only an admin may use the SOURCE of a database, because it reaches secrets and other systems"
    )]
    Database,
    #[error("only an admin may run a view on Flink, because Flink has a login of its own")]
    Flink,
    #[error(
        "only an admin may create or call a function of a service, because it reaches secrets and other systems"
    )]
    Service,
    #[error("only its owner or an admin may drop {name}")]
    NotOwner { name: String },
    #[error("{name} is computed from topics that you may not read")]
    Inputs { name: String },
    #[error("the name {name} is taken")]
    Taken { name: String },
    #[error("a user may own {OWNED_MAX} definitions, with {OWNED_BYTES_MAX} bytes of SQL together")]
    TooMany,
}

impl PermissionError {
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Denied(_) => "ask an admin to grant it",
            Self::Reserved { .. } | Self::Internal { .. } => "choose another topic",
            Self::NoTopic { .. } => "use only letters, digits, '.', '_' and '-'",
            Self::Sink => {
                "ask an admin, who can create it and give it to you: ALTER SINK name OWNER TO user"
            }
            Self::Database
            | Self::Flink
            | Self::Service
            | Self::NotOwner { .. }
            | Self::Inputs { .. } => "ask an admin",
            Self::Taken { .. } => "choose another name",
            Self::TooMany => "DROP those that you don't need",
        }
    }
}

impl From<PermissionError> for SqlError {
    fn from(refusal: PermissionError) -> Self {
        let fault = match refusal {
            PermissionError::Taken { .. } => ErrorClass::TableExists,
            _ => ErrorClass::Other,
        };
        Self {
            cluster: Some(Unavailable::Denied),
            ..Self::new(refusal.to_string())
                .of(fault)
                .hint(refusal.remedy())
        }
    }
}

/// An admin can change the ACLs, so nothing is kept from them.
pub fn is_admin(rights: &Permissions) -> bool {
    rights.allows(Operation::Alter, Resource::CLUSTER)
}

/// Definitions, reports and the states of jobs. They hold passwords, and rows of any other topic.
pub(crate) fn is_reserved(topic: &str) -> bool {
    topic.starts_with(own_names::PREFIX)
}

/// For filtering lists. A wildcard in an ACL doesn't open Mainstem's own topics.
pub fn allows_topic(rights: &Permissions, operation: Operation, topic: &str) -> bool {
    rights.allows(operation, Resource::topic(topic)) && (!is_reserved(topic) || is_admin(rights))
}

/// The same for a topic that the caller has named. A refusal is audited.
pub fn require_topic(
    rights: &Permissions,
    operation: Operation,
    topic: &str,
) -> Result<(), PermissionError> {
    rights.require(operation, Resource::topic(topic))?;
    match is_reserved(topic) {
        true => require_admin(rights, reserved(topic)),
        false => Ok(()),
    }
}

fn reserved(topic: &str) -> PermissionError {
    let topic = topic.to_owned();
    PermissionError::Reserved { topic }
}

pub(crate) fn require_admin(
    rights: &Permissions,
    refusal: PermissionError,
) -> Result<(), PermissionError> {
    let required = rights.require(Operation::Alter, Resource::CLUSTER);
    required.map_err(|_| refusal)
}

/// A source or table is only a name for a topic. Writers need one, too, for `INSERT INTO`.
pub(crate) fn check_rows(rights: &Permissions, topic: &str) -> Result<(), PermissionError> {
    check_spelling(rights, topic)?;
    match allows_topic(rights, Operation::Write, topic) {
        true => Ok(()),
        false => require_topic(rights, Operation::Read, topic),
    }
}

/// SQL derives subjects from a topic's name, and uses them with the node's rights. `:.:orders` escapes a DENY on `orders`, but has its subjects.
fn check_spelling(rights: &Permissions, topic: &str) -> Result<(), PermissionError> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if rights.caller().is_none() || topic.bytes().all(is_legal) {
        return Ok(());
    }
    let topic = topic.to_owned();
    Err(PermissionError::NoTopic { topic })
}

/// Checks that the caller could do what a job does. Only a refusal is audited.
pub(crate) fn check_job(
    rights: &Permissions,
    (name, job): (&str, &Definition),
    catalog: &Catalog,
) -> Result<(), PermissionError> {
    if rights.caller().is_none() {
        return Ok(());
    }
    let is_delegated = job.sink().is_some_and(|it| it.is_delegated) && owns(rights, job);
    if job.kind() == ObjectKind::Sink && !is_delegated {
        require_admin(rights, PermissionError::Sink)?;
    }
    if job.is_on_flink() {
        require_admin(rights, PermissionError::Flink)?;
    }
    if job.calls_services() {
        require_admin(rights, PermissionError::Service)?;
    }
    let unknown = || PermissionError::Inputs {
        name: name.to_owned(),
    };
    for input in &job.reads {
        let topic = catalog.topic_of(input).ok_or_else(unknown)?;
        require_topic(rights, Operation::Read, topic)?;
    }
    if job.kind() == ObjectKind::PlainView {
        return Ok(());
    }
    if let Some(target) = job.writes() {
        check_output(rights, catalog.topic_of(target).ok_or_else(unknown)?)?;
    }
    if let Some(schema) = &job.schema {
        check_output(rights, &schema.topic)?;
    }
    if job.has_late_topic() {
        check_output(rights, &late_topic(name))?;
    }
    check_output(rights, &job.dead_letters)
}

pub(crate) fn check_write(rights: &Permissions, topic: &str) -> Result<(), PermissionError> {
    check_spelling(rights, topic)?;
    // No ACL lets a client write to the audit log, but the worker could.
    if topic.starts_with("__") {
        let topic = topic.to_owned();
        return Err(PermissionError::Internal { topic });
    }
    require_topic(rights, Operation::Write, topic)?;
    if topic == own_names::SCHEMAS_TOPIC {
        require_admin(rights, reserved(topic))?;
    }
    Ok(())
}

/// A job creates its topics when it needs them, and adds partitions.
fn check_output(rights: &Permissions, topic: &str) -> Result<(), PermissionError> {
    check_write(rights, topic)?;
    check_create(rights, topic)
}

fn check_create(rights: &Permissions, topic: &str) -> Result<(), PermissionError> {
    match rights.allows(Operation::Create, Resource::CLUSTER) {
        true => Ok(()),
        false => require_topic(rights, Operation::Create, topic),
    }
}

/// Checks a definition that is about to join the whole catalog.
pub(crate) fn check_new(
    rights: &Permissions,
    (name, new): (&str, &Definition),
    catalog: &Catalog,
) -> Result<(), PermissionError> {
    match &new.schema {
        Some(rows) if !new.is_job() => check_rows(rights, &rows.topic)?,
        _ => check_job(rights, (name, new), catalog)?,
    }
    if is_admin(rights) {
        return Ok(());
    }
    // Everybody would read the captured table with its types.
    if !new.is_inferred() && catalog.database_of(name).is_some() {
        return Err(PermissionError::Database);
    }
    // It would hide a later topic of its name from all who can see it.
    if new.hides(name) {
        check_create(rights, name)?;
    }
    // Others would take a computed column for a field of the topic's records.
    let computes = |rows: &TopicSchema| rows.topic == name && !rows.computed.is_empty();
    if new.schema.as_ref().is_some_and(computes) {
        require_topic(rights, Operation::Write, name)?;
    }
    if new.is_job() && OWN_WRITERS.contains(&Job::new(name, &[]).id().as_str()) {
        let name = name.to_owned();
        return Err(PermissionError::Taken { name });
    }
    let mut owned = catalog.in_order();
    owned.extend(catalog.asides.iter().map(|(key, it)| (&**key, it)));
    owned.retain(|(_, old)| owns(rights, old));
    let bytes: usize = owned.iter().map(|(_, old)| old.statement.len()).sum();
    match owned.len() < OWNED_MAX && bytes + new.statement.len() <= OWNED_BYTES_MAX {
        true => Ok(()),
        false => Err(PermissionError::TooMany),
    }
}

/// The author of a definition with an existing topic's name gets what others insert, and decides what they read.
pub(crate) fn check_hiding(rights: &Permissions, topic: &str) -> Result<(), PermissionError> {
    require_topic(rights, Operation::Read, topic)?;
    require_topic(rights, Operation::Write, topic)
}

/// Whoever could create a job may pause, resume and restart it.
pub(crate) fn check_control(
    rights: &Permissions,
    (name, job): (&str, &Definition),
    catalog: &Catalog,
) -> Result<(), PermissionError> {
    if is_admin(rights) || owns(rights, job) {
        return Ok(());
    }
    // The other refusals would name the inputs.
    if !reads_inputs(rights, job, catalog) {
        let name = name.to_owned();
        return require_admin(rights, PermissionError::Inputs { name });
    }
    check_job(rights, (name, job), catalog)
}

pub(crate) fn check_drop(
    rights: &Permissions,
    name: &str,
    found: &Definition,
) -> Result<(), PermissionError> {
    let name = name.to_owned();
    match owns(rights, found) {
        true => Ok(()),
        false => require_admin(rights, PermissionError::NotOwner { name }),
    }
}

fn owns(rights: &Permissions, definition: &Definition) -> bool {
    let owner = definition.owner.as_deref().and_then(Caller::parse);
    let both = owner.as_ref().zip(rights.caller());
    both.is_some_and(|(owner, caller)| owner.principal == caller.principal)
}

fn reads_inputs(rights: &Permissions, job: &Definition, catalog: &Catalog) -> bool {
    let is_readable = |topic| allows_topic(rights, Operation::Read, topic);
    let mut inputs = job.reads.iter();
    inputs.all(|input| catalog.topic_of(input).is_some_and(is_readable))
}

/// The definitions that the caller may see. To the caller, the others don't exist.
pub(crate) fn visible(rights: &Permissions, catalog: Catalog) -> Catalog {
    if is_admin(rights) {
        return catalog;
    }
    let may_use = |topic: &str| {
        let mut operations = [Operation::Read, Operation::Write].into_iter();
        operations.any(|operation| allows_topic(rights, operation, topic))
    };
    catalog.filter_map(|found| {
        // Its topics are unknown or Mainstem's own, so no ACL can open it.
        if found.unreadable().is_some() || found.trial().is_some() {
            return None;
        }
        if owns(rights, found) {
            return Some(found.clone());
        }
        let target = found.writes();
        let own = found.schema.as_ref().map(|rows| rows.topic.as_str());
        let topic = own.or(target.and_then(|name| catalog.topic_of(name)));
        if !topic.is_none_or(may_use) {
            return None;
        }
        match reads_inputs(rights, found, &catalog) {
            true => Some(found.clone()),
            false => Some(result_of(found.number, found.schema.clone()?)),
        }
    })
}

/// A view as a plain source or table: its statement, inputs and job are hidden.
fn result_of(number: u64, mut rows: TopicSchema) -> Definition {
    rows.follows = None;
    Definition {
        number,
        ..Definition::of_topic(rows, TopicDetails::default())
    }
}

#[cfg(test)]
mod tests;
