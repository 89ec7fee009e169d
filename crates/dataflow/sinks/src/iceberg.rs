//! Iceberg tables. Rows are only appended. [`Lake`] is the writer, and commits through a catalogue on local disk or on another machine.

mod catalog;
mod defaults;
mod disk;
mod document;
mod durable;
mod history;
mod lake;
mod local;
mod mark;
mod metadata;
mod partition;
mod read;
mod remote;
mod split;
mod upkeep;
mod write;

use std::path::{Path, PathBuf};

use ::iceberg::{NamespaceIdent, TableIdent};
use mainstem_security::Files;

use crate::SinkError;
pub use defaults::Defaults;
pub(crate) use history::History;
pub use lake::{Append, Lake, NewTable, Target};
pub use metadata::read_metadata;
pub use partition::PartitionField;
pub use read::{LakeTable, read_lake};
pub use remote::RemoteCatalog;

/// The column that marks deleted rows.
pub const DELETED: &str = "_deleted";
/// The file of the catalogue, in the warehouse.
pub const CATALOG_FILE: &str = "catalog.db";
/// The name that readers must use for the catalogue.
pub const CATALOG_NAME: &str = "iceberg";

/// Where the table is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IcebergOptions {
    /// The folder of the catalogue and all tables.
    pub warehouse: PathBuf,
    pub namespace: String,
    /// Created if it doesn't exist.
    pub table: String,
}

impl IcebergOptions {
    fn name(&self) -> TableIdent {
        let namespace = NamespaceIdent::new(self.namespace.clone());
        TableIdent::new(namespace, self.table.clone())
    }
}

/// Where a catalogue and its tables are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LakeOptions {
    /// The name that readers must use for the catalogue.
    pub name: String,
    /// The SQLite file.
    pub catalog: PathBuf,
    /// The folder of new tables.
    pub warehouse: PathBuf,
    /// Limits every path that is read or written.
    pub files: Files,
}

impl LakeOptions {
    /// A warehouse that contains its catalogue.
    pub fn at(warehouse: &Path) -> Self {
        Self {
            name: CATALOG_NAME.to_owned(),
            catalog: warehouse.join(CATALOG_FILE),
            warehouse: warehouse.to_owned(),
            files: Files::Anywhere,
        }
    }

    /// Like [`Self::at`], but only with these files.
    pub fn within(warehouse: &Path, files: &Files) -> Self {
        Self {
            files: files.clone(),
            ..Self::at(warehouse)
        }
    }

    /// Checks the two paths that are opened directly.
    fn permit(&self) -> Result<(), SinkError> {
        for path in [&self.warehouse, &self.catalog] {
            self.files.permit_path(path).map_err(SinkError::Forbidden)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
