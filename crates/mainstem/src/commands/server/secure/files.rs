//! The files of `--secure`. They lie in the data directory itself, because Kafka takes every folder there for a partition.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use crate::failure::Failure;

/// The authority's certificate, for clients.
pub(super) const AUTHORITY: &str = "ca.pem";
/// The authority's key and certificate.
pub(super) const AUTHORITY_KEY: &str = "ca.key";
/// The node's key and certificate.
pub(super) const KEYSTORE: &str = "node.pem";
/// Marks a directory that was restored from the backup of a secured cluster.
pub(super) const RESTORED: &str = "secured.txt";
/// The admin's client properties: for Java and Mainstem, and for librdkafka.
pub(super) const JAVA: &str = "admin.properties";
pub(super) const LIBRDKAFKA: &str = "admin.librdkafka.properties";

/// Creates the directory, or takes it away from other users of the machine. They could read the records without a login.
pub(super) fn make_private(dir: &Path) -> Result<(), Failure> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.map_err(|error| failed(dir, &error))?;
    // A mounted volume may belong to another user.
    if let Err(error) = fs::set_permissions(dir, Permissions::from_mode(0o700)) {
        tracing::warn!(dir = %dir.display(), %error, "other users of this machine may read the data directory; restrict it with chmod");
    }
    Ok(())
}

/// `None` if the file doesn't exist.
pub(super) fn read(dir: &Path, name: &str) -> Result<Option<String>, Failure> {
    let path = dir.join(name);
    match crate::settings_file::text(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| failed(&path, &error)),
    }
}

/// Replaces a file in one step, unless it has this text already. Only its owner can ever read it.
pub(super) fn write(dir: &Path, name: &str, text: &str) -> Result<(), Failure> {
    if read(dir, name)?.as_deref() == Some(text) {
        return Ok(());
    }
    let (path, draft) = (dir.join(name), dir.join(format!("{name}.tmp")));
    let replace = || {
        // A leftover could be a link, or have other permissions. If it stays, the next step fails.
        let _ = fs::remove_file(&draft);
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&draft)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, &path)?;
        File::open(dir)?.sync_all()
    };
    replace().map_err(|error| failed(&path, &error))
}

fn failed(path: &Path, error: &io::Error) -> Failure {
    Failure::with_hint(
        format!("{}: {error}", path.display()),
        "check the directory, or choose another: --data-dir DIR",
    )
}
