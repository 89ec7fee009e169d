//! A catalogue in a SQLite file, with the tables that PyIceberg's and Java's SQL catalogues use.
//!
//! Invariant: a table changes only inside a transaction of the caller, which also checks the caller's claim.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use iceberg::io::FileIO;
use iceberg::spec::{TableMetadata, TableMetadataBuilder};
use iceberg::table::Table;
use iceberg::{
    Catalog, Error, ErrorKind, MetadataLocation, Namespace, NamespaceIdent, Result, Runtime,
    TableCommit, TableCreation, TableIdent, TableUpdate,
};
use rusqlite::{OptionalExtension, params};

use super::disk::Disk;
use super::document::Document;
use super::durable::{self, sync};
use super::{LakeOptions, upkeep};
use crate::database::sqlite::Sqlite;
use crate::error::{SinkError, is_busy};

const TABLES: &str = "
CREATE TABLE IF NOT EXISTS iceberg_tables (
    catalog_name VARCHAR(255) NOT NULL, table_namespace VARCHAR(255) NOT NULL, table_name VARCHAR(255) NOT NULL,
    metadata_location VARCHAR(1000), previous_metadata_location VARCHAR(1000), iceberg_type VARCHAR(5),
    PRIMARY KEY (catalog_name, table_namespace, table_name)
);
CREATE TABLE IF NOT EXISTS iceberg_namespace_properties (
    catalog_name VARCHAR(255) NOT NULL, namespace VARCHAR(255) NOT NULL, property_key VARCHAR(255) NOT NULL,
    property_value VARCHAR(1000) NOT NULL, PRIMARY KEY (catalog_name, namespace, property_key)
);";

#[derive(Debug)]
pub(super) struct SqliteCatalog {
    name: String,
    database: Mutex<Sqlite>,
    files: FileIO,
    warehouse: String,
    /// Files to delete once the open transaction is committed.
    unused: Mutex<Vec<String>>,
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

pub(super) fn unsupported<T>(what: &str) -> Result<T> {
    Err(Error::new(
        ErrorKind::FeatureUnsupported,
        format!("{what} isn't supported by this catalogue"),
    ))
}

impl SqliteCatalog {
    pub(super) fn open(options: &LakeOptions) -> std::result::Result<Self, SinkError> {
        options.permit()?;
        let failed = |cause| SinkError::File {
            path: options.warehouse.display().to_string(),
            cause,
        };
        std::fs::create_dir_all(&options.warehouse).map_err(failed)?;
        let warehouse = options.warehouse.canonicalize().map_err(failed)?;
        let database = Sqlite::open(&options.catalog)?;
        database.connection.execute_batch(TABLES)?;
        Ok(Self {
            name: options.name.clone(),
            database: Mutex::new(database),
            unused: Mutex::default(),
            files: Disk::file_io(options.files.clone()),
            warehouse: format!("file://{}", warehouse.display()),
        })
    }

    /// Applies a commit in a transaction of its own, as a remote catalogue does.
    #[cfg(test)]
    pub(super) async fn update_alone(&self, commit: TableCommit) -> Result<Table> {
        let run = |sql| {
            self.database()
                .connection
                .execute_batch(sql)
                .map_err(failed)
        };
        run("BEGIN IMMEDIATE")?;
        let updated = self.update_table(commit).await;
        run("COMMIT")?;
        updated
    }

    /// A transaction that begins here includes all changes of tables until it ends.
    pub(super) fn driver(&mut self) -> &mut Sqlite {
        self.database
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn database(&self) -> MutexGuard<'_, Sqlite> {
        lock(&self.database)
    }

    fn location(&self, table: &TableIdent) -> Result<Option<String>> {
        let found = self.database().connection.query_row(
            "SELECT metadata_location FROM iceberg_tables WHERE catalog_name = ?1 AND table_namespace = ?2 AND table_name = ?3",
            params![self.name, name(table.namespace()), table.name()],
            |row| row.get(0),
        );
        found.optional().map_err(failed)
    }

    fn existing_location(&self, table: &TableIdent) -> Result<String> {
        self.location(table)?.ok_or_else(|| {
            Error::new(
                ErrorKind::TableNotFound,
                format!("there is no table {table}"),
            )
        })
    }

    async fn document(&self, table: &TableIdent) -> Result<Document> {
        Document::read(&self.files, &self.existing_location(table)?).await
    }

    /// Drops the old snapshots of a table that was just committed, if its properties allow that.
    pub(super) async fn expire(&self, table: &Table) -> Result<()> {
        if !upkeep::may_expire(table.metadata()) {
            return Ok(());
        }
        let old = self.document(table.identifier()).await?;
        let snapshot_ids = upkeep::expired(&old, jiff::Timestamp::now().as_millisecond());
        if snapshot_ids.is_empty() {
            return Ok(());
        }
        let updates = vec![TableUpdate::RemoveSnapshots { snapshot_ids }];
        match self.replace(table.identifier(), &old, updates).await {
            // Another writer came first, maybe with a new tag. The next commit decides again.
            Err(error) if error.kind() == ErrorKind::CatalogCommitConflicts => Ok(()),
            replaced => replaced.map(drop),
        }
    }

    /// Writes the next version of a table's metadata, and points the table to it.
    async fn replace(
        &self,
        ident: &TableIdent,
        old: &Document,
        mut updates: Vec<TableUpdate>,
    ) -> Result<Table> {
        let missing = upkeep::missing_properties(&old.metadata);
        updates.push(TableUpdate::SetProperties { updates: missing });
        let new = old.apply(updates)?;
        new.write(&self.files).await?;
        let location = new.location().to_owned();
        let table = self.table(ident, new.metadata, location.clone())?;
        let files = durable::new_metadata(&table).await?;
        sync(files.iter().map(String::as_str)).map_err(not_synced)?;
        let swapped = self.swap(ident, old.location(), &location);
        self.resolve(ident, &location, swapped)?;
        lock(&self.unused).extend(upkeep::unused_files(&old.metadata, table.metadata()));
        Ok(table)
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

    /// Replaces a table's metadata, if it hasn't changed since it was loaded.
    fn swap(&self, table: &TableIdent, old: &str, new: &str) -> Result<()> {
        let mut database = self.database();
        // A full disk can roll back the caller's transaction. A retry would then commit rows without their positions.
        if database.connection.is_autocommit() {
            let ended = Error::new(
                ErrorKind::Unexpected,
                "the catalogue's disk is full or has failed",
            );
            return Err(ended.with_retryable(true));
        }
        let transaction = database.connection.savepoint().map_err(failed)?;
        let changed = transaction.execute(
            "UPDATE iceberg_tables SET metadata_location = ?1, previous_metadata_location = ?2
             WHERE catalog_name = ?3 AND table_namespace = ?4 AND table_name = ?5 AND metadata_location = ?2",
            params![new, old, self.name, name(table.namespace()), table.name()],
        );
        let changed = changed.map_err(failed)?;
        if changed == 0 {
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
    pub(super) async fn delete_unused(&self) {
        let unused = std::mem::take(&mut *lock(&self.unused));
        for file in unused {
            let _ = self.files.delete(file).await;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
            let row = params![self.name, name(namespace), key, value];
            self.database()
                .connection
                .execute(insert, row)
                .map_err(failed)?;
        }
        Ok(Namespace::with_properties(namespace.clone(), properties))
    }

    async fn get_namespace(&self, namespace: &NamespaceIdent) -> Result<Namespace> {
        Ok(Namespace::new(namespace.clone()))
    }

    async fn namespace_exists(&self, namespace: &NamespaceIdent) -> Result<bool> {
        let count: i64 = self.database().connection.query_row(
            "SELECT count(*) FROM iceberg_namespace_properties WHERE catalog_name = ?1 AND namespace = ?2",
            params![self.name, name(namespace)],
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
        self.create_namespace(namespace, HashMap::new()).await?;
        let ident = TableIdent::new(namespace.clone(), creation.name.clone());
        let location = format!(
            "{}/{}/{}",
            self.warehouse,
            namespace.join("/"),
            creation.name
        );
        let creation = TableCreation {
            location: Some(location),
            properties: upkeep::properties()
                .into_iter()
                .chain(creation.properties)
                .collect(),
            ..creation
        };
        let metadata = TableMetadataBuilder::from_table_creation(creation)?
            .build()?
            .metadata;
        let location = MetadataLocation::try_new_with_metadata(&metadata)?;
        metadata.write_to(&self.files, &location).await?;
        let location = location.to_string();
        sync([location.as_str()]).map_err(not_synced)?;
        // Java's catalogue has no column for the type unless it stores views.
        let has_type =
            self.database()
                .connection
                .column_exists(None, "iceberg_tables", "iceberg_type");
        let insert = match has_type.map_err(failed)? {
            true => "INSERT OR IGNORE INTO iceberg_tables VALUES (?1, ?2, ?3, ?4, NULL, 'TABLE')",
            false => "INSERT OR IGNORE INTO iceberg_tables VALUES (?1, ?2, ?3, ?4, NULL)",
        };
        // If another worker created the table first, use that one.
        self.database()
            .connection
            .execute(
                insert,
                params![self.name, name(namespace), ident.name(), location],
            )
            .map_err(failed)?;
        self.load_table(&ident).await
    }

    async fn load_table(&self, ident: &TableIdent) -> Result<Table> {
        let document = self.document(ident).await?;
        let location = document.location().to_owned();
        self.table(ident, document.metadata, location)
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

    async fn update_table(&self, mut commit: TableCommit) -> Result<Table> {
        let old = self.document(commit.identifier()).await?;
        for requirement in commit.take_requirements() {
            requirement.check(Some(&old.metadata))?;
        }
        let updates = commit.take_updates();
        self.replace(commit.identifier(), &old, updates).await
    }
}

#[cfg(test)]
mod tests {
    //! A commit that reports an error.

    use super::*;

    #[test]
    fn a_commit_that_failed_after_it_was_done_counts_as_done() {
        let dir = tempfile::tempdir().expect("a directory");
        let catalog = SqliteCatalog::open(&LakeOptions::at(dir.path())).expect("opens");
        let table = TableIdent::from_strs(["shop", "orders"]).expect("a name");
        let insert = "INSERT INTO iceberg_tables VALUES (?1, 'shop', 'orders', 'new.json', 'old.json', 'TABLE')";
        let inserted = catalog
            .database()
            .connection
            .execute(insert, [&catalog.name]);
        inserted.expect("inserts");
        let failed = || Err(Error::new(ErrorKind::Unexpected, "lost").with_retryable(true));
        assert!(catalog.resolve(&table, "new.json", failed()).is_ok());
        let other = catalog.resolve(&table, "other.json", failed());
        assert!(other.is_err_and(|error| error.retryable()));
        let drop_table = "DROP TABLE iceberg_tables";
        catalog
            .database()
            .connection
            .execute(drop_table, [])
            .expect("drops");
        let unknown = catalog.resolve(&table, "new.json", failed());
        assert!(unknown.is_err_and(|error| !error.retryable()));
    }
}
