//! Runs the connection's own statements.
//!
//! The session holds a transaction's changes of rows. All other changes take effect at once, and a rollback over one of them fails.
//!
//! Invariant: the session has a transaction while the connection has one.

use std::collections::BTreeMap;

use mainstem_sql::Savepoint;

use super::Connection;
use crate::command::{Command, Modes};
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::{SAVEPOINTS_MAX, SETTINGS_MAX};
use crate::settings::{NOW_READ_ONLY, boolean};
use crate::statement::Action;

pub(super) struct Transaction {
    /// True after an error. Only a rollback runs then.
    pub(super) has_failed: bool,
    pub(super) has_queried: bool,
    /// The number of changes that can't be undone, and the last one.
    changes: usize,
    last_change: String,
    /// Its start, and then its savepoints.
    marks: Vec<Mark>,
    replaced: Replaced,
}

/// What `SET LOCAL` has replaced.
type Replaced = BTreeMap<String, Option<String>>;

/// A moment that a rollback returns to.
struct Mark {
    name: String,
    settings: BTreeMap<String, String>,
    replaced: Replaced,
    changes: usize,
    writes: Savepoint,
}

impl Connection<'_> {
    /// Fails in a transaction that has had an error, unless the statement ends that state.
    pub(super) fn check_usable(&self, action: &Action) -> Result<()> {
        let is_way_out = matches!(
            action,
            Action::Command(Command::End { .. } | Command::RollbackTo(_))
        );
        match self.transaction.as_ref().is_some_and(|it| it.has_failed) && !is_way_out {
            true => Err(PsqlError::Aborted),
            false => Ok(()),
        }
    }

    /// Returns the command's tag.
    pub(super) async fn command(&mut self, command: Command) -> Result<&'static str> {
        Ok(match command {
            Command::Begin(modes, tag) => {
                self.begin();
                self.set_modes(&modes).map(|()| tag)?
            }
            Command::SetTransaction(modes) => self.set_modes(&modes).map(|()| "SET")?,
            Command::End { commits, chains } => self.end(commits, chains).await?,
            Command::Savepoint(name) => self.mark(name).map(|()| "SAVEPOINT")?,
            Command::Release(name) => {
                if let Some((transaction, at)) = self.savepoint(name)? {
                    transaction.marks.truncate(at);
                }
                "RELEASE"
            }
            Command::RollbackTo(name) => {
                let at = self.savepoint(name)?.map(|(_, at)| at);
                at.map_or(Ok(()), |at| self.roll_back(at))
                    .map(|()| "ROLLBACK")?
            }
            Command::Set {
                name,
                value,
                is_local,
            } => self.set(name, &value, is_local).map(|()| "SET")?,
            Command::Reset(name, tag) => {
                self.settings.reset(&name);
                tag
            }
            Command::Deallocate(Some(name)) => {
                self.prepared
                    .remove(&name)
                    .ok_or(PsqlError::NoStatement(name))?;
                "DEALLOCATE"
            }
            Command::Deallocate(None) => {
                self.prepared.clear();
                "DEALLOCATE ALL"
            }
            Command::Close(Some(name)) => self.take_portal(&name).map(|_| "CLOSE CURSOR")?,
            Command::Close(None) => {
                self.portals.clear();
                "CLOSE CURSOR ALL"
            }
            Command::Discard => {
                (self.prepared, self.portals) = Default::default();
                self.settings.reset("all");
                "DISCARD ALL"
            }
            Command::Refresh(view) => {
                self.check_writable()?;
                self.session.refresh(&view).await?;
                "REFRESH MATERIALIZED VIEW"
            }
            Command::Needless(tag, why) => {
                self.check_writable()?;
                self.output.notice(why).map(|()| tag)?
            }
            Command::Show(_) => "SHOW",
            Command::Accepted(tag) => tag,
        })
    }

    pub(super) fn check_writable(&self) -> Result<()> {
        match self.settings.is_read_only() {
            true => Err(PsqlError::ReadOnly),
            false => Ok(()),
        }
    }

    /// Call it after a statement that no rollback undoes.
    pub(super) fn note_lasting_change(&mut self, statement: String) -> Result<()> {
        let Some(transaction) = &mut self.transaction else {
            return Ok(());
        };
        let warning =
            format!("this {statement} has taken effect already, and ROLLBACK can't undo it");
        transaction.changes += 1;
        transaction.last_change = statement;
        self.output.warn([warning])
    }

    pub(super) fn set(&mut self, name: String, value: &str, is_local: bool) -> Result<()> {
        let is_mode = name == NOW_READ_ONLY;
        let Some(transaction) = &mut self.transaction else {
            let warning = match (is_mode, is_local) {
                (true, _) => Some("that mode lasts for one transaction; for the session, set default_transaction_read_only".to_owned()),
                (_, true) => Some("SET LOCAL needs a transaction".to_owned()),
                _ => self.settings.set(&name, value)?,
            };
            return self.output.warn(warning);
        };
        if is_mode
            && transaction.has_queried
            && self.settings.is_read_only()
            && boolean(value) == Some(false)
        {
            return Err(PsqlError::TooLate);
        }
        let old = self.settings.values.get(&name).cloned();
        self.output.warn(self.settings.set(&name, value)?)?;
        if is_local {
            check_limit("settings", transaction.replaced.len(), SETTINGS_MAX)?;
            transaction.replaced.entry(name).or_insert(old);
        } else {
            transaction.replaced.remove(&name);
        }
        Ok(())
    }

    fn set_modes(&mut self, modes: &Modes) -> Result<()> {
        if let Some(is_on) = modes.is_read_only {
            self.set(NOW_READ_ONLY.to_owned(), &is_on.to_string(), false)?;
        }
        let warning =
            "the isolation level is always read committed: each statement sees the newest rows";
        self.output
            .warn(modes.wants_snapshot.then(|| warning.to_owned()))
    }

    fn begin(&mut self) {
        self.session.transaction.get_or_insert_default();
        self.transaction.get_or_insert_with(|| Transaction {
            has_failed: false,
            has_queried: false,
            changes: 0,
            last_change: String::new(),
            marks: vec![Mark {
                name: String::new(),
                settings: self.settings.values.clone(),
                replaced: Replaced::new(),
                changes: 0,
                writes: Savepoint::default(),
            }],
            replaced: Replaced::new(),
        });
    }

    fn mark(&mut self, name: String) -> Result<()> {
        let Some(transaction) = &mut self.transaction else {
            return self
                .output
                .warn(["SAVEPOINT needs a transaction".to_owned()]);
        };
        check_limit("savepoints", transaction.marks.len(), SAVEPOINTS_MAX)?;
        let writes = self.session.transaction.as_ref();
        transaction.marks.push(Mark {
            name,
            settings: self.settings.values.clone(),
            replaced: transaction.replaced.clone(),
            changes: transaction.changes,
            writes: writes
                .map(mainstem_sql::Transaction::savepoint)
                .unwrap_or_default(),
        });
        Ok(())
    }

    /// The newest mark of this name. `None` outside a transaction.
    fn savepoint(&mut self, name: String) -> Result<Option<(&mut Transaction, usize)>> {
        let Some(transaction) = &mut self.transaction else {
            return Ok(None);
        };
        match transaction.marks.iter().rposition(|it| it.name == name) {
            Some(at @ 1..) => Ok(Some((transaction, at))),
            _ => Err(PsqlError::NoSavepoint(name)),
        }
    }

    /// Returns to a mark. It fails afterwards if there were lasting changes since: most drivers hide warnings, and their user would believe that these are gone.
    fn roll_back(&mut self, at: usize) -> Result<()> {
        let Some(transaction) = &mut self.transaction else {
            return Ok(());
        };
        transaction.marks.truncate(at + 1);
        let mark = &transaction.marks[at];
        self.settings.values.clone_from(&mark.settings);
        transaction.replaced.clone_from(&mark.replaced);
        transaction.has_failed = false;
        if let Some(writes) = &mut self.session.transaction {
            writes.roll_back(mark.writes);
        }
        match transaction.changes == mark.changes {
            true => Ok(()),
            false => Err(PsqlError::NotUndone(transaction.last_change.clone())),
        }
    }

    /// The transaction ends even if this fails.
    async fn end(&mut self, commits: bool, chains: bool) -> Result<&'static str> {
        let commits = commits && !self.transaction.as_ref().is_some_and(|it| it.has_failed);
        let mode = self.settings.values[NOW_READ_ONLY].clone();
        let committed = match commits {
            true => self.session.commit().await,
            false => Ok(Vec::new()),
        };
        let commits = commits && committed.is_ok();
        let undone = if commits { Ok(()) } else { self.roll_back(0) };
        self.end_portals(commits);
        self.session.transaction = None;
        let ended = self.transaction.take();
        let chains = chains && ended.is_some();
        for (name, old) in ended.into_iter().flat_map(|it| it.replaced) {
            match old {
                Some(old) => self.settings.values.insert(name, old),
                None => self.settings.values.remove(&name),
            };
        }
        self.output.warn(committed?)?;
        undone?;
        if chains {
            self.settings.values.insert(NOW_READ_ONLY.to_owned(), mode);
            self.begin();
        }
        Ok(if commits { "COMMIT" } else { "ROLLBACK" })
    }
}
