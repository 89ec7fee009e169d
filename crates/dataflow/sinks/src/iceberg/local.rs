//! Commits exactly once to any number of tables of a catalogue in SQLite.
//!
//! The catalogue is a SQL database. So one transaction points all tables to their new metadata, stores the positions and checks their epochs. A
//! commit is never repeated: after an error, the next claim reads from the positions whether it succeeded.

use std::sync::Arc;

use arrow_schema::Schema;
use iceberg::table::Table;
use iceberg::{Catalog, NamespaceIdent, TableCreation, TableIdent};
use mainstem_plugin::{Partition, Position};

use super::catalog::SqliteCatalog;
use super::mark::JobMark;
use super::{Append, LakeOptions, Target, metadata, write};
use crate::SinkError;
use crate::database::claims::Claims;
use crate::database::{Driver, end};

pub(super) struct Local {
    catalog: SqliteCatalog,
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

    pub(super) async fn load(&self, name: &TableIdent) -> Result<Option<Target>, SinkError> {
        Ok(match self.catalog.table_exists(name).await? {
            true => {
                let table = self.catalog.load_table(name).await?;
                metadata::check_writable(&table)?;
                Some(Target(table))
            }
            false => None,
        })
    }

    pub(super) async fn create(
        &self,
        namespace: &NamespaceIdent,
        table: TableCreation,
    ) -> iceberg::Result<Table> {
        self.catalog.create_table(namespace, table).await
    }

    pub(super) async fn widen(
        &mut self,
        target: Target,
        wanted: &Schema,
    ) -> Result<Target, SinkError> {
        // With the lock, no other task can add the same columns meanwhile.
        self.lock().await?;
        let widen = async {
            let table = self.catalog.load_table(target.0.identifier()).await?;
            Ok(Target(
                write::widen(&table, wanted)?.commit(&self.catalog).await?,
            ))
        };
        let widened = widen.await;
        let widened = end(self.catalog.driver(), widened).await?;
        self.catalog.delete_unused().await;
        Ok(widened)
    }

    pub(super) async fn commit(
        &mut self,
        appends: Vec<Append>,
        positions: &[Position],
    ) -> Result<(), SinkError> {
        self.lock().await?;
        let written = self.append(appends, positions).await;
        end(self.catalog.driver(), written).await?;
        self.catalog.delete_unused().await;
        Ok(())
    }

    async fn lock(&mut self) -> Result<(), SinkError> {
        self.catalog.driver().begin().await
    }

    async fn append(
        &mut self,
        appends: Vec<Append>,
        positions: &[Position],
    ) -> Result<(), SinkError> {
        match &self.claim {
            Claim::Connector(claims) => {
                claims.seal(positions)?.write(self.catalog.driver()).await?;
            }
            Claim::Job(mark) => mark.check(&mut self.catalog).await?,
        }
        for Append { table, files } in appends {
            let mut transaction = write::append(&table, files)?;
            if let Claim::Job(mark) = &self.claim {
                transaction = mark.store(transaction, positions)?;
            }
            let new = match transaction.commit(&self.catalog).await {
                Ok(new) => new,
                Err(error) => return Err(write::explain(&self.catalog, &table, error.into()).await),
            };
            // The files have the column ids of the table that they were written for.
            if new.metadata().uuid() != table.metadata().uuid() {
                let table = table.identifier().to_string();
                return Err(SinkError::Dropped { table });
            }
            self.catalog.expire(&new).await?;
        }
        Ok(())
    }
}
