//! Pipelines as files: a folder declares topics, connectors, SQL, quality rules, alerts and tests. This crate prints nothing.

pub mod deploy;
mod diagnostic;
mod folder;
pub mod limits;
pub mod lineage;
pub mod lint;
mod load;
pub mod model;
mod secrets;
mod template;
pub mod testing;
mod yaml;

pub use diagnostic::{Diagnostic, Diagnostics, Level, Place};
pub use folder::{Folder, FolderError, MANIFEST, schema_with_line_feeds};
pub use model::{Pipeline, Vars};
pub use template::Template;
