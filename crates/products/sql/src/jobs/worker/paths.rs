//! Serialises the paths in a worker's options as bytes. Serde's own form refuses a path that isn't UTF-8.

use std::ffi::OsString;
use std::path::PathBuf;

use mainstem_security::Files;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(super) trait Paths {
    fn paths(&self) -> Option<&[PathBuf]>;
    fn from_paths(paths: Option<Vec<PathBuf>>) -> Self;
}

impl Paths for Files {
    fn paths(&self) -> Option<&[PathBuf]> {
        match self {
            Self::Anywhere => None,
            Self::Below(directories) => Some(directories),
        }
    }

    fn from_paths(paths: Option<Vec<PathBuf>>) -> Self {
        paths.map_or(Self::Anywhere, Self::Below)
    }
}

impl Paths for Option<PathBuf> {
    fn paths(&self) -> Option<&[PathBuf]> {
        Some(self.as_slice())
    }

    fn from_paths(paths: Option<Vec<PathBuf>>) -> Self {
        paths?.pop()
    }
}

pub(super) fn serialize<S: Serializer>(value: &impl Paths, to: S) -> Result<S::Ok, S::Error> {
    let raw = value
        .paths()
        .map(|all| Vec::from_iter(all.iter().map(|it| it.as_os_str())));
    raw.serialize(to)
}

pub(super) fn deserialize<'de, T: Paths, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    let raw = Option::<Vec<OsString>>::deserialize(from)?;
    Ok(T::from_paths(
        raw.map(|all| all.into_iter().map(PathBuf::from).collect()),
    ))
}
