//! Files on local disk. Any folder can be a link, so each path is checked before each use.

use std::fs::ReadDir;
use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use iceberg::{Error, ErrorKind, Result};
use mainstem_security::Files;

use super::Listed;

/// The open folders from the top down, each with its location.
struct Walk(Vec<(String, ReadDir)>);

pub(super) fn permit(files: &Files, location: &str) -> Result<PathBuf> {
    // As `LocalFsStorage` reads it.
    let path = match location.strip_prefix("file:") {
        Some(path) => Path::new("/").join(path),
        None => PathBuf::from(location),
    };
    files
        .permit_path(&path)
        .map_err(|cause| Error::new(ErrorKind::DataInvalid, cause))
}

/// `folder` ends with a slash.
pub(super) fn list(files: &Files, folder: String) -> BoxStream<'static, Result<Listed>> {
    let mut walk = Walk(Vec::new());
    match permit(files, &folder).and_then(|path| walk.enter(folder, &path)) {
        Ok(()) => stream::iter(std::iter::from_fn(move || walk.next_file().transpose())).boxed(),
        Err(error) => stream::iter([Err(error)]).boxed(),
    }
}

impl Walk {
    fn enter(&mut self, location: String, path: &Path) -> Result<()> {
        let entries = if_present(&location, path.read_dir())?;
        self.0.extend(entries.map(|entries| (location, entries)));
        Ok(())
    }

    fn next_file(&mut self) -> Result<Option<Listed>> {
        while let Some((folder, entries)) = self.0.last_mut() {
            let Some(entry) = if_present(folder, entries.next().transpose())?.flatten() else {
                self.0.pop();
                continue;
            };
            // No table can name a file whose name isn't text.
            let name = entry.file_name().into_string().ok();
            let Some((name, found)) = name.zip(if_present(folder, entry.metadata())?) else {
                continue;
            };
            let location = format!("{folder}{name}");
            if found.is_dir() {
                self.enter(location + "/", &entry.path())?;
            } else if found.is_file() {
                let modified = found
                    .modified()?
                    .duration_since(UNIX_EPOCH)
                    .unwrap_or_default();
                let modified_ms = modified.as_millis().try_into().unwrap_or(i64::MAX);
                return Ok(Some(Listed {
                    location,
                    bytes: found.len(),
                    modified_ms,
                }));
            }
        }
        Ok(None)
    }
}

/// Other writers delete files during a listing.
fn if_present<T>(folder: &str, outcome: io::Result<T>) -> Result<Option<T>> {
    match outcome {
        Ok(value) => Ok(Some(value)),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(cause) => Err(
            Error::new(ErrorKind::Unexpected, format!("can't list {folder}")).with_source(cause),
        ),
    }
}
