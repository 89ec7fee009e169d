//! Commits exactly once to any number of tables of a catalogue in SQLite.
//!
//! The catalogue is a SQL database. So one transaction points all tables to their new metadata, stores the positions and checks their epochs. A
//! commit is never repeated: after an error, the next claim reads from the positions whether it succeeded.

use std::collections::HashMap;
use std::sync::Arc;

use mainstem_plugin::{Partition, Position};

use super::LakeOptions;
use super::catalog::SqliteCatalog;
use super::edit::Edit;
use super::mark::JobMark;
use super::upkeep::{self, retention};
use crate::SinkError;
use crate::database::claims::Claims;
use crate::database::{Driver, end};

pub(super) struct Local {
    pub(super) catalog: SqliteCatalog,
    claim: Claim,
}

/// How the positions are stored.
enum Claim {
    Connector(Claims),
    Job(JobMark),
}

impl Local {
    pub(super) async fn open(options: &LakeOptions, connector: &str) -> Result<Self, SinkError> {
        let mut catalog = SqliteCatalog::open(options)?;
        let claim = Claim::Connector(Claims::open(catalog.driver(), connector).await?);
        Ok(Self { catalog, claim })
    }

    pub(super) fn for_job(options: &LakeOptions, mark: JobMark) -> Result<Self, SinkError> {
        Ok(Self {
            catalog: SqliteCatalog::open(options)?,
            claim: Claim::Job(mark),
        })
    }

    pub(super) async fn claim(
        &mut self,
        partitions: &[Arc<Partition>],
    ) -> Result<Vec<Position>, SinkError> {
        match &mut self.claim {
            Claim::Connector(claims) => claims.claim(self.catalog.driver(), partitions).await,
            Claim::Job(mark) => mark.claim(&mut self.catalog, partitions).await,
        }
    }

    /// Applies edits of different tables. With `positions`, it also checks the claim and stores them.
    pub(super) async fn commit(
        &mut self,
        edits: &[Edit<'_>],
        positions: Option<&[Position]>,
    ) -> Result<(), SinkError> {
        // With the lock, no other writer can come between the load of a table and its update.
        self.catalog.driver().begin().await?;
        let mut written = Vec::new();
        let applied = self.apply(edits, positions, &mut written).await;
        let is_conflict = matches!(applied, Err(SinkError::Conflict { .. }));
        let ended = end(self.catalog.driver(), applied).await;
        self.catalog.release(ended.is_ok()).await;
        if is_conflict {
            upkeep::discard(&self.catalog.objects.file_io(), written).await;
        }
        ended
    }

    async fn apply(
        &mut self,
        edits: &[Edit<'_>],
        positions: Option<&[Position]>,
        written: &mut Vec<String>,
    ) -> Result<(), SinkError> {
        let mut properties = HashMap::new();
        match (&self.claim, positions) {
            (_, None) => {}
            (Claim::Connector(claims), Some(positions)) => {
                claims.seal(positions)?.write(self.catalog.driver()).await?;
            }
            (Claim::Job(mark), Some(positions)) => {
                mark.check(&mut self.catalog).await?;
                properties = mark.properties(positions);
            }
        }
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
            if !staged.update.updates.is_empty() {
                staged
                    .update
                    .set(retention::missing_properties(now.table.metadata()));
                updates.push((name, staged.update));
            }
        }
        for (name, update) in updates {
            self.catalog.update(name, &update).await?;
        }
        Ok(())
    }
}
