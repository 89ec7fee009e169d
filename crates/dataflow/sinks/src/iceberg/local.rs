//! Commits exactly once to any number of tables of a catalog in SQLite.
//!
//! The catalog is a SQL database. So one transaction points all tables to their new metadata, stores the positions and checks their epochs. A
//! commit is never repeated: after an error, the next claim reads from the positions whether it succeeded.
//!
//! Each commit ends with a backup of the catalog in the lake, and each claim begins with a look at it.

use std::collections::HashMap;
use std::sync::Arc;

use iceberg::TableIdent;
use mainstem_plugin::{Partition, Position};

use super::backup::Backups;
use super::catalog::{SqliteCatalog, unless_lasting};
use super::edit::Edit;
use super::maintenance::{self, retention};
use super::mark::{self, JobMark};
use super::restore::restore;
use super::targets::Targets;
use super::{LakeOptions, Loaded, Update};
use crate::SinkError;
use crate::database::claims::Claims;
use crate::database::{Driver, end};

pub(super) struct Local {
    pub(super) catalog: SqliteCatalog,
    backups: Backups,
    claims: Claims,
    claim: Claim,
}

/// Which copy of the positions a start continues at.
enum Claim {
    /// The catalog's, because a commit may skip some tables.
    Connector(Targets),
    Job(JobMark),
}

impl Local {
    /// Without `job`, it is a connector's.
    pub(super) async fn open(
        options: &LakeOptions,
        connector: &str,
        job: Option<JobMark>,
    ) -> Result<Self, SinkError> {
        let mut catalog = SqliteCatalog::open(options)?;
        Ok(Self {
            claims: Claims::open(catalog.driver(), connector).await?,
            claim: match job {
                Some(mark) => Claim::Job(mark),
                None => Claim::Connector(Targets::open(&catalog, connector)?),
            },
            backups: Backups::new(options, &catalog, connector)?,
            catalog,
        })
    }

    pub(super) fn name_tables(&mut self, names: Vec<TableIdent>) {
        if let Claim::Connector(targets) = &mut self.claim {
            targets.named = names;
        }
    }

    pub(super) fn dropped_tables(&self) -> Result<Vec<String>, SinkError> {
        match &self.claim {
            Claim::Connector(targets) => targets.dropped(&self.catalog),
            Claim::Job(_) => Ok(Vec::new()),
        }
    }

    pub(super) async fn load(&self, name: &TableIdent) -> Result<Option<Loaded>, SinkError> {
        let found = self.catalog.load(name).await;
        // A stale catalog lacks tables, and points to files that are deleted.
        if !matches!(found, Ok(Some(_))) {
            self.backups.check(&self.catalog).await?;
        }
        Ok(found?)
    }

    pub(super) async fn claim(
        &mut self,
        partitions: &[Arc<Partition>],
    ) -> Result<Vec<Position>, SinkError> {
        self.begin().await?;
        let restored = self.restore().await;
        end(self.catalog.driver(), restored).await?;
        let claims = &mut self.claims;
        let positions = match &mut self.claim {
            Claim::Connector(targets) => {
                // This refuses positions that we can't read, before anything changes.
                claims.claim(self.catalog.driver(), &[]).await?;
                self.catalog.driver().begin().await?;
                let bound = targets.bind(&self.catalog).await;
                end(self.catalog.driver(), bound).await?;
                let positions = claims.claim(self.catalog.driver(), partitions).await?;
                targets.note(&positions);
                positions
            }
            Claim::Job(mark) => mark.claim((&mut self.catalog, claims), partitions).await?,
        };
        // The backup needs the new epochs, and perhaps a commit that a crash has kept from it.
        self.commit(&[], None).await?;
        Ok(positions)
    }

    async fn restore(&mut self) -> Result<(), SinkError> {
        if let Some(backup) = self.backups.take_newer(&self.catalog).await? {
            restore(&self.catalog, &backup).await?;
            self.catalog.clear_warnings();
        }
        Ok(())
    }

    /// With the lock, no other writer can come between the load of a table and its update.
    async fn begin(&mut self) -> Result<(), SinkError> {
        let begun = self.catalog.driver().begin().await;
        if matches!(begun, Err(SinkError::Deleted { .. }))
            && !self.backups.list(&self.catalog).await?.is_empty()
        {
            return Err(SinkError::StaleCatalog);
        }
        begun
    }

    /// Applies edits of different tables. With `positions`, it also checks the claim and stores them.
    pub(super) async fn commit(
        &mut self,
        edits: &[Edit<'_>],
        positions: Option<&[Position]>,
    ) -> Result<(), SinkError> {
        self.begin().await?;
        let mut written = Vec::new();
        let applied = self.apply(edits, positions, &mut written).await;
        let is_conflict = matches!(applied, Err(SinkError::Conflict { .. }));
        let mut ended = end(self.catalog.driver(), applied).await;
        if ended.is_ok() {
            if let Claim::Connector(targets) = &mut self.claim {
                targets.note(positions.unwrap_or_default());
            }
            ended = self.back_up().await;
        }
        self.catalog.release(ended.is_ok()).await;
        if is_conflict {
            maintenance::discard(&self.catalog.files, written).await;
        }
        ended
    }

    async fn back_up(&mut self) -> Result<(), SinkError> {
        self.begin().await?;
        let written = self.backups.write(&self.catalog).await;
        end(self.catalog.driver(), written).await
    }

    /// Checks the claim. Returns the positions as properties of the tables.
    async fn seal(&mut self, positions: &[Position]) -> Result<HashMap<String, String>, SinkError> {
        let properties = match &self.claim {
            Claim::Connector(targets) => match targets.are_unchanged(&self.catalog, positions)? {
                true => Ok(targets.properties(positions)),
                false => Err(targets.moved()),
            },
            Claim::Job(mark) => Ok(mark.properties(positions)),
        };
        // A task that was replaced must stop, so this error comes first.
        self.claims
            .seal(positions)?
            .write(self.catalog.driver())
            .await?;
        properties
    }

    async fn apply(
        &mut self,
        edits: &[Edit<'_>],
        positions: Option<&[Position]>,
        written: &mut Vec<String>,
    ) -> Result<(), SinkError> {
        self.backups.count(&self.catalog).await?;
        let properties = match positions {
            Some(positions) => self.seal(positions).await?,
            None => HashMap::new(),
        };
        let targets = match &self.claim {
            Claim::Connector(targets) => positions.map(|positions| (targets, positions)),
            Claim::Job(_) => None,
        };
        // All edits are staged first, so that a conflict leaves no metadata file behind.
        let mut updates = Vec::new();
        for edit in edits {
            let name = edit.base.identifier();
            let dropped = || SinkError::Dropped {
                table: name.to_string(),
            };
            let now = self.catalog.load(name).await?.ok_or_else(dropped)?;
            let mut staged = edit.stage(&now).await?;
            written.append(&mut staged.written);
            staged.update.set(properties.clone());
            if let Some((targets, _)) = targets {
                staged.update.set(targets.admit(&self.catalog, &now.table)?);
            }
            if !staged.update.updates.is_empty() {
                staged
                    .update
                    .set(retention::missing_properties(now.table.metadata()));
                updates.push((name, staged.update));
            }
        }
        // Without rows, a table's positions may lag. But they must not be ahead.
        if let Some((targets, _)) = targets.filter(|(it, positions)| it.do_fall(positions)) {
            for name in &targets.named {
                if updates.iter().all(|(other, _)| *other != name)
                    && let Some(Some(now)) = unless_lasting(self.catalog.load(name).await)?
                    && mark::has_positions(&now.table)
                {
                    let mut update = Update::default();
                    update.set(properties.clone());
                    updates.push((name, update));
                }
            }
        }
        for (name, update) in updates {
            self.catalog.update(name, &update).await?;
        }
        Ok(())
    }
}
