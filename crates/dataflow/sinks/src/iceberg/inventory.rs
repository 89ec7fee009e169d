//! The files of a table, as its manifests list them. Manifests never change, so each is parsed once.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};

use iceberg::spec::{
    DataContentType, DataFile, DataFileBuilder, ManifestEntryRef, ManifestFile, PartitionSpecRef,
    SchemaRef, SnapshotRef, Struct, TableMetadata,
};
use iceberg::table::Table;
use iceberg::{Error, ErrorKind, Result};
use mainstem_stdx::lock;

use super::metadata::is_avro_name;
use super::widen::promoted;
use crate::limits::{CACHED_ENTRIES_MAX, CACHED_OLD_MANIFESTS_MAX, MANIFEST_READS_MAX};

/// One table's cache. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Inventory(Arc<Mutex<Cache>>);

/// The keys are locations.
#[derive(Default)]
struct Cache {
    /// The latest list of manifests.
    list: Option<(String, Arc<[ManifestFile]>)>,
    listings: HashMap<String, Arc<Listing>>,
    /// The whole entries of small, current manifests, because these are merged soon.
    entries: HashMap<String, Vec<ManifestEntryRef>>,
}

/// The live files of one manifest.
pub(super) struct Listing {
    pub(super) files: Vec<Arc<LiveFile>>,
    /// The schema that gives the partitions their types.
    pub(super) schema: SchemaRef,
}

/// A data file or a delete file.
#[derive(Debug)]
pub(super) struct LiveFile {
    /// Without the statistics of its columns, which would take most of the memory.
    pub(super) file: DataFile,
    pub(super) spec_id: i32,
    /// The snapshot that added it.
    pub(super) snapshot_id: i64,
}

impl Inventory {
    /// The files of the current snapshot.
    pub(super) async fn files(&self, table: &Table) -> Result<Vec<Arc<LiveFile>>> {
        let mut files = Vec::new();
        for manifests in self.current(table).await?.chunks(MANIFEST_READS_MAX) {
            let reads = Vec::from_iter(manifests.iter().map(|it| self.listing(table, it)));
            for listing in futures::future::try_join_all(reads).await? {
                files.extend_from_slice(&listing.files);
            }
        }
        Ok(files)
    }

    /// The manifests of the current snapshot.
    pub(super) async fn current(&self, table: &Table) -> Result<Arc<[ManifestFile]>> {
        let Some(snapshot) = table.metadata().current_snapshot() else {
            return Ok(Arc::default());
        };
        let cached = lock(&self.0).list.clone();
        if let Some((_, list)) = cached.filter(|(at, _)| at == snapshot.manifest_list()) {
            return Ok(list);
        }
        let list: Arc<[_]> = manifests(table, snapshot).await?.into();
        self.store_list(snapshot.manifest_list(), list.clone());
        Ok(list)
    }

    pub(super) async fn listing(
        &self,
        table: &Table,
        manifest: &ManifestFile,
    ) -> Result<Arc<Listing>> {
        let cached = lock(&self.0).listings.get(&manifest.manifest_path).cloned();
        if let Some(listing) = cached {
            return Ok(listing);
        }
        let (entries, schema) = read(table, manifest).await?;
        self.store(manifest, entries, schema)
    }

    /// The live entries of a manifest, with their statistics.
    pub(super) async fn entries(
        &self,
        table: &Table,
        manifest: &ManifestFile,
    ) -> Result<Vec<ManifestEntryRef>> {
        let cached = lock(&self.0).entries.get(&manifest.manifest_path).cloned();
        // Only the reader assigns the row ids of format version 3.
        match cached.filter(|_| manifest.first_row_id.is_none()) {
            Some(entries) => Ok(entries),
            None => Ok(read(table, manifest).await?.0),
        }
    }

    /// Stores the live entries of a manifest.
    pub(super) fn store(
        &self,
        manifest: &ManifestFile,
        entries: Vec<ManifestEntryRef>,
        schema: SchemaRef,
    ) -> Result<Arc<Listing>> {
        let files = entries.iter().map(|entry| {
            Ok(Arc::new(LiveFile {
                file: without_statistics(entry.data_file(), manifest.partition_spec_id)?,
                spec_id: manifest.partition_spec_id,
                snapshot_id: entry.snapshot_id.unwrap_or(manifest.added_snapshot_id),
            }))
        });
        let files = files.collect::<Result<_>>()?;
        let listing = Arc::new(Listing { files, schema });
        let (mut cache, path) = (lock(&self.0), &manifest.manifest_path);
        cache.listings.insert(path.clone(), listing.clone());
        if cache
            .entries
            .values()
            .map(|all| all.len().max(1))
            .sum::<usize>()
            + entries.len()
            < CACHED_ENTRIES_MAX
        {
            cache.entries.insert(path.clone(), entries);
        }
        Ok(listing)
    }

    /// Stores the newest list. Older manifests stay for a while, because their expiry needs them.
    pub(super) fn store_list(&self, location: &str, list: Arc<[ManifestFile]>) {
        let current: HashSet<_> = list.iter().map(|it| &it.manifest_path).collect();
        let mut cache = lock(&self.0);
        cache.entries.retain(|path, _| current.contains(path));
        if cache.listings.len() > current.len() + CACHED_OLD_MANIFESTS_MAX {
            cache.listings.retain(|path, _| current.contains(path));
        }
        cache.list = Some((location.to_owned(), list));
    }

    pub(super) fn evict(&self, manifest: &str) {
        lock(&self.0).listings.remove(manifest);
    }
}

impl LiveFile {
    pub(super) fn path(&self) -> &str {
        self.file.file_path()
    }

    pub(super) fn is_data(&self) -> bool {
        self.file.content_type() == DataContentType::Data
    }

    /// The partition in the current types. A column may have been widened since the file was written.
    pub(super) fn partition(&self, table: &TableMetadata) -> Result<Struct> {
        let types = spec(table, self.spec_id)?.partition_type(table.current_schema())?;
        let values = self.file.partition().iter().zip(types.fields());
        let values = values.map(|(value, field)| Some(promoted(value?, &field.field_type)));
        Ok(values.collect())
    }
}

pub(super) async fn manifests(table: &Table, snapshot: &SnapshotRef) -> Result<Vec<ManifestFile>> {
    let list = table.manifest_list_reader(snapshot).load().await?;
    Ok(Vec::from_iter(list.consume_entries()))
}

pub(super) fn spec(table: &TableMetadata, id: i32) -> Result<&PartitionSpecRef> {
    let missing = || {
        Error::new(
            ErrorKind::DataInvalid,
            format!("the table has no partition spec {id}"),
        )
    };
    table.partition_spec_by_id(id).ok_or_else(missing)
}

async fn read(
    table: &Table,
    manifest: &ManifestFile,
) -> Result<(Vec<ManifestEntryRef>, SchemaRef)> {
    let (mut entries, header) = table.manifest_reader().read(manifest).await?.into_parts();
    // Other writers escape such a name in the entries. The crate would miss the field, and return nulls.
    let mut fields = header.partition_spec.fields().iter();
    if let Some(field) = fields.find(|field| !is_avro_name(&field.name)) {
        let message = format!(
            "the manifests of other writers can't be read, because the name of the partition field {:?} isn't valid in Avro",
            field.name
        );
        return Err(Error::new(ErrorKind::FeatureUnsupported, message));
    }
    entries.retain(|entry| entry.is_alive());
    let current = table.metadata().current_schema();
    let is_current = header.schema == *current;
    Ok((
        entries,
        if is_current {
            current.clone()
        } else {
            header.schema
        },
    ))
}

fn without_statistics(file: &DataFile, spec_id: i32) -> Result<DataFile> {
    DataFileBuilder::default()
        .content(file.content_type())
        .file_path(file.file_path().to_owned())
        .file_format(file.file_format())
        .partition(file.partition().clone())
        .partition_spec_id(spec_id)
        .record_count(file.record_count())
        .file_size_in_bytes(file.file_size_in_bytes())
        .build()
        .map_err(|cause| Error::new(ErrorKind::Unexpected, cause.to_string()))
}
