//! Syncs the files of a commit to disk, before the catalogue points to them. The iceberg crate only writes them.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use iceberg::Result;
use iceberg::table::Table;

/// Syncs files, their folders, and the folders around those.
pub(super) fn sync<'a>(locations: impl IntoIterator<Item = &'a str>) -> std::io::Result<()> {
    let mut folders = BTreeSet::new();
    for location in locations {
        let path = Path::new(location.strip_prefix("file:").unwrap_or(location));
        File::open(path)?.sync_all()?;
        // Each field of a partition adds a folder, such as `day=2026-01-31`.
        let partitions = location
            .rsplit('/')
            .skip(1)
            .take_while(|name| name.contains('='));
        folders.extend(path.ancestors().skip(1).take(2 + partitions.count()));
    }
    folders
        .into_iter()
        .try_for_each(|folder| File::open(folder)?.sync_all())
}

/// The metadata file of a table, and the manifests that its last snapshot added.
pub(super) async fn new_metadata(table: &Table) -> Result<Vec<String>> {
    let mut files = vec![table.metadata_location_result()?.to_owned()];
    if let Some(snapshot) = table.metadata().current_snapshot() {
        files.push(snapshot.manifest_list().to_owned());
        let list = table.manifest_list_reader(snapshot).load().await?;
        let id = snapshot.snapshot_id();
        let new = list
            .entries()
            .iter()
            .filter(|entry| entry.added_snapshot_id == id);
        files.extend(new.map(|entry| entry.manifest_path.clone()));
    }
    Ok(files)
}
