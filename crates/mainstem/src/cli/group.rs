//! The grammar of `mainstem group`.

use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;

use super::complete;

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem group list
  mainstem group describe billing
  mainstem group reset billing --to-earliest --dry-run
  mainstem group delete billing
  mainstem config list --group billing")]
pub(crate) enum GroupCommand {
    /// List groups.
    List,
    /// Show a group's members, committed offsets and lag.
    Describe {
        /// The group.
        #[arg(add = ArgValueCandidates::new(complete::groups))]
        name: String,
    },
    /// Set the offsets where a group continues. Stop its members first.
    Reset(ResetOptions),
    /// Delete a group and its committed offsets.
    Delete {
        /// The group.
        #[arg(add = ArgValueCandidates::new(complete::groups))]
        name: String,
    },
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem group reset billing --topic orders --to-earliest --dry-run
  mainstem group reset billing --topic orders --to-time -1h --yes")]
pub(crate) struct ResetOptions {
    /// The group.
    #[arg(add = ArgValueCandidates::new(complete::groups))]
    pub(crate) name: String,
    /// Reset only this topic. Without it, all topics of the group.
    #[arg(long, value_name = "NAME", add = ArgValueCandidates::new(complete::topics))]
    pub(crate) topic: Option<String>,
    #[command(flatten)]
    pub(crate) target: ResetTarget,
    /// If the group doesn't exist yet, create it as a queue (share group).
    #[arg(long)]
    pub(crate) queue: bool,
    /// Only show the new offsets.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct ResetTarget {
    /// To the first record of each partition.
    #[arg(long)]
    pub(crate) to_earliest: bool,
    /// To the end, so that the group reads only new records.
    #[arg(long)]
    pub(crate) to_latest: bool,
    /// To this offset.
    #[arg(long, value_name = "N")]
    pub(crate) to_offset: Option<i64>,
    /// To the first record at or after this time: -1h, today, 2026-01-01.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = mainstem_client::when::time)]
    pub(crate) to_time: Option<i64>,
    /// By this many records, forward or back (-10).
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    pub(crate) shift_by: Option<i64>,
}
