//! Iceberg tables. [`Lake`] is the writer, and commits through a catalog on local disk or on another machine.

mod backup;
mod browse;
mod catalog;
mod column_names;
mod copy;
mod defaults;
mod deletes;
mod document;
mod durable;
mod edit;
mod glue;
mod home;
mod inventory;
mod lake;
mod local;
mod maintenance;
mod mark;
mod metadata;
mod names;
mod partition;
mod read;
mod remote;
mod replace;
mod restore;
mod scan;
mod snapshot;
mod split;
mod targets;
mod upsert;
mod widen;
mod write;

use std::path::{Path, PathBuf};

use ::iceberg::{NamespaceIdent, TableIdent};
use mainstem_plugin::Properties;
use mainstem_security::Files;

use crate::{Objects, SinkError};
pub use browse::{LakeContents, LakeWriter, TableName};
pub use column_names::{ColumnNames, Misnamed};
pub(crate) use copy::LakeCopy;
pub use copy::{LakeForm, LakeMode};
pub use defaults::Defaults;
pub use edit::{Loaded, Update};
pub use glue::Glue;
pub use lake::{Append, AppendTarget, Lake, NewTable};
pub use metadata::read_metadata;
pub use partition::PartitionField;
pub use read::{LakeTable, read_lake};
pub use remote::RemoteCatalog;
pub use upsert::{LakeRepair, PrintedRows, RowKey, Stale, Unchanged, UpsertTable, Upserts};
pub use widen::{INFERRED, is_promotion};

/// The column that marks deleted rows.
pub const DELETED: &str = "_deleted";
/// The file of the catalog, in the warehouse.
pub const CATALOG_FILE: &str = "catalog.db";
/// The name that readers must use for the catalog.
pub const CATALOG_NAME: &str = "iceberg";

/// The columns that identify a row in the history of a SQL sink, if a table has them. An event that changes a key gives two rows.
pub fn history_key(schema: &arrow_schema::Schema) -> Option<Vec<String>> {
    let key = ["_partition", "_offset", DELETED];
    let has_all = key.iter().all(|it| schema.index_of(it).is_ok());
    has_all.then(|| key.map(str::to_owned).into())
}

/// Where the table is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IcebergOptions {
    /// The folder of the catalog and all tables.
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

/// Where a catalog and its tables are.
#[derive(Clone, PartialEq, Eq)]
pub struct LakeOptions {
    /// The name that readers must use for the catalog.
    pub name: String,
    /// The SQLite file.
    pub catalog: PathBuf,
    /// The folder of new tables.
    pub warehouse: PathBuf,
    /// A location in object storage that takes the new tables instead of the folder.
    pub bucket: Option<String>,
    /// The addresses and credentials of object stores.
    pub properties: Properties,
    /// Limits every path that is read or written.
    pub files: Files,
}

impl LakeOptions {
    /// A warehouse that contains its catalog.
    pub fn at(warehouse: &Path) -> Self {
        Self {
            name: CATALOG_NAME.to_owned(),
            catalog: warehouse.join(CATALOG_FILE),
            warehouse: warehouse.to_owned(),
            bucket: None,
            properties: Properties::new(),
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

    fn objects(&self) -> Objects {
        Objects::new(self.files.clone(), self.properties.clone())
    }

    /// Creates the folder. Returns the location of new tables.
    fn prepare(&self) -> Result<String, SinkError> {
        self.permit()?;
        let failed = |cause| SinkError::File {
            path: self.warehouse.display().to_string(),
            cause,
        };
        std::fs::create_dir_all(&self.warehouse).map_err(failed)?;
        let folder = self.warehouse.canonicalize().map_err(failed)?;
        Ok(match &self.bucket {
            Some(url) => url.trim_end_matches('/').to_owned(),
            None => format!("file://{}", folder.display()),
        })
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
