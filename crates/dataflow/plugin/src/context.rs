//! What every part of a connector starts with.

use crate::options::Config;
use crate::{Files, SourceOffset};

#[derive(Clone)]
pub struct Context {
    /// The name that the user gave the connector.
    pub connector: String,
    /// Counts from 0.
    pub task: usize,
    pub tasks: usize,
    /// Valid, and with secrets filled in.
    pub config: Config,
    /// Every local path must pass [`Files::permit`].
    pub files: Files,
    /// True for a source whose offsets are from before a restore or a failover. The lost cluster may have confirmed later ones.
    pub is_recovered: bool,
    /// For the sink of a whole database: the offsets of its source. For the comparison of a source: its own.
    pub source_offsets: Vec<SourceOffset>,
}

impl Context {
    /// The only task of a connector that may use any file. Tests start here.
    pub fn single(connector: &str, config: Config) -> Self {
        Self {
            connector: connector.to_owned(),
            task: 0,
            tasks: 1,
            config,
            files: Files::Anywhere,
            is_recovered: false,
            source_offsets: Vec::new(),
        }
    }
}
