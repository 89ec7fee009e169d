//! Commits exactly once to one table of a remote catalogue.
//!
//! The table has two properties for each input: its position, and the id of the last claim or commit. A task may commit only while all its inputs
//! have the id that it wrote last.
//!
//! Invariant: these properties change only together with a new snapshot. A catalogue can't compare properties, but it refuses a snapshot whose parent
//! isn't the newest. So what a task has checked in the parent still holds when its commit succeeds.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arrow_schema::Schema;
use async_trait::async_trait;
use iceberg::spec::DataFile;
use iceberg::table::Table;
use iceberg::transaction::{ApplyTransactionAction, Transaction};
use iceberg::{
    Catalog, Error, ErrorKind, Namespace, NamespaceIdent, Result, TableCommit, TableCreation,
    TableIdent,
};
use mainstem_plugin::{Partition, Position};
use uuid::Uuid;

use super::catalog::unsupported;
use super::{mark, metadata, write};
use crate::SinkError;

const COMMIT_ID: &str = "commit-id";
const NEXT_OFFSET: &str = "next-offset";

type Outcome<T> = std::result::Result<T, SinkError>;

/// What a lake needs from a catalogue on another machine.
#[async_trait]
pub trait RemoteCatalog: Debug + Send + Sync {
    async fn load(&self, name: &TableIdent) -> Result<Option<Table>>;

    /// If another task creates the table first, this returns that one.
    async fn create(&self, namespace: &NamespaceIdent, table: TableCreation) -> Result<Table>;

    /// Checks the requirements and applies the updates, in one atomic step. Invalid updates give [`ErrorKind::DataInvalid`].
    async fn update(&self, commit: TableCommit) -> Result<Table>;
}

#[derive(Debug)]
pub(super) struct Remote {
    pub(super) catalog: Box<dyn RemoteCatalog>,
    name: TableIdent,
    connector: String,
    /// A table that is dropped and created again has another one.
    uuid: Option<Uuid>,
    claimed: Vec<Arc<Partition>>,
    /// `None` if there was no table to claim. Then the first task that commits an input owns it.
    commit_id: Option<String>,
    /// The last sequence number of the table that the current attempt builds on.
    base_sequence: AtomicI64,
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
            base_sequence: AtomicI64::new(0),
        }
    }

    pub(super) async fn load(&self) -> Outcome<Option<Table>> {
        let table = self.catalog.load(&self.name).await?;
        let found = table.as_ref().map(|table| table.metadata().uuid());
        if self.uuid.is_some() && self.uuid != found {
            let table = self.name.to_string();
            return Err(SinkError::Dropped { table });
        }
        table.iter().try_for_each(mark::check_version)?;
        table.iter().try_for_each(metadata::check_writable)?;
        Ok(table)
    }

    pub(super) async fn claim(&mut self, inputs: &[Arc<Partition>]) -> Outcome<Vec<Position>> {
        let mut positions = Vec::new();
        self.claimed.clear();
        if !inputs.is_empty()
            && let Some(table) = self.load().await?
        {
            // A refusal must change nothing, and the claim is a commit.
            self.positions(&table, inputs)?;
            let table = self.append(&table, Vec::new(), inputs, &positions).await?;
            positions = self.positions(&table, inputs)?;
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

    pub(super) async fn widen(&self, table: &Table, wanted: &Schema) -> Outcome<Table> {
        let schema = |table: &Table| table.metadata().current_schema_id();
        let error = match write::widen(table, wanted)?.commit(self).await {
            Ok(new) if schema(&new) == schema(table) => return Ok(table.clone()),
            Ok(_) => None,
            Err(error) => Some(error),
        };
        let name = self.name.to_string();
        match (self.load().await?, error) {
            (None, _) => Err(SinkError::Dropped { table: name }),
            (Some(now), _) if !self.owns(&now) => Err(SinkError::fenced(&self.connector)),
            // Unlike the response to the commit, this table has credentials for its files.
            (Some(now), None) => Ok(now),
            // Another task may have added the same columns.
            (Some(now), _) if schema(&now) != schema(table) => {
                Err(SinkError::Altered { table: name })
            }
            (_, Some(error)) => Err(error.into()),
        }
    }

    /// `table` is the one that the files were written for, if there are any.
    pub(super) async fn commit(
        &mut self,
        table: Option<Table>,
        files: Vec<DataFile>,
        positions: &[Position],
    ) -> Outcome<()> {
        let table = match table {
            None => self.load().await?,
            known => known,
        };
        // Without a table there are no rows that could be repeated.
        if let Some(table) = table {
            self.append(&table, files, &self.claimed.clone(), positions)
                .await?;
        }
        Ok(())
    }

    async fn append(
        &mut self,
        table: &Table,
        files: Vec<DataFile>,
        inputs: &[Arc<Partition>],
        positions: &[Position],
    ) -> Outcome<Table> {
        self.uuid.get_or_insert(table.metadata().uuid());
        let id = Uuid::new_v4().to_string();
        let transaction = Transaction::new(table);
        let append = transaction
            .fast_append()
            .with_check_duplicate(false)
            .set_snapshot_properties([(format!("mainstem.{COMMIT_ID}"), id.clone())].into())
            .add_data_files(files);
        let mut properties = transaction.update_table_properties();
        for input in inputs {
            properties = properties.set(self.key(input, COMMIT_ID), id.clone());
        }
        for Position { partition, next } in positions {
            properties = properties.set(self.key(partition, NEXT_OFFSET), next.to_string());
        }
        let transaction = properties.apply(append.apply(transaction)?)?;
        let table = match transaction.commit(self).await {
            Ok(table) => table,
            Err(error) => match self.load().await? {
                // Only the response was lost.
                Some(now) if !inputs.is_empty() && self.has_id(&now, inputs, Some(&id)) => now,
                Some(now) if !self.owns(&now) => return Err(SinkError::fenced(&self.connector)),
                _ => return Err(write::explain(self, table, error.into()).await),
            },
        };
        self.commit_id = Some(id);
        Ok(table)
    }

    fn key(&self, input: &Partition, what: &str) -> String {
        format!(
            "mainstem.connector.{}.{}.{}.{what}",
            self.connector, input.topic_id, input.index
        )
    }

    fn has_id(&self, table: &Table, inputs: &[Arc<Partition>], id: Option<&String>) -> bool {
        let properties = table.metadata().properties();
        inputs
            .iter()
            .all(|input| properties.get(&self.key(input, COMMIT_ID)) == id)
    }

    fn owns(&self, table: &Table) -> bool {
        self.uuid.is_none_or(|uuid| uuid == table.metadata().uuid())
            && self.has_id(table, &self.claimed, self.commit_id.as_ref())
    }
}

/// A transaction uses only the first two methods.
#[async_trait]
impl Catalog for Remote {
    /// Each attempt of a transaction builds on the table that this returns. So no attempt follows another task's claim, or its own success.
    async fn load_table(&self, name: &TableIdent) -> Result<Table> {
        let table = self.catalog.load(name).await?;
        let lost = || {
            Error::new(
                ErrorKind::PreconditionFailed,
                format!("table {name} was dropped or taken over"),
            )
        };
        let table = table.filter(|table| self.owns(table)).ok_or_else(lost)?;
        let sequence = table.metadata().last_sequence_number();
        self.base_sequence.store(sequence, Ordering::Relaxed);
        Ok(table)
    }

    async fn update_table(&self, commit: TableCommit) -> Result<Table> {
        let error = match self.catalog.update(commit).await {
            Err(error) if error.kind() == ErrorKind::DataInvalid => error,
            outcome => return outcome,
        };
        // A commit to another branch breaks no requirement, but takes our sequence number. Some catalogues then call our commit invalid.
        let base = self.base_sequence.load(Ordering::Relaxed);
        let now = self.catalog.load(&self.name).await?;
        let was_overtaken = now.is_some_and(|now| now.metadata().last_sequence_number() != base);
        Err(error.with_retryable(was_overtaken))
    }

    async fn list_namespaces(&self, _: Option<&NamespaceIdent>) -> Result<Vec<NamespaceIdent>> {
        unsupported("list_namespaces")
    }

    async fn create_namespace(
        &self,
        _: &NamespaceIdent,
        _: HashMap<String, String>,
    ) -> Result<Namespace> {
        unsupported("create_namespace")
    }

    async fn get_namespace(&self, _: &NamespaceIdent) -> Result<Namespace> {
        unsupported("get_namespace")
    }

    async fn namespace_exists(&self, _: &NamespaceIdent) -> Result<bool> {
        unsupported("namespace_exists")
    }

    async fn update_namespace(&self, _: &NamespaceIdent, _: HashMap<String, String>) -> Result<()> {
        unsupported("update_namespace")
    }

    async fn drop_namespace(&self, _: &NamespaceIdent) -> Result<()> {
        unsupported("drop_namespace")
    }

    async fn list_tables(&self, _: &NamespaceIdent) -> Result<Vec<TableIdent>> {
        unsupported("list_tables")
    }

    async fn create_table(&self, _: &NamespaceIdent, _: TableCreation) -> Result<Table> {
        unsupported("create_table")
    }

    async fn drop_table(&self, _: &TableIdent) -> Result<()> {
        unsupported("drop_table")
    }

    async fn purge_table(&self, _: &TableIdent) -> Result<()> {
        unsupported("purge_table")
    }

    async fn table_exists(&self, _: &TableIdent) -> Result<bool> {
        unsupported("table_exists")
    }

    async fn rename_table(&self, _: &TableIdent, _: &TableIdent) -> Result<()> {
        unsupported("rename_table")
    }

    async fn register_table(&self, _: &TableIdent, _: String) -> Result<Table> {
        unsupported("register_table")
    }
}

#[cfg(test)]
mod tests;
