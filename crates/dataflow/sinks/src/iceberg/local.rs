//! Commits exactly once to any number of tables of a catalogue in SQLite.
//!
//! The catalogue is a SQL database. So one transaction points all tables to their new metadata, stores the positions and checks their epochs. A
//! commit is never repeated: after an error, the next claim reads from the positions whether it succeeded.

use arrow_schema::Schema;
use iceberg::table::Table;
use iceberg::{Catalog, NamespaceIdent, TableCreation, TableIdent};

use super::catalog::SqliteCatalog;
use super::{Append, LakeOptions, Target, metadata, write};
use crate::database::claims::Claims;
use crate::database::{Driver, end};
use crate::{Input, InputPositions, SinkError};

pub(super) struct Local {
    catalog: SqliteCatalog,
    claims: Claims,
}

impl Local {
    pub(super) async fn open(options: &LakeOptions, connector: &str) -> Result<Self, SinkError> {
        let mut catalog = SqliteCatalog::open(options)?.enclosed();
        let claims = Claims::open(catalog.driver(), connector).await?;
        Ok(Self { catalog, claims })
    }

    pub(super) async fn claim(&mut self, inputs: Vec<Input>) -> Result<InputPositions, SinkError> {
        self.claims.claim(self.catalog.driver(), inputs).await
    }

    pub(super) async fn load(&self, name: &str) -> Result<Option<Target>, SinkError> {
        let name = TableIdent::from_strs(name.split('.'))?;
        Ok(match self.catalog.table_exists(&name).await? {
            true => {
                let table = self.catalog.load_table(&name).await?;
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
        end(self.catalog.driver(), widened).await
    }

    pub(super) async fn commit(
        &mut self,
        appends: Vec<Append>,
        positions: &InputPositions,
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
        positions: &InputPositions,
    ) -> Result<(), SinkError> {
        self.claims
            .seal(positions)?
            .write(self.catalog.driver())
            .await?;
        for Append { table, files } in appends {
            let new = match write::append(&table, files)?.commit(&self.catalog).await {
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
