//! A catalogue in a SQLite file, with the tables that PyIceberg's and Java's SQL catalogues use.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use iceberg::io::FileIO;
use iceberg::spec::{TableMetadata, TableMetadataBuilder};
use iceberg::table::Table;
use iceberg::{
    Catalog, Error, ErrorKind, MetadataLocation, Namespace, NamespaceIdent, Result, Runtime,
    TableCommit, TableCreation, TableIdent,
};
use rusqlite::{Connection, OptionalExtension, TransactionBehavior, params};

use super::durable::{self, sync};
use super::{CATALOG_FILE, CATALOG_NAME};
use crate::{SinkError, is_busy};

const TABLES: &str = "
CREATE TABLE IF NOT EXISTS iceberg_tables (
    catalog_name VARCHAR(255) NOT NULL, table_namespace VARCHAR(255) NOT NULL, table_name VARCHAR(255) NOT NULL,
    metadata_location VARCHAR(1000), previous_metadata_location VARCHAR(1000), iceberg_type VARCHAR(5),
    PRIMARY KEY (catalog_name, table_namespace, table_name)
);
CREATE TABLE IF NOT EXISTS iceberg_namespace_properties (
    catalog_name VARCHAR(255) NOT NULL, namespace VARCHAR(255) NOT NULL, property_key VARCHAR(255) NOT NULL,
    property_value VARCHAR(1000) NOT NULL, PRIMARY KEY (catalog_name, namespace, property_key)
);
CREATE TABLE IF NOT EXISTS mainstem_jobs (job TEXT PRIMARY KEY, epoch INTEGER NOT NULL);";

/// The right to commit for a job. It ends when another worker claims the job.
#[derive(Clone, Debug)]
struct Claim {
    job: String,
    epoch: i64,
}

#[derive(Debug)]
pub(super) struct SqliteCatalog {
    connection: Mutex<Connection>,
    files: FileIO,
    warehouse: String,
    claim: Mutex<Option<Claim>>,
}

fn failed(error: rusqlite::Error) -> Error {
    let may_pass = is_busy(&error);
    Error::new(ErrorKind::Unexpected, "the catalogue's database failed")
        .with_source(error)
        .with_retryable(may_pass)
}

fn not_synced(error: std::io::Error) -> Error {
    Error::new(ErrorKind::Unexpected, "the disk failed").with_source(error)
}

fn unsupported<T>(what: &str) -> Result<T> {
    Err(Error::new(
        ErrorKind::FeatureUnsupported,
        format!("{what} isn't supported by this catalogue"),
    ))
}

impl SqliteCatalog {
    pub(super) fn open(warehouse: &Path) -> std::result::Result<Self, SinkError> {
        let connection = Connection::open(warehouse.join(CATALOG_FILE))?;
        connection.busy_timeout(std::time::Duration::from_secs(10))?;
        connection.execute_batch(TABLES)?;
        Ok(Self {
            connection: Mutex::new(connection),
            files: FileIO::new_with_fs(),
            warehouse: format!("file://{}", warehouse.display()),
            claim: Mutex::default(),
        })
    }

    /// Takes a job over from any other worker.
    pub(super) fn claim(&self, job: &str) -> std::result::Result<(), SinkError> {
        let raise = "INSERT INTO mainstem_jobs VALUES (?1, 1)
            ON CONFLICT (job) DO UPDATE SET epoch = epoch + 1 RETURNING epoch";
        let epoch = self
            .connection()
            .query_row(raise, [job], |row| row.get(0))?;
        let job = job.to_owned();
        *self.claim.lock().unwrap_or_else(PoisonError::into_inner) = Some(Claim { job, epoch });
        Ok(())
    }

    fn connection(&self) -> MutexGuard<'_, Connection> {
        self.connection
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn location(&self, table: &TableIdent) -> Result<Option<String>> {
        let found = self.connection().query_row(
            "SELECT metadata_location FROM iceberg_tables WHERE catalog_name = ?1 AND table_namespace = ?2 AND table_name = ?3",
            params![CATALOG_NAME, name(table.namespace()), table.name()],
            |row| row.get(0),
        );
        found.optional().map_err(failed)
    }

    fn table(
        &self,
        ident: &TableIdent,
        metadata: TableMetadata,
        location: String,
    ) -> Result<Table> {
        let builder = Table::builder()
            .identifier(ident.clone())
            .metadata(metadata)
            .metadata_location(location);
        builder
            .file_io(self.files.clone())
            .runtime(Runtime::current())
            .build()
    }

    /// Replaces a table's metadata, if it hasn't changed since it was loaded and this worker still has its job.
    fn swap(&self, table: &TableIdent, old: &str, new: &str) -> Result<()> {
        let claim = self.claim.lock().unwrap_or_else(PoisonError::into_inner);
        let mut connection = self.connection();
        let transaction = connection
            .transaction_with_behavior(TransactionBehavior::Immediate)
            .map_err(failed)?;
        if let Some(Claim { job, epoch }) = &*claim {
            let is_ours = "SELECT epoch = ?2 FROM mainstem_jobs WHERE job = ?1";
            let is_ours = transaction.query_row(is_ours, params![job, epoch], |row| row.get(0));
            if !is_ours.map_err(failed)? {
                let message = "another worker has taken over the job";
                return Err(Error::new(ErrorKind::PreconditionFailed, message));
            }
        }
        let changed = transaction.execute(
            "UPDATE iceberg_tables SET metadata_location = ?1, previous_metadata_location = ?2
             WHERE catalog_name = ?3 AND table_namespace = ?4 AND table_name = ?5 AND metadata_location = ?2",
            params![new, old, CATALOG_NAME, name(table.namespace()), table.name()],
        );
        if changed.map_err(failed)? == 0 {
            let conflict = Error::new(ErrorKind::CatalogCommitConflicts, "the table has changed");
            return Err(conflict.with_retryable(true));
        }
        transaction.commit().map_err(failed)
    }

    /// Finds out what a failed commit has done. If it were repeated although it succeeded, its rows would be there twice.
    ///
    /// The name of the metadata file is unique, so the table points to it only after our own commit.
    fn resolve(&self, table: &TableIdent, new: &str, swapped: Result<()>) -> Result<()> {
        let Err(error) = swapped else {
            return Ok(());
        };
        match self.location(table) {
            Ok(found) if found.as_deref() == Some(new) => Ok(()),
            Ok(_) => Err(error),
            // The outcome is unknown, so the commit must not be repeated. The next claim reads the positions.
            Err(_) => Err(error.with_retryable(false)),
        }
    }

    /// Deletes files that only older versions of the metadata need. If this fails, the files only waste space.
    async fn delete_unused(&self, old: &TableMetadata, new: &TableMetadata) {
        let logged = |metadata: &TableMetadata| -> BTreeSet<String> {
            let log = metadata.metadata_log().iter();
            let lists = metadata
                .snapshots()
                .map(|snapshot| snapshot.manifest_list());
            log.map(|entry| entry.metadata_file.clone())
                .chain(lists.map(str::to_owned))
                .collect()
        };
        for file in logged(old).difference(&logged(new)) {
            let _ = self.files.delete(file).await;
        }
    }
}

fn name(namespace: &NamespaceIdent) -> String {
    namespace.join(".")
}

#[async_trait]
impl Catalog for SqliteCatalog {
    async fn list_namespaces(&self, _: Option<&NamespaceIdent>) -> Result<Vec<NamespaceIdent>> {
        unsupported("listing namespaces")
    }

    async fn create_namespace(
        &self,
        namespace: &NamespaceIdent,
        properties: HashMap<String, String>,
    ) -> Result<Namespace> {
        let insert = "INSERT OR IGNORE INTO iceberg_namespace_properties VALUES (?1, ?2, ?3, ?4)";
        let exists = ("exists".to_owned(), "true".to_owned());
        for (key, value) in properties.clone().into_iter().chain([exists]) {
            let row = params![CATALOG_NAME, name(namespace), key, value];
            self.connection().execute(insert, row).map_err(failed)?;
        }
        Ok(Namespace::with_properties(namespace.clone(), properties))
    }

    async fn get_namespace(&self, namespace: &NamespaceIdent) -> Result<Namespace> {
        Ok(Namespace::new(namespace.clone()))
    }

    async fn namespace_exists(&self, namespace: &NamespaceIdent) -> Result<bool> {
        let count: i64 = self.connection().query_row(
            "SELECT count(*) FROM iceberg_namespace_properties WHERE catalog_name = ?1 AND namespace = ?2",
            params![CATALOG_NAME, name(namespace)],
            |row| row.get(0),
        ).map_err(failed)?;
        Ok(count > 0)
    }

    async fn update_namespace(&self, _: &NamespaceIdent, _: HashMap<String, String>) -> Result<()> {
        unsupported("changing a namespace")
    }

    async fn drop_namespace(&self, _: &NamespaceIdent) -> Result<()> {
        unsupported("dropping a namespace")
    }

    async fn list_tables(&self, _: &NamespaceIdent) -> Result<Vec<TableIdent>> {
        unsupported("listing tables")
    }

    async fn create_table(
        &self,
        namespace: &NamespaceIdent,
        creation: TableCreation,
    ) -> Result<Table> {
        let ident = TableIdent::new(namespace.clone(), creation.name.clone());
        let location = format!(
            "{}/{}/{}",
            self.warehouse,
            namespace.join("/"),
            creation.name
        );
        let creation = TableCreation {
            location: Some(location),
            ..creation
        };
        let metadata = TableMetadataBuilder::from_table_creation(creation)?
            .build()?
            .metadata;
        let location = MetadataLocation::try_new_with_metadata(&metadata)?;
        metadata.write_to(&self.files, &location).await?;
        let location = location.to_string();
        sync([location.as_str()]).map_err(not_synced)?;
        // If another worker created the table first, use that one.
        self.connection()
            .execute(
                "INSERT OR IGNORE INTO iceberg_tables VALUES (?1, ?2, ?3, ?4, NULL, 'TABLE')",
                params![CATALOG_NAME, name(namespace), ident.name(), location],
            )
            .map_err(failed)?;
        self.load_table(&ident).await
    }

    async fn load_table(&self, ident: &TableIdent) -> Result<Table> {
        let missing = || {
            Error::new(
                ErrorKind::TableNotFound,
                format!("there is no table {ident}"),
            )
        };
        let location = self.location(ident)?.ok_or_else(missing)?;
        let metadata = TableMetadata::read_from(&self.files, &location).await?;
        self.table(ident, metadata, location)
    }

    async fn drop_table(&self, _: &TableIdent) -> Result<()> {
        unsupported("dropping a table")
    }

    async fn purge_table(&self, _: &TableIdent) -> Result<()> {
        unsupported("dropping a table")
    }

    async fn table_exists(&self, table: &TableIdent) -> Result<bool> {
        Ok(self.location(table)?.is_some())
    }

    async fn rename_table(&self, _: &TableIdent, _: &TableIdent) -> Result<()> {
        unsupported("renaming a table")
    }

    async fn register_table(&self, _: &TableIdent, _: String) -> Result<Table> {
        unsupported("registering a table")
    }

    async fn update_table(&self, commit: TableCommit) -> Result<Table> {
        let ident = commit.identifier().clone();
        let current = self.load_table(&ident).await?;
        let old = current.metadata_location_result()?.to_owned();
        let old_metadata = current.metadata_ref();
        let new = commit.apply(current)?;
        let location = new.metadata_location_result()?;
        let parsed: MetadataLocation = location.parse()?;
        new.metadata().write_to(new.file_io(), &parsed).await?;
        let files = durable::new_metadata(&new).await?;
        sync(files.iter().map(String::as_str)).map_err(not_synced)?;
        let swapped = self.swap(&ident, &old, location);
        self.resolve(&ident, location, swapped)?;
        self.delete_unused(&old_metadata, new.metadata()).await;
        Ok(new)
    }
}

#[cfg(test)]
mod tests {
    //! A commit that reports an error.

    use super::*;

    #[test]
    fn a_commit_that_failed_after_it_was_done_counts_as_done() {
        let dir = tempfile::tempdir().expect("a directory");
        let catalog = SqliteCatalog::open(dir.path()).expect("opens");
        let table = TableIdent::from_strs(["shop", "orders"]).expect("a name");
        let insert = "INSERT INTO iceberg_tables VALUES (?1, 'shop', 'orders', 'new.json', 'old.json', 'TABLE')";
        let inserted = catalog.connection().execute(insert, [CATALOG_NAME]);
        inserted.expect("inserts");
        let failed = || Err(Error::new(ErrorKind::Unexpected, "lost").with_retryable(true));
        assert!(catalog.resolve(&table, "new.json", failed()).is_ok());
        let other = catalog.resolve(&table, "other.json", failed());
        assert!(other.is_err_and(|error| error.retryable()));
        let drop_table = "DROP TABLE iceberg_tables";
        catalog.connection().execute(drop_table, []).expect("drops");
        let unknown = catalog.resolve(&table, "new.json", failed());
        assert!(unknown.is_err_and(|error| !error.retryable()));
    }
}
