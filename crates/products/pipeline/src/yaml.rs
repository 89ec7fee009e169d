//! Reads the YAML of manifests and tests. Each problem comes with its line.

pub(crate) mod reader;
pub(crate) mod tree;
