//! The data directory, its free space, and the threads that work on all logs in it.

pub(crate) mod ballast;
pub(crate) mod compaction;
pub(crate) mod housekeeping;
pub(crate) mod journal;
pub(crate) mod log_dirs;
mod retention;
pub(crate) mod space;
