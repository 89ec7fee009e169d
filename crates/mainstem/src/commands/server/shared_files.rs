//! Which files of the node's machine connectors and sinks may use.
//!
//! Invariant: with logins, they can't reach the node's data, keys or properties. Those would bypass every ACL.

use std::path::{Path, PathBuf};

use mainstem_broker::NodeConfig;
use mainstem_security::tls::CRL_FILE;
use mainstem_sql::Files;

use crate::address::is_local;
use crate::cli::ServerOptions;
use crate::failure::Failure;

/// A node shares all files only if it serves nobody but its own machine, and treats all users there alike.
pub(super) fn choose(options: &ServerOptions, config: &NodeConfig) -> Result<Files, Failure> {
    let directories = options.files.iter().map(std::path::absolute);
    let directories: Vec<PathBuf> = directories.collect::<Result<_, _>>()?;
    let listeners = config.listeners().unwrap_or_default();
    if !config.has_logins() {
        let is_private = listeners
            .iter()
            .all(|listener| is_local(&listener.host, listener.port));
        return Ok(match directories.is_empty() && is_private {
            true => Files::Anywhere,
            false => Files::Below(directories),
        });
    }
    let stores = listeners.iter().flat_map(|listener| {
        let options = ["ssl.keystore.location", "ssl.truststore.location", CRL_FILE];
        options.map(|option| config.properties.of_listener(&listener.name, option))
    });
    let own = [Some(config.data_dir.as_path()), options.config.as_deref()];
    let secrets = config.properties.secret_files();
    for private in stores
        .flatten()
        .map(Path::new)
        .chain(secrets.iter().map(PathBuf::as_path))
        .chain(own.into_iter().flatten())
    {
        let overlaps = |shared: &&PathBuf| contains(shared, private) || contains(private, shared);
        if let Some(shared) = directories.iter().find(overlaps) {
            return Err(Failure::usage(
                format!(
                    "--files {} would let connectors and sinks reach {}",
                    shared.display(),
                    private.display()
                ),
                "share a directory apart from the node's data, keys and properties",
            ));
        }
    }
    Ok(Files::Below(directories))
}

/// Follows links, as a connector would.
fn contains(directory: &Path, path: &Path) -> bool {
    let directory = std::path::absolute(directory).into_iter().collect();
    Files::Below(directory).permit_path(path).is_ok()
}
