//! The grammar of `mainstem pipeline`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem pipeline lint shop")]
pub(crate) enum PipelineCommand {
    /// Check the files, and the design of events and topics. Needs no node.
    Lint(LintOptions),
}

/// Which pipeline to load.
#[derive(Debug, Args)]
pub(crate) struct FolderOptions {
    /// The folder with pipeline.yaml.
    #[arg(default_value = ".")]
    pub(crate) folder: PathBuf,
    /// Set a variable of the pipeline; may be repeated.
    #[arg(long = "var", value_name = "NAME=VALUE", value_parser = variable)]
    pub(crate) vars: Vec<(String, String)>,
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem pipeline lint
  mainstem pipeline lint shop --strict
  mainstem pipeline lint --rules")]
pub(crate) struct LintOptions {
    #[command(flatten)]
    pub(crate) folder: FolderOptions,
    /// Fail on warnings too.
    #[arg(long)]
    pub(crate) strict: bool,
    /// List the rules with their reasons.
    #[arg(long, conflicts_with_all = ["strict", "folder", "vars"])]
    pub(crate) rules: bool,
}

fn variable(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}
