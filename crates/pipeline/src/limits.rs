//! The bounds of this crate.

/// The size of a file, also after aliases and variables are expanded.
pub const FILE_BYTES: usize = 1 << 20;
/// The size of all files of a pipeline.
pub const FOLDER_BYTES: usize = 32 << 20;
/// The files of one directory.
pub const DIRECTORY_FILES: usize = 1_000;
/// Levels of lists and maps in `pipeline.yaml`.
pub const YAML_DEPTH: usize = 16;
/// The name of a pipeline, connector or variable.
pub const NAME_BYTES: usize = 64;
/// Problems that are shown. The others are counted.
pub const SHOWN_PROBLEMS: usize = 100;
/// Characters of a source line that are shown.
pub const SHOWN_LINE_CHARS: usize = 200;
