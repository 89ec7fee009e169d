//! The files of a pipeline, from disk or from memory. Paths are relative, use `/`, and can't leave the folder.
//!
//! A folder may also hold a lake or a node's data, so only the files that the pipeline names are read.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::limits::{DIRECTORY_FILES, FILE_BYTES, FOLDER_BYTES};

/// The file that makes a folder a pipeline.
pub const MANIFEST: &str = "pipeline.yaml";

/// Why a file can't be used. Each variant has its path.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    #[error("there is no file {0}")]
    Missing(String),
    #[error("{0} leaves the pipeline's folder")]
    Outside(String),
    #[error("{0} is too large")]
    TooLarge(String),
    #[error("cannot read {0}: {1}")]
    Unreadable(String, io::Error),
}

impl FolderError {
    pub fn remedy(&self) -> String {
        match self {
            Self::Missing(_) => {
                format!("create it, or correct the path; paths start beside {MANIFEST}")
            }
            Self::Outside(_) => "copy the file into the folder, and name it without \"..\"".into(),
            Self::TooLarge(_) => format!(
                "split it: a file holds {} MiB, a directory {DIRECTORY_FILES} files, and a pipeline {} MiB",
                FILE_BYTES >> 20,
                FOLDER_BYTES >> 20
            ),
            Self::Unreadable(..) => "check its permissions, and save it as UTF-8".into(),
        }
    }

    fn of(path: &str, cause: io::Error) -> Self {
        match cause.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Self::Missing(path.into()),
            _ => Self::Unreadable(path.into(), cause),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Folder {
    root: Option<PathBuf>,
    files: BTreeMap<String, String>,
}

impl Folder {
    /// Opens a folder, given by its own path or by that of its `pipeline.yaml`.
    pub fn read(path: &Path) -> Result<Self, FolderError> {
        let directory = match path.ends_with(MANIFEST) {
            true => path.with_file_name("."),
            false => path.to_owned(),
        };
        let root = directory
            .canonicalize()
            .map_err(|cause| FolderError::of(MANIFEST, cause))?;
        let mut folder = Self {
            root: Some(root),
            ..Self::default()
        };
        folder.fetch(MANIFEST)?;
        Ok(folder)
    }

    /// A folder in memory, from paths and texts.
    pub fn from_files(
        files: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Self {
        let files = files
            .into_iter()
            .map(|(path, text)| (path.into(), text.into()));
        Self {
            root: None,
            files: files.collect(),
        }
    }

    /// The absolute path, unless the folder is in memory.
    pub fn root(&self) -> Option<&Path> {
        self.root.as_deref()
    }

    /// The text of a file. The folder of a loaded pipeline has all files that the pipeline names.
    pub fn get(&self, path: &str) -> Option<&str> {
        self.files.get(path).map(String::as_str)
    }

    /// Reads a file. Returns its path for [`Self::get`].
    pub(crate) fn fetch(&mut self, path: &str) -> Result<String, FolderError> {
        let path = normal(path)?;
        if self.files.contains_key(&path) {
            return Ok(path);
        }
        // Reading a pipe or a device could block.
        let Some(file) = self.on_disk(&path)?.filter(|file| file.is_file()) else {
            return Err(FolderError::Missing(path));
        };
        let failed = |cause| FolderError::of(&path, cause);
        let room = FOLDER_BYTES.saturating_sub(self.files.values().map(String::len).sum());
        if file.metadata().map_err(failed)?.len() > room.min(FILE_BYTES) as u64 {
            return Err(FolderError::TooLarge(path));
        }
        let text = std::fs::File::open(file).and_then(mainstem_stdx::text::read);
        let mut text = text.map_err(failed)?;
        if has_ending(&path, &[".sql"]) {
            text = mainstem_sql::with_line_feeds(&text);
        } else if has_ending(&path, &[".proto"]) {
            text = schema_with_line_feeds(&text);
        }
        self.files.insert(path.clone(), text);
        Ok(path)
    }

    /// The paths of the visible files with one of these endings, in a directory and below it. Empty if there is no such directory.
    ///
    /// For the folder itself, it lists only the top level: a subdirectory may hold data, or another pipeline.
    pub(crate) fn list(
        &self,
        directory: &str,
        endings: &[&str],
    ) -> Result<Vec<String>, FolderError> {
        let directory = normal(directory)?;
        let (mut files, mut left, mut count) = (Vec::new(), vec![directory.clone()], 0);
        while let Some(current) = left.pop() {
            for (name, is_directory) in self.entries(&current)? {
                let found = match is_directory {
                    _ if name.starts_with('.') => continue,
                    true if !directory.is_empty() => &mut left,
                    false if has_ending(&name, endings) => &mut files,
                    _ => continue,
                };
                found.push(normal(&format!("./{current}/{name}"))?);
                count += 1;
                if count > DIRECTORY_FILES {
                    return Err(FolderError::TooLarge(format!("./{directory}")));
                }
            }
        }
        Ok(files)
    }

    /// Each name in a directory, and whether it is a directory too. A symbolic link isn't one, because it could form a cycle.
    fn entries(
        &self,
        directory: &str,
    ) -> Result<Box<dyn Iterator<Item = (String, bool)>>, FolderError> {
        if let Some(found) = self.on_disk(directory)?.filter(|found| found.is_dir()) {
            let entries = found
                .read_dir()
                .map_err(|cause| FolderError::of(directory, cause))?;
            return Ok(Box::new(entries.flatten().map(|entry| {
                let name = entry.file_name().to_string_lossy().into_owned();
                (name, entry.file_type().is_ok_and(|kind| kind.is_dir()))
            })));
        }
        let entries = self.files.keys().filter_map(|path| {
            let mut parts = Path::new(path).strip_prefix(directory).ok()?.iter();
            Some((parts.next()?.to_str()?.to_owned(), parts.next().is_some()))
        });
        Ok(Box::new(entries.collect::<BTreeMap<_, _>>().into_iter()))
    }

    /// Follows symbolic links, which must stay inside too.
    fn on_disk(&self, path: &str) -> Result<Option<PathBuf>, FolderError> {
        let Some(root) = &self.root else {
            return Ok(None);
        };
        match root
            .join(path)
            .canonicalize()
            .map_err(|cause| FolderError::of(path, cause))
        {
            Ok(found) if found.starts_with(root) => Ok(Some(found)),
            Ok(_) => Err(FolderError::Outside(path.into())),
            Err(FolderError::Missing(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Example: `sql/a.sql` for `./sql//a.sql`.
fn normal(path: &str) -> Result<String, FolderError> {
    let parts: Vec<_> = path
        .split('/')
        .filter(|part| !matches!(*part, "" | "."))
        .collect();
    match path.starts_with('/') || parts.contains(&"..") {
        true => Err(FolderError::Outside(path.into())),
        false => Ok(parts.join("/")),
    }
}

/// Letter case doesn't matter, as on Windows and macOS.
pub(crate) fn has_ending(path: &str, endings: &[&str]) -> bool {
    let path = path.to_lowercase();
    endings.iter().any(|end| path.ends_with(end))
}

/// Replaces each CR without an LF by an LF. In Protobuf, only LF ends a comment. No schema may have a CR in quotes.
pub fn schema_with_line_feeds(text: &str) -> String {
    let parts = text.split("\r\n").map(|part| part.replace('\r', "\n"));
    Vec::from_iter(parts).join("\r\n")
}
