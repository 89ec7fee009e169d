//! Runs the connection's own statements. Drivers send `BEGIN` unasked, so it is accepted. But each statement takes effect by itself.

use super::Connection;
use crate::command::{Command, Modes};
use crate::error::{PsqlError, Result};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Transaction {
    is_read_only: Option<bool>,
    pub(super) has_changes: bool,
    /// What `SET LOCAL` has replaced.
    replaced: BTreeMap<String, Option<String>>,
}

impl Connection<'_> {
    /// Returns the command's tag.
    pub(super) fn command(&mut self, command: Command) -> Result<&'static str> {
        Ok(match command {
            Command::Begin(modes) => {
                self.transaction.get_or_insert_default();
                self.set_modes(&modes).map(|()| "BEGIN")?
            }
            Command::SetTransaction(modes) => self.set_modes(&modes).map(|()| "SET")?,
            Command::Commit => {
                self.end_transaction();
                "COMMIT"
            }
            Command::Rollback { ends } => {
                let has_changes = self.transaction.as_ref().is_some_and(|it| it.has_changes);
                if ends {
                    self.end_transaction();
                }
                // Most drivers hide warnings, and their user would believe that the changes are gone.
                if has_changes {
                    return Err(PsqlError::NotUndone);
                }
                "ROLLBACK"
            }
            Command::Set {
                name,
                value,
                is_local,
            } => self.set(name, &value, is_local).map(|()| "SET")?,
            Command::Reset(name) => {
                self.settings.reset(&name);
                "RESET"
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
            Command::Discard => {
                self.prepared.clear();
                self.settings.reset("all");
                "DISCARD ALL"
            }
            Command::Show(_) => "SHOW",
            Command::Accepted(tag) => tag,
        })
    }

    pub(super) fn is_read_only(&self) -> bool {
        let chosen = self.transaction.as_ref().and_then(|it| it.is_read_only);
        chosen.unwrap_or_else(|| self.settings.is_read_only())
    }

    fn set(&mut self, name: String, value: &str, is_local: bool) -> Result<()> {
        if is_local && self.transaction.is_none() {
            return self
                .output
                .warn(["SET LOCAL needs a transaction".to_owned()]);
        }
        let old = self.settings.values.get(&name).cloned();
        self.output.warn(self.settings.set(&name, value)?)?;
        if let Some(transaction) = self.transaction.as_mut().filter(|_| is_local) {
            crate::error::check_limit(
                "settings",
                transaction.replaced.len(),
                crate::limits::SETTINGS_MAX,
            )?;
            transaction.replaced.entry(name).or_insert(old);
        }
        Ok(())
    }

    fn set_modes(&mut self, modes: &Modes) -> Result<()> {
        if let Some(transaction) = &mut self.transaction {
            transaction.is_read_only = modes.is_read_only.or(transaction.is_read_only);
        }
        let warning =
            "the isolation level is always read committed: each statement sees the newest rows";
        self.output
            .warn(modes.wants_snapshot.then(|| warning.to_owned()))
    }

    fn end_transaction(&mut self) {
        self.portals.clear();
        for (name, old) in self.transaction.take().unwrap_or_default().replaced {
            match old {
                Some(old) => self.settings.values.insert(name, old),
                None => self.settings.values.remove(&name),
            };
        }
    }
}
