//! Reads the files with settings and statements that a command names.

use std::io;
use std::path::Path;

use mainstem_stdx::{properties, text};

pub(crate) fn text(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(text::decode(&std::fs::read(path)?)?)
}

pub(crate) fn properties(path: &Path) -> io::Result<String> {
    Ok(properties::decode(&std::fs::read(path)?)?)
}
