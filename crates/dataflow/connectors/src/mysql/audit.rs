//! Looks on the server for what the binlog can't show: replicated changes that it lacks, foreign keys that cascade, and definitions that
//! differ from ours.
//!
//! The server has only today's definitions. So each is held until the stream has reached the moment at which it was read. It counts only if
//! no statement has changed the table on the way there.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_plugin::DriftKind;

use tokio::time::{Instant, timeout};

use super::ddl::{self, TableDef, TableId};
use super::drifts::Drift;
use super::error::{CaptureError, Result, code};
use super::history::History;
use super::limits::{AUDIT_PERIOD, AUDIT_TIME, SILENCE_MAX};
use super::position::Point;
use super::server::Server;
use super::session::{Login, Session};
use super::settings::Settings;
use crate::cdc::warnings::list;

/// `None` for a table that the server lacks.
type Definitions = Vec<(TableId, Option<TableDef>)>;

#[derive(Default)]
pub struct Audit {
    last_turn: Option<Instant>,
    /// Definitions of the server, and the end of its binlog after they were read.
    held: Option<(Definitions, Point)>,
    /// Why a table couldn't be checked. Each turn tries again.
    unchecked: BTreeMap<TableId, String>,
    last_table: Option<TableId>,
    is_replica: bool,
}

impl Audit {
    /// Call this after each batch. `reached` is the position of the stream, or `None` during a snapshot.
    pub async fn run(
        &mut self,
        (settings, server): (&Settings, &Server),
        session: &mut Session,
        history: &mut History,
        reached: Option<&Point>,
    ) -> Result<()> {
        self.compare(history, reached);
        if self.last_turn.is_some_and(|at| at.elapsed() < AUDIT_PERIOD) {
            return Ok(());
        }
        let turn = async {
            if !server.logs_replicated_changes || history.awaits_unlogged() {
                let replication = server.replication(session).await?;
                self.is_replica = replication.is_replica && !server.logs_replicated_changes;
                history.note_replicated(server, replication.applied);
            }
            if reached.is_some() && self.held.is_none() && !history.unverified.is_empty() {
                server.audit(session, settings).await?;
                let definitions = self.read(&session.login, server, history).await?;
                self.held = Some((definitions, server.end(session).await?));
            }
            Ok::<(), CaptureError>(())
        };
        let outcome = timeout(SILENCE_MAX, turn).await;
        outcome.map_err(|_| CaptureError::Silent(SILENCE_MAX))??;
        self.last_turn = Some(Instant::now());
        Ok(())
    }

    pub fn warnings(&self, settings: &Settings) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.is_replica {
            warnings.push("the server is a replica, but its binlog lacks the replicated changes. Set log_slave_updates=ON".to_owned());
        }
        let unchecked = self.unchecked.iter();
        let shown = unchecked.filter(|(id, _)| settings.drift_tables.allows(&id.to_string()));
        let causes = Vec::from_iter(shown.map(|(id, cause)| format!("{id} ({cause})")));
        if !causes.is_empty() {
            let causes = list(&causes);
            warnings.push(format!(
                "can't check the definitions and foreign keys of {causes}"
            ));
        }
        warnings
    }

    fn compare(&mut self, history: &mut History, reached: Option<&Point>) {
        let is_due = |(_, end): &mut (_, Point)| reached.is_some_and(|at| at.has_reached(end));
        let Some((definitions, _)) = self.held.take_if(is_due) else {
            return;
        };
        for (id, theirs) in definitions {
            let is_settled = history.streams(&id) && !history.unverified.contains(&id);
            let ours = history.catalog.tables.get(&id).filter(|_| is_settled);
            let difference = ours.and_then(|ours| match &theirs {
                Some(theirs) => ours.difference(theirs),
                None => Some((DriftKind::Rows, "no such table".to_owned())),
            });
            if let Some((kind, what)) = difference {
                let cause = format!("the server has {what}, and the binlog doesn't explain that");
                history.drift(id, Drift::new(kind, cause));
            }
        }
    }

    /// Continues after the last table, because one that stays locked uses up each turn that begins with it.
    fn take_next(&mut self, unverified: &mut BTreeSet<TableId>) -> Option<TableId> {
        let last = self.last_table.as_ref();
        let later = unverified.iter().find(|id| Some(*id) > last);
        let id = later.or(unverified.first())?.clone();
        self.last_table = unverified.take(&id);
        Some(id)
    }

    /// Reads as many unverified tables as the time allows. The stream waits meanwhile.
    async fn read(
        &mut self,
        login: &Login,
        server: &Server,
        history: &mut History,
    ) -> Result<Definitions> {
        let login = Login {
            lock_seconds: 1,
            ..login.clone()
        };
        let mut session = Session::open(&login).await?;
        let (mut catalog, mut definitions) = (server.blank.clone(), Vec::new());
        let began = Instant::now();
        while began.elapsed() < AUDIT_TIME
            && let Some(id) = self.take_next(&mut history.unverified)
        {
            self.unchecked.remove(&id);
            if !history.streams(&id) {
                continue;
            }
            let query = format!("SHOW CREATE TABLE {}", id.quoted());
            let problem = match session.row(&query).await {
                Ok([_, sql]) => {
                    if catalog.has_cascade(&sql) {
                        history.drift(&id, Drift::cascades());
                    }
                    let parsed = catalog.apply(&sql, &ddl::Session::new(&id.database), &|_| true);
                    parsed.err().map(|error| error.to_string())
                }
                Err(error) if error.has_code(&code::NO_SUCH_OBJECT) => None,
                Err(error) if error.has_code(&code::LOCKED) => Some("it is locked".to_owned()),
                Err(error) if error.has_code(&code::DENIED) => {
                    Some("the user lacks SELECT on it".to_owned())
                }
                Err(error) => return Err(error),
            };
            if let Some(problem) = problem {
                self.unchecked.insert(id, problem);
            } else {
                let definition = catalog.tables.remove(&id);
                definitions.push((id, definition));
            }
        }
        history.unverified.extend(self.unchecked.keys().cloned());
        Ok(definitions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_that_stays_unverified_lets_the_others_have_their_turn() {
        let id = |name: &str| TableId {
            database: "d".to_owned(),
            name: name.to_owned(),
        };
        let (mut audit, mut unverified) =
            (Audit::default(), BTreeSet::from(["a", "b", "c"].map(id)));
        for name in ["a", "b", "c", "a", "a"] {
            assert_eq!(audit.take_next(&mut unverified), Some(id(name)));
            unverified.insert(id("a"));
        }
    }
}
