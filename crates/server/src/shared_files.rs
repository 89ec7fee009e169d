//! Which files of this machine connectors and sinks may use.
//!
//! Invariant: with logins, they can't reach the node's data, backup, keys or properties. Those would bypass every ACL.

use std::io;
use std::path::{Path, PathBuf};

use mainstem_broker::{BUCKET, NodeConfig};
use mainstem_security::Files;
use mainstem_security::tls::{CRL_FILE, ClusterKey};

use crate::error::PrepareError;

/// What decides which files a node shares, besides its [`NodeConfig`].
pub struct FileOptions {
    pub directories: Vec<PathBuf>,
    /// The files that options name, and that may hold secrets: the node's properties, and Flink's login.
    pub settings: Vec<PathBuf>,
    /// The directory for the states of views, if it was chosen.
    pub states: Option<PathBuf>,
    /// True if no other machine can reach a listener of the node.
    pub is_private: bool,
}

/// A node shares all files only if it serves nobody but its own machine, and treats all users there alike.
pub(crate) fn of_node(options: &FileOptions, config: &NodeConfig) -> Result<Files, PrepareError> {
    let directories = absolute(&options.directories)?;
    if !config.has_logins() {
        return Ok(match directories.is_empty() && options.is_private {
            true => Files::Anywhere,
            false => Files::Below(directories),
        });
    }
    let mut secrets = config.properties.secret_files();
    secrets.extend(config.properties.identity_files());
    secrets.extend(options.settings.iter().cloned());
    let listeners = config.listeners().unwrap_or_default();
    let stores = listeners.iter().flat_map(|listener| {
        let options = ["ssl.keystore.location", "ssl.truststore.location", CRL_FILE];
        options.map(|option| config.properties.of_listener(&listener.name, option))
    });
    let own = [
        Some(config.data_dir.as_path()),
        options.states.as_deref(),
        config
            .properties
            .given(BUCKET)
            .and_then(|it| it.strip_prefix("file://"))
            .map(Path::new),
        config.cluster_key().map(ClusterKey::path),
    ];
    for private in stores
        .flatten()
        .map(Path::new)
        .chain(secrets.iter().map(PathBuf::as_path))
        .chain(own.into_iter().flatten())
    {
        let overlaps = |shared: &&PathBuf| contains(shared, private) || contains(private, shared);
        if let Some(shared) = directories.iter().find(overlaps) {
            return Err(PrepareError::PrivateFile {
                shared: shared.clone(),
                private: private.to_owned(),
            });
        }
    }
    Ok(Files::Below(directories))
}

pub(crate) fn of_worker(directories: &[PathBuf]) -> io::Result<Files> {
    Ok(Files::Below(match directories {
        [] => vec![std::env::current_dir()?],
        _ => absolute(directories)?,
    }))
}

fn absolute(directories: &[PathBuf]) -> io::Result<Vec<PathBuf>> {
    directories.iter().map(std::path::absolute).collect()
}

/// Follows links, as a connector would.
fn contains(directory: &Path, path: &Path) -> bool {
    let directory = std::path::absolute(directory).into_iter().collect();
    Files::Below(directory).permit_path(path).is_ok()
}
