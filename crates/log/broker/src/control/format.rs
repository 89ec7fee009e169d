//! Formats a data directory before the node's first start, like Apache Kafka's `kafka-storage format`.
//!
//! Invariant: `meta.properties` is written last, so an incomplete directory doesn't count as formatted.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use mainstem_access::own_names::METADATA_DIR;
use mainstem_metadata::control::{FirstLevelError, check_first_levels, first_levels};
use mainstem_metadata::credential_record;
use mainstem_security::sasl::ScramUser;
use mainstem_storage::disk::Disk;
use mainstem_storage::log_dir::{self, MetaProperties, read_meta, write_meta};

use crate::control::controller::{ImportedSecurity, write_first_snapshot};
use crate::data_dir::log_dirs::{DataDirError, keep_names, missing_above};
use crate::runtime::clock::random_uuid;

/// What a directory is formatted for.
#[derive(Clone, Debug, Default)]
pub struct NewNode {
    pub node_id: i32,
    /// A random one by default.
    pub cluster_id: Option<String>,
    /// Feature levels of the new cluster, if they differ from the default ones.
    pub levels: BTreeMap<String, i16>,
    /// What the new cluster takes from another one.
    pub imported: Option<ImportedSecurity>,
    /// The first users of the new cluster. They replace imported credentials.
    pub users: Vec<ScramUser>,
}

/// Why a directory was not formatted.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error("{} is already formatted: cluster {}, node {}", dir.display(), meta.cluster_id, meta.node_id)]
    Formatted {
        dir: PathBuf,
        /// The cluster and node that it belongs to.
        meta: MetaProperties,
    },
    /// The directory is formatted for another cluster or node.
    #[error("{} belongs to cluster {}, node {}", dir.display(), meta.cluster_id, meta.node_id)]
    Other {
        dir: PathBuf,
        /// The cluster and node that it belongs to.
        meta: MetaProperties,
    },
    #[error(transparent)]
    Level(#[from] FirstLevelError),
    /// The directory or one of its files can't be used.
    #[error(transparent)]
    Dir(#[from] DataDirError),
}

/// A random id in Apache Kafka's text form: 22 characters of URL-safe base64.
pub fn random_id() -> String {
    random_uuid().to_string()
}

/// Formats a directory for a node of a cluster. The returned flag says whether this call formatted it. With `ignore_formatted`, a directory that is
/// already formatted for the same cluster and node stays as it is.
pub fn format(
    disk: &dyn Disk,
    dir: &Path,
    node: &NewNode,
    ignore_formatted: bool,
) -> Result<(MetaProperties, bool), FormatError> {
    check_first_levels(&node.levels)?;
    let missing = missing_above(disk, dir);
    let _lock = log_dir::lock(dir).map_err(DataDirError::from)?;
    keep_names(disk, dir, &missing)?;
    if let Some(meta) = read_meta(disk, dir).map_err(DataDirError::from)? {
        let is_same_cluster = node
            .cluster_id
            .as_ref()
            .is_none_or(|id| *id == meta.cluster_id);
        let is_ours = meta.node_id == node.node_id && is_same_cluster;
        let dir = dir.to_owned();
        return match (ignore_formatted, is_ours) {
            (true, true) => Ok((meta, false)),
            (true, false) => Err(FormatError::Other { dir, meta }),
            (false, _) => Err(FormatError::Formatted { dir, meta }),
        };
    }
    let meta = MetaProperties {
        cluster_id: node.cluster_id.clone().unwrap_or_else(random_id),
        node_id: node.node_id,
        directory_id: random_uuid(),
    };
    let metadata = dir.join(METADATA_DIR);
    let disk_error = |cause| DataDirError::Disk {
        path: metadata.clone(),
        cause,
    };
    disk.create_dir(&metadata).map_err(disk_error)?;
    let mut records = first_levels(&node.levels);
    if let Some(imported) = &node.imported {
        records.extend_from_slice(imported.records());
    }
    let users = node.users.iter();
    records.extend(users.map(|user| credential_record(&user.name, &user.credential)));
    write_first_snapshot(disk, &metadata, &records).map_err(|error| disk_error(error.into_io()))?;
    write_meta(disk, dir, &meta).map_err(DataDirError::from)?;
    Ok((meta, true))
}
