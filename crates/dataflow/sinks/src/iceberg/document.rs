//! A table's metadata file, as JSON.
//!
//! Invariant: a commit changes only the parts that its updates name. The iceberg crate drops every field that it doesn't model, such as the refs
//! of a version 1 table. So a commit edits the stored JSON, and takes only those parts from the crate.

use std::collections::{BTreeSet, HashMap};
use std::io::{Read, Write};
use std::sync::Arc;

use bytes::Bytes;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use iceberg::compression::CompressionCodec;
use iceberg::io::FileIO;
use iceberg::spec::{
    MAIN_BRANCH, Operation, Snapshot, Summary, TableMetadata, TableMetadataBuilder,
};
use iceberg::table::Table;
use iceberg::{
    Error, ErrorKind, MetadataLocation, Result, Runtime, TableCreation, TableIdent, TableUpdate,
};
use serde_json::{Value, json};

use super::snapshot::latest_ms;
use super::{Loaded, names, read_metadata};

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The fields that a commit replaces.
const REPLACED: [&str; 7] = [
    "last-updated-ms",
    "last-sequence-number",
    "last-column-id",
    "next-row-id",
    "current-schema-id",
    "current-snapshot-id",
    "properties",
];
/// The lists that gain or lose entries, and the fields that identify an entry. An entry itself never changes.
const LISTS: [(&str, &[&str]); 4] = [
    ("schemas", &["schema-id"]),
    ("snapshots", &["snapshot-id"]),
    ("snapshot-log", &["snapshot-id", "timestamp-ms"]),
    ("metadata-log", &["metadata-file"]),
];

#[derive(Debug)]
pub(super) struct Document {
    location: String,
    /// The content of the file.
    stored: Bytes,
    pub(super) json: Value,
    /// The part of the JSON that the crate models.
    pub(super) metadata: Arc<TableMetadata>,
}

impl Document {
    pub(super) async fn read(files: &FileIO, location: &str) -> Result<Self> {
        Self::read_unless(files, location, None).await
    }

    /// Returns `known` if it is that file. Parsing costs far more than reading.
    pub(super) async fn read_unless(
        files: &FileIO,
        location: &str,
        known: Option<Self>,
    ) -> Result<Self> {
        let stored = files.new_input(location)?.read().await?;
        if let Some(known) = known.filter(|it| it.location == location && it.stored == stored) {
            return Ok(known);
        }
        let mut bytes = stored.to_vec();
        if bytes.starts_with(&GZIP_MAGIC) {
            let packed = std::mem::take(&mut bytes);
            GzDecoder::new(&packed[..]).read_to_end(&mut bytes)?;
        }
        let json: Value = serde_json::from_slice(&bytes)?;
        if !json["refs"].is_null() && !refs_are_objects(&json["refs"]) {
            let message = format!("{location} has invalid refs");
            return Err(Error::new(ErrorKind::DataInvalid, message));
        }
        Ok(Self {
            location: location.to_owned(),
            metadata: Arc::new(read_metadata(&json)?),
            stored,
            json,
        })
    }

    pub(super) fn location(&self) -> &str {
        &self.location
    }

    /// Writes the first version of a table in this folder. Returns it with the location of its file.
    pub(super) async fn create(
        files: &FileIO,
        folder: String,
        creation: TableCreation,
    ) -> Result<(TableMetadata, String)> {
        let creation = TableCreation {
            location: Some(folder),
            ..creation
        };
        let metadata = TableMetadataBuilder::from_table_creation(creation)?
            .build()?
            .metadata;
        let location = MetadataLocation::try_new_with_metadata(&metadata)?;
        metadata.write_to(files, &location).await?;
        Ok((metadata, location.to_string()))
    }

    pub(super) fn loaded(&self, name: &TableIdent, files: &FileIO) -> Result<Loaded> {
        let table = Table::builder()
            .identifier(name.clone())
            .metadata(self.metadata.clone())
            .metadata_location(self.location())
            .file_io(files.clone())
            .runtime(Runtime::current())
            .disable_cache()
            .build()?;
        let refs = self.json["refs"].clone();
        Ok(Loaded { table, refs })
    }

    /// The next version. It isn't written yet.
    pub(super) fn apply(self, updates: Vec<TableUpdate>) -> Result<Self> {
        let previous = Some(self.location.clone());
        let mut builder = next_version(Arc::unwrap_or_clone(self.metadata), previous)?;
        for update in updates {
            check_supported(&update)?;
            builder = update.apply(builder)?;
        }
        let metadata = builder.build()?.metadata;
        let location = self.location.parse::<MetadataLocation>()?;
        let location = location.with_next_version();
        let json = merge(self.json, serde_json::to_value(&metadata)?);
        let mut bytes = serde_json::to_vec(&json)?;
        if let CompressionCodec::Gzip(_) = metadata.metadata_compression_codec()? {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(&bytes)?;
            bytes = encoder.finish()?;
        }
        Ok(Self {
            location: location.try_with_new_metadata(&metadata)?.to_string(),
            stored: bytes.into(),
            json,
            metadata: Arc::new(metadata),
        })
    }

    pub(super) async fn write(&self, files: &FileIO) -> Result<()> {
        files
            .new_output(&self.location)?
            .write(self.stored.clone())
            .await
    }
}

/// Begins a version whose time isn't before the last one's.
pub(super) fn next_version(
    table: TableMetadata,
    previous: Option<String>,
) -> Result<TableMetadataBuilder> {
    let at_ms = latest_ms(&table);
    if at_ms <= names::now_ms() {
        return Ok(table.into_builder(previous));
    }
    // The crate takes the time from the clock, or from the last snapshot that was added. So we add one, and remove it.
    let id = i64::MIN;
    let stamp = Snapshot::builder()
        .with_snapshot_id(id)
        .with_sequence_number(table.last_sequence_number())
        .with_timestamp_ms(at_ms)
        .with_manifest_list("")
        .with_summary(Summary {
            operation: Operation::Append,
            additional_properties: HashMap::new(),
        })
        .with_row_range(table.next_row_id(), 0)
        .build();
    let stamped = table.into_builder(previous).add_snapshot(stamp)?;
    Ok(stamped.remove_snapshots(&[id]))
}

fn refs_are_objects(refs: &Value) -> bool {
    refs.as_object()
        .is_some_and(|refs| refs.values().all(Value::is_object))
}

/// [`merge`] would silently drop any other update.
fn check_supported(update: &TableUpdate) -> Result<()> {
    match update {
        TableUpdate::SetSnapshotRef {
            ref_name,
            reference,
        } if ref_name == MAIN_BRANCH || !reference.is_branch() => Ok(()),
        TableUpdate::AddSchema { .. }
        | TableUpdate::SetCurrentSchema { .. }
        | TableUpdate::AddSnapshot { .. }
        | TableUpdate::RemoveSnapshots { .. }
        | TableUpdate::RemoveProperties { .. }
        | TableUpdate::SetProperties { .. } => Ok(()),
        other => Err(Error::new(
            ErrorKind::FeatureUnsupported,
            format!("this catalog doesn't support {other:?}"),
        )),
    }
}

/// Both are objects, because the crate has read the first and written the second.
fn merge(mut stored: Value, mut new: Value) -> Value {
    // Version 1 repeats the current schema.
    if !new["schema"].is_null() && stored["current-schema-id"] != new["current-schema-id"] {
        stored["schema"] = new["schema"].take();
    }
    for name in REPLACED {
        if let Some(value) = new.get(name) {
            stored[name] = value.clone();
        }
    }
    for (name, id) in LISTS {
        if let Value::Array(entries) = new[name].take() {
            stored[name] = merge_list(stored[name].take(), entries, id).into();
        }
    }
    if let Some(current) = new.get("current-snapshot-id") {
        let main = &mut stored["refs"][MAIN_BRANCH];
        if main.is_null() {
            *main = json!({"type": "branch"});
        }
        main["snapshot-id"] = current.clone();
    }
    for (name, added) in new["refs"].as_object().into_iter().flatten() {
        if stored["refs"][name].is_null() {
            stored["refs"][name] = added.clone();
        }
    }
    stored
}

/// The entries of `new`. Those that are stored keep their form and their order.
fn merge_list(stored: Value, mut new: Vec<Value>, id: &[&str]) -> Vec<Value> {
    let id = |entry: &Value| Vec::from_iter(id.iter().map(|field| entry[field].to_string()));
    let Value::Array(mut stored) = stored else {
        return new;
    };
    let wanted = new.iter().map(id).collect::<BTreeSet<_>>();
    stored.retain(|entry| wanted.contains(&id(entry)));
    let kept = stored.iter().map(id).collect::<BTreeSet<_>>();
    new.retain(|entry| !kept.contains(&id(entry)));
    stored.append(&mut new);
    stored
}
