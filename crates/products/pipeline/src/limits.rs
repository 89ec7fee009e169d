//! The bounds of this crate.

/// The size of a file, also after aliases and variables are expanded.
pub const FILE_BYTES: usize = 1 << 20;
/// The size of all files of a pipeline.
pub const FOLDER_BYTES: usize = 32 << 20;
/// The files and subdirectories of one directory, at any depth.
pub const DIRECTORY_FILES: usize = 1_000;
/// Levels of lists and maps in `pipeline.yaml`.
pub const YAML_DEPTH: usize = 16;
/// The name of a pipeline, connector or variable.
pub const NAME_BYTES: usize = 64;
/// Problems that are shown. The others are counted.
pub const SHOWN_PROBLEMS: usize = 100;
/// Characters of a source line that are shown.
pub const SHOWN_LINE_CHARS: usize = 200;
/// Paths through the lineage graph. Each join can double their number.
pub const PATHS_MAX: usize = 1_000;
/// The rows of one list in a test.
pub const TEST_ROWS: usize = 1_000;
/// The partitions of a topic in a test, whatever the topic declares.
pub const TEST_PARTITIONS: i32 = 128;
/// One `wait` of a test.
pub const TEST_WAIT: std::time::Duration = std::time::Duration::from_secs(365 * 24 * 60 * 60);
/// Missing or unexpected rows that are shown. The others are counted.
pub const SHOWN_ROWS: usize = 20;
