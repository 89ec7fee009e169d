//! The statements for the source of a database, and for a sink of one. See `docs/adr/0066-a-database-as-one-object.md`.
//!
//! A session only changes the definition. A worker of Connect follows it, and reports as a worker of SQL does.

mod drop;
mod follow;
mod tables;

use std::time::Instant;

use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Control, Name, ObjectKind, SCHEMAS, Statement, same_text};

use super::{GLANCE, JobListing, Session, StatementResult};
use crate::catalog::definitions::{Catalog, Change, Definition, Details};
use crate::catalog::permission::{PermissionError, is_admin, require_admin};
use crate::jobs::connector_options::properties;
use crate::jobs::report::{JobReport, JobState};
use crate::limits::{CONNECTOR_NAME_MAX, CONNECTOR_RETRIES, CONNECTOR_WAIT, FIRST_SNAPSHOT_WAIT};

const NO_WORKER: &str = "a node runs it unless it has --connect off, and a worker if it has --connect HOST:PORT; see SHOW JOBS";

/// The options that the offsets, the topics and the keys of a source depend on.
const FIXED: [&str; 5] = [
    "key.converter.schemas.compact",
    "connector.class",
    "topic.prefix",
    "tables.topic",
    "types.mode",
];

impl Session {
    /// `None` if the statement isn't about a connector.
    pub(super) async fn run_for_connector(
        &mut self,
        statement: &Statement,
        text: &str,
    ) -> Result<Option<StatementResult>, SqlError> {
        let (statement, text, replaces) = match statement {
            Statement::Replace { create, .. } => (&create.statement, &*create.text, true),
            other => (other, text, false),
        };
        let (Statement::CreateCapture { name: subject, .. }
        | Statement::CreateSink { from: subject, .. }
        | Statement::Drop { name: subject, .. }
        | Statement::Control(_, subject)) = statement
        else {
            return Ok(None);
        };
        let all = self.connected().await?.definitions.catalog().await?;
        let found = all.connector(&subject.text);
        if found.is_none() && !matches!(statement, Statement::CreateCapture { .. }) {
            return Ok(None);
        }
        require_admin(&self.rights, PermissionError::Database)?;
        let done = match (statement, found) {
            (Statement::CreateCapture { name, .. }, Some(old))
                if replaces && old.kind() == ObjectKind::Source && !old.is_dropped_connector() =>
            {
                self.replace_source(&name.text, old, text).await
            }
            (Statement::CreateCapture { name, .. }, _) => {
                self.create_connector(name, None, text).await
            }
            (Statement::CreateSink { name, from, .. }, _) if all.is_database(&from.text) => {
                self.create_connector(name, Some(&from.text), text).await
            }
            (Statement::Drop { kind, cascades, .. }, Some(found)) if *kind == found.kind() => {
                self.drop_connector(&subject.text, *cascades).await
            }
            (Statement::Control(control, _), _) => {
                self.control_connector(*control, &subject.text).await
            }
            (_, found) => {
                let kind = found.map_or(ObjectKind::Sink, |it| it.kind());
                Err(SqlError::new(format!("{} is a {kind}", subject.text))
                    .of(ErrorClass::WrongKind))
            }
        };
        done.map(|line| Some(StatementResult::Done(line)))
    }

    /// `from` is the source of a sink. If a new connector fails at once, it is removed again, so that its statement can be corrected.
    async fn create_connector(
        &mut self,
        name: &Name,
        from: Option<&str>,
        text: &str,
    ) -> Result<String, SqlError> {
        let new = Definition {
            statement: text.to_owned(),
            directory: self.directory.display().to_string(),
            reads: Vec::from_iter(from.map(str::to_owned)),
            owner: self.rights.caller().map(ToString::to_string),
            ..Definition::new(Details::Connector {
                is_source: from.is_none(),
                is_dropped: false,
                rebuilds: None,
                has_exact_types: from.is_none(),
            })
        };
        let placed = |error: SqlError| SqlError {
            place: name.place,
            ..error
        };
        properties(&name.text, &new).map_err(placed)?;
        let connected = self.connected().await?;
        let topics = Vec::from_iter(
            connected
                .cluster
                .topics()
                .await?
                .into_iter()
                .map(|it| it.name),
        );
        let mut is_new = false;
        let decide = async |all: &Catalog| {
            let change = creation(&name.text, &new, (all, &topics)).map_err(placed)?;
            is_new = change.is_some();
            Ok(Vec::from_iter(change))
        };
        connected.definitions.change(decide).await?;
        let name = &*name.text;
        if is_new {
            self.audit("sql.create", name, None, Some(text));
        }
        let report = self.await_connector(name, true).await?.ok_or_else(|| {
            SqlError::new(format!(
                "{name} is created, but no worker has started it yet"
            ))
            .hint(NO_WORKER)
        })?;
        if let Some(cause) = report.failed_start() {
            if is_new {
                self.drop_connector(name, false).await?;
                self.warnings.clear();
            }
            return Err(placed(SqlError::new(format!("{name} has failed: {cause}"))));
        }
        self.warnings.extend(report.problem);
        let done = if is_new {
            "runs on"
        } else {
            "is unchanged, on"
        };
        let mut line = format!("{name} {done} {}", report.worker);
        if from.is_none() {
            line += &self.summary(name, report.snapshot).await?;
        }
        if let Some(note) = self.password_note(text).await? {
            line = format!("{line}\n{note}");
        }
        Ok(line)
    }

    /// The source keeps its offsets, and so its topics and their readers. If it fails at once, it gets its old statement back.
    async fn replace_source(
        &mut self,
        name: &str,
        old: &Definition,
        text: &str,
    ) -> Result<String, SqlError> {
        if same_text(&old.statement, text) {
            return Ok(format!("{name} is unchanged"));
        }
        let new = Definition {
            statement: text.to_owned(),
            ..old.clone()
        };
        let (before, after) = (properties(name, old)?, properties(name, &new)?);
        if let Some(option) = FIXED.iter().find(|it| before.get(**it) != after.get(**it)) {
            let option = option.replace(FIXED[0], "envelope");
            let error = SqlError::new(format!("the {option} of {name} can't be changed"));
            return Err(error.hint("create another source"));
        }
        self.change_connector(name, &|it| {
            (it.statement, it.sealed) = (text.to_owned(), Vec::new());
        })
        .await?;
        self.audit("sql.replace", name, Some(&old.statement), Some(text));
        let no_worker = || {
            SqlError::new(format!(
                "{name} is changed, but no worker has started it yet"
            ))
            .hint(NO_WORKER)
        };
        let report = self
            .await_connector(name, true)
            .await?
            .ok_or_else(no_worker)?;
        if let Some(cause) = report.failed_start() {
            self.change_connector(name, &|it| it.statement.clone_from(&old.statement))
                .await?;
            self.audit("sql.replace", name, Some(text), Some(&old.statement));
            return Err(SqlError::new(format!(
                "{name} keeps its old definition, because the new one has failed: {cause}"
            )));
        }
        self.warnings.extend(report.problem);
        let mut line = format!("replaced {name}");
        if let Some(note) = self.password_note(text).await? {
            line = format!("{line}\n{note}");
        }
        Ok(line)
    }

    async fn control_connector(
        &mut self,
        control: Control,
        name: &str,
    ) -> Result<String, SqlError> {
        let (what, done) = match control {
            Control::Pause => ("sql.pause", "paused"),
            Control::Resume => ("sql.resume", "resumed"),
            Control::Restart | Control::Skip => ("sql.restart", "restarted"),
        };
        if control == Control::Skip {
            let cluster = self.connected().await?.cluster.clone();
            let group = format!(
                "{}{name}",
                mainstem_access::own_names::CONNECTOR_GROUP_PREFIX
            );
            let read = cluster.committed(&group).await?;
            let topics = std::collections::BTreeSet::from_iter(read.keys().map(|it| it.0.as_str()));
            crate::jobs::traces::confirm_gaps(&cluster, &group, &Vec::from_iter(topics)).await?;
        }
        self.change_connector(name, &|it| it.is_paused = control == Control::Pause)
            .await?;
        self.audit(what, name, None, None);
        let report = self.await_connector(name, false).await?;
        let no_worker =
            || SqlError::new(format!("no worker has {done} {name} yet")).hint(NO_WORKER);
        match report.ok_or_else(no_worker)?.failure() {
            Some(cause) => Err(SqlError::new(format!("{name} has failed: {cause}"))),
            None => Ok(format!("{done} {name}")),
        }
    }

    /// Each change starts the task again.
    pub(super) async fn change_connector(
        &mut self,
        name: &str,
        change: &dyn Fn(&mut Definition),
    ) -> Result<(), SqlError> {
        let decide = async |all: &Catalog| {
            let changed = all.connector(name).cloned().map(|mut it| {
                change(&mut it);
                it.restarts += 1;
                (name.to_owned(), Some(it))
            });
            Ok(Vec::from_iter(changed))
        };
        self.connected().await?.definitions.change(decide).await
    }

    /// Waits until the present run has started or failed, and perhaps for its snapshot. `None` if no worker reports on it.
    pub(super) async fn await_connector(
        &mut self,
        name: &str,
        awaits_snapshot: bool,
    ) -> Result<Option<JobReport>, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let run = all.connector(name).map(Definition::run);
        let mut since = (None, Instant::now());
        loop {
            let report = self
                .reports()
                .await?
                .remove(name)
                .filter(|it| Some(it.run) == run);
            let state = report.as_ref().map(|it| it.state);
            if state != since.0 {
                since = (state, Instant::now());
            }
            let is_migrating = report.iter().any(JobReport::waits_for_migration);
            let is_copying = is_migrating || report.iter().any(|it| it.snapshot.is_some());
            let is_over = match state {
                None | Some(JobState::Starting) => since.1.elapsed() > CONNECTOR_WAIT,
                Some(JobState::Retrying) if !(is_migrating && awaits_snapshot) => {
                    since.1.elapsed() > CONNECTOR_RETRIES
                }
                Some(JobState::Running | JobState::Retrying) if is_copying && awaits_snapshot => {
                    !self.waits && since.1.elapsed() > FIRST_SNAPSHOT_WAIT
                }
                Some(_) => true,
            };
            if is_over {
                return Ok(report);
            }
            tokio::time::sleep(5 * GLANCE).await;
        }
    }

    /// Their rows in `SHOW JOBS`.
    pub(super) async fn connector_listings(
        &mut self,
        all: &Catalog,
    ) -> Result<Vec<JobListing>, SqlError> {
        if all.connectors().next().is_none() || !is_admin(&self.rights) {
            return Ok(Vec::new());
        }
        let mut reports = self.reports().await?;
        let listing = |(name, definition): (&String, &Definition)| JobListing {
            name: name.clone(),
            kind: definition.kind(),
            dead_letters: String::new(),
            late: String::new(),
            report: reports.remove(name).filter(|it| it.run == definition.run()),
        };
        Ok(all.connectors().map(listing).collect())
    }
}

/// The change that stores a new definition. `None` if it exists. `topics` are those of the cluster.
fn creation(
    name: &str,
    new: &Definition,
    (all, topics): (&Catalog, &[String]),
) -> Result<Option<Change>, SqlError> {
    if let Some(old) = all.connector(name) {
        if !old.is_dropped_connector() && same_text(&old.statement, &new.statement) {
            return Ok(None);
        }
        let error = SqlError::new(format!("\"{name}\" exists with another definition"));
        let hint = match old.kind() {
            ObjectKind::Source if new.kind() == old.kind() && !old.is_dropped_connector() => {
                "to change it, write CREATE OR REPLACE".to_owned()
            }
            kind => format!("DROP {kind} {name} first"),
        };
        return Err(error.of(ErrorClass::TableExists).hint(hint));
    }
    if all.get(name).is_some() || all.asides.contains_key(name) || SCHEMAS.contains(&name) {
        let name = name.to_owned();
        return Err(PermissionError::Taken { name }.into());
    }
    let is_plain = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
    if name.len() > CONNECTOR_NAME_MAX || !name.bytes().all(is_plain) {
        return Err(SqlError::new(format!(
            "this name may have only lower-case letters, digits and '_', and at most {CONNECTOR_NAME_MAX} of them"
        )));
    }
    if let Some(gone) = new.reads.iter().find(|it| !all.is_database(it)) {
        return Err(SqlError::new(format!(
            "somebody has dropped {gone} meanwhile"
        )));
    }
    // Its rows would mix with those records, and its DROP would delete them.
    let is_own = |topic: &&String| topic.split_once('.').is_some_and(|it| it.0 == name);
    if let Some(topic) = topics
        .iter()
        .find(is_own)
        .filter(|_| new.kind() == ObjectKind::Source)
    {
        let error = SqlError::new(format!(
            "topic {topic} exists, and the tables of {name} need all topics that start with \"{name}.\""
        ));
        return Err(error.hint("choose another name"));
    }
    let number = all.next_number();
    Ok(Some((
        name.to_owned(),
        Some(Definition {
            number,
            ..new.clone()
        }),
    )))
}
