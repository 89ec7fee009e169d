//! Commits exactly once to one table of a remote catalog.
//!
//! The table has two properties for each input: its position, and the id of the last claim or commit. A task may commit only while all its inputs
//! have the id that it wrote last.
//!
//! Invariant: these properties change only together with a new snapshot. A catalog can't compare properties, but it refuses a snapshot whose parent
//! isn't the newest. So what a task has checked in the parent still holds when its commit succeeds.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use iceberg::table::Table;
use iceberg::{ErrorKind, NamespaceIdent, Result, TableCreation, TableIdent};
use mainstem_plugin::{Partition, Position};
use mainstem_stdx::Backoff;
use uuid::Uuid;

use super::edit::{Edit, Kind};
use super::inventory::Inventory;
use super::maintenance::{self, retention};
use super::mark::NEXT_OFFSET;
use super::{Append, Loaded, Update, mark, metadata, snapshot};
use crate::limits::{COMMIT_ATTEMPTS, LAKE_RETRY_PAUSE_MAX};
use crate::{Objects, SinkError};

const COMMIT_ID: &str = "commit-id";

type Outcome<T> = std::result::Result<T, SinkError>;

/// What a lake needs from a catalog on another machine.
#[async_trait]
pub trait RemoteCatalog: Debug + Send + Sync {
    /// The store of the table that was loaded last.
    fn objects(&self) -> &Objects;

    async fn load(&self, name: &TableIdent) -> Result<Option<Loaded>>;

    /// If another task creates the table first, this returns that one.
    async fn create(&self, namespace: &NamespaceIdent, table: TableCreation) -> Result<Table>;

    /// Checks the requirements and applies the updates, in one atomic step. Invalid updates give [`ErrorKind::DataInvalid`].
    async fn update(&self, name: &TableIdent, update: &Update) -> Result<()>;
}

#[derive(Debug)]
pub(super) struct Remote {
    pub(super) catalog: Box<dyn RemoteCatalog>,
    pub(super) name: TableIdent,
    connector: String,
    /// A table that is dropped and created again has another one.
    uuid: Option<Uuid>,
    claimed: Vec<Arc<Partition>>,
    /// `None` if there was no table to claim. Then the first task that commits an input owns it.
    commit_id: Option<String>,
}

impl Remote {
    pub(super) fn new(catalog: Box<dyn RemoteCatalog>, name: TableIdent, connector: &str) -> Self {
        Self {
            catalog,
            name,
            connector: connector.to_owned(),
            uuid: None,
            claimed: Vec::new(),
            commit_id: None,
        }
    }

    pub(super) fn has_table(&self) -> bool {
        self.commit_id.is_some()
    }

    pub(super) async fn load(&self) -> Outcome<Option<Loaded>> {
        let loaded = self.catalog.load(&self.name).await?;
        let table = loaded.as_ref().map(|now| &now.table);
        let found = table.map(|table| table.metadata().uuid());
        if self.uuid.is_some() && self.uuid != found {
            let table = self.name.to_string();
            return Err(SinkError::Dropped { table });
        }
        table.into_iter().try_for_each(mark::check_version)?;
        table.into_iter().try_for_each(metadata::check_writable)?;
        Ok(loaded)
    }

    pub(super) async fn claim(&mut self, inputs: &[Arc<Partition>]) -> Outcome<Vec<Position>> {
        let mut positions = Vec::new();
        self.claimed.clear();
        if !inputs.is_empty()
            && let Some(Loaded { table, .. }) = self.load().await?
        {
            // A refusal must change nothing, and the claim is a commit.
            self.positions(&table, inputs)?;
            let edit = Edit {
                base: &table,
                inventory: &Inventory::default(),
                kind: Kind::Rows(&[Append::empty(&table)]),
            };
            let parent = self.store(edit, inputs, &[]).await?;
            positions = self.positions(&parent, inputs)?;
        }
        self.claimed = inputs.to_vec();
        Ok(positions)
    }

    fn positions(&self, table: &Table, inputs: &[Arc<Partition>]) -> Outcome<Vec<Position>> {
        mark::check_version(table)?;
        let mut positions = Vec::new();
        for input in inputs {
            let key = self.key(input, NEXT_OFFSET);
            if let Some(next) = table.metadata().properties().get(&key) {
                let invalid =
                    |_| SinkError::unreadable(&mark::place(table, &key), "expected a number");
                let (partition, next) = (input.clone(), next.parse().map_err(invalid)?);
                positions.push(Position { partition, next });
            }
        }
        Ok(positions)
    }

    /// With `positions`, the edit must make a snapshot.
    pub(super) async fn commit(
        &mut self,
        edit: Edit<'_>,
        positions: Option<&[Position]>,
    ) -> Outcome<()> {
        match positions {
            Some(positions) => self.store(edit, &self.claimed.clone(), positions).await?,
            None => self.apply(edit, &HashMap::new()).await?,
        };
        Ok(())
    }

    /// Gives the inputs a new id, together with the edit.
    async fn store(
        &mut self,
        edit: Edit<'_>,
        inputs: &[Arc<Partition>],
        positions: &[Position],
    ) -> Outcome<Table> {
        self.uuid.get_or_insert(edit.base.metadata().uuid());
        let (id, mut properties) = (Uuid::new_v4().to_string(), HashMap::new());
        for input in inputs {
            properties.insert(self.key(input, COMMIT_ID), id.clone());
        }
        for Position { partition, next } in positions {
            properties.insert(self.key(partition, NEXT_OFFSET), next.to_string());
        }
        let parent = self.apply(edit, &properties).await?;
        self.commit_id = Some(id);
        Ok(parent)
    }

    /// Returns the version of the table that the edit was applied to.
    ///
    /// A request that failed may still arrive later. So [`SinkError::Conflict`], which lets the caller delete its files, needs proof that none can.
    async fn apply(&self, edit: Edit<'_>, properties: &HashMap<String, String>) -> Outcome<Table> {
        let (mut now, mut count) = (self.existing().await?, 0);
        let mut in_doubt: Vec<Attempt> = Vec::new();
        let mut backoff = Backoff::new(LAKE_RETRY_PAUSE_MAX / 32, LAKE_RETRY_PAUSE_MAX);
        loop {
            if !self.owns(&now.table) {
                return Err(SinkError::fenced(&self.connector));
            }
            let mut staged = match edit.stage(&now).await {
                Err(SinkError::Conflict { table }) if !in_doubt.is_empty() => {
                    return Err(SinkError::Stale { table });
                }
                staged => staged?,
            };
            if staged.update.updates.is_empty() {
                return Ok(now.table);
            }
            staged.update.set(properties.clone());
            staged
                .update
                .set(retention::missing_properties(now.table.metadata()));
            let Err(error) = self.catalog.update(&self.name, &staged.update).await else {
                return Ok(now.table);
            };
            count += 1;
            tokio::time::sleep(backoff.next(Uuid::new_v4().as_u64_pair().1)).await;
            let parent = std::mem::replace(&mut now, self.existing().await?).table;
            // A commit to another branch breaks no requirement, but takes our sequence number. Some catalogs then call our commit invalid.
            let was_overtaken = error.kind() == ErrorKind::DataInvalid
                && parent.metadata().last_sequence_number()
                    != now.table.metadata().last_sequence_number();
            let written = staged.written;
            in_doubt.extend(staged.snapshot_id.map(|snapshot_id| Attempt {
                parent,
                snapshot_id,
                written,
            }));
            for attempt in std::mem::take(&mut in_doubt) {
                match attempt.has_succeeded(&now.table) {
                    // Only the response was lost.
                    Some(true) => return Ok(attempt.parent),
                    Some(false) => maintenance::discard(now.table.file_io(), attempt.written).await,
                    None => in_doubt.push(attempt),
                }
            }
            let may_pass = error.retryable() || was_overtaken;
            if !may_pass || count == COMMIT_ATTEMPTS {
                return Err(error.with_retryable(may_pass).into());
            }
        }
    }

    async fn existing(&self) -> Outcome<Loaded> {
        let table = self.name.to_string();
        self.load().await?.ok_or(SinkError::Dropped { table })
    }

    fn key(&self, input: &Partition, what: &str) -> String {
        mark::connector_key(&self.connector, input, what)
    }

    fn owns(&self, table: &Table) -> bool {
        let properties = table.metadata().properties();
        let mut keys = self.claimed.iter().map(|input| self.key(input, COMMIT_ID));
        keys.all(|key| properties.get(&key) == self.commit_id.as_ref())
    }
}

/// A snapshot whose request has failed.
struct Attempt {
    parent: Table,
    snapshot_id: i64,
    written: Vec<String>,
}

impl Attempt {
    /// It has failed for good once another snapshot has taken its place. Its absence proves nothing: it may be in flight, or have expired.
    fn has_succeeded(&self, now: &Table) -> Option<bool> {
        let (now, parent) = (now.metadata(), self.parent.metadata());
        if now.snapshot_by_id(self.snapshot_id).is_some() {
            return Some(true);
        }
        let mut history = snapshot::ancestry(now, now.current_snapshot_id());
        let is_replaced = history.any(|other| match parent.current_snapshot_id() {
            Some(id) => other.parent_snapshot_id() == Some(id),
            // Some programs erase the id of an expired parent.
            None => other.sequence_number() == parent.last_sequence_number() + 1,
        });
        is_replaced.then_some(false)
    }
}

#[cfg(test)]
pub(super) mod tests;
