//! The grammar of `mainstem mirror`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand, value_parser};
use mainstem_client::when;
use mainstem_protocol::batch::SEAL_OFFSETS;

#[derive(Debug, Subcommand)]
pub(crate) enum MirrorCommand {
    /// Start to replicate topics, with their properties, groups, schemas and ACLs. It only reads the source.
    #[command(before_help = "Examples:
  mainstem mirror create old --from kafka1:9092 --dry-run
  mainstem mirror create old --from kafka1:9092 --topics 'orders|payments'")]
    Create(CreateOptions),
    /// Show the mirrors, or the topics of one. Fails if one is failing or stopped, or if the source of a promoted topic has new records (split).
    #[command(visible_alias = "list")]
    Status {
        /// The mirror.
        name: Option<String>,
    },
    /// Change the options that are given. Topics that are mirrored already stay so.
    Alter {
        /// The mirror.
        name: String,
        #[command(flatten)]
        source: SourceOptions,
    },
    /// Pause the replication.
    Pause {
        /// The mirror.
        name: String,
    },
    /// Resume the replication. Stopped partitions check their source again.
    Resume {
        /// The mirror.
        name: String,
    },
    /// Cut over: wait until the source gets no more records and everything is replicated, and then open the topics for producers.
    #[command(before_help = "Examples:
  mainstem mirror promote old
  mainstem mirror promote old --topics 'orders|payments' --quiet-period 30s")]
    Promote {
        #[command(flatten)]
        chosen: ChosenTopics,
        /// How long the source must get no record. Choose more than the pauses of your slowest producer.
        #[arg(long = "quiet-period", value_name = "TIME", default_value = "2s", value_parser = when::duration)]
        still: Duration,
        /// Give up after this time. The topics then stay mirrors.
        #[arg(long, value_name = "TIME", default_value = "1m", value_parser = when::duration)]
        within: Duration,
        /// Cancel a pending promotion.
        #[arg(long, conflicts_with_all = ["still", "within"])]
        cancel: bool,
    },
    /// Open the topics for producers while the source is down. Records that aren't replicated yet are lost. A standby starts the jobs at its recovery point.
    Failover {
        #[command(flatten)]
        chosen: ChosenTopics,
        /// The offsets that each partition skips. It must exceed what any partition has lost, or readers may skip new records.
        #[arg(long, value_name = "OFFSETS", default_value_t = SEAL_OFFSETS, value_parser = value_parser!(i32).range(1..=i64::from(SEAL_OFFSETS)))]
        gap: i32,
        #[command(flatten)]
        save: SaveOptions,
    },
    /// Prepare a failback. Run this on the former source cluster: its topics become mirrors of the active cluster.
    #[command(before_help = "Examples:
  mainstem mirror reverse back --from site-b:9092")]
    Reverse(CreateOptions),
    /// Remove the records that differ from the source, save them, and resume the replication. The topics keep their settings and readers.
    Resync {
        /// The mirror.
        name: String,
        /// A regular expression for the whole names of the topics [default: those that have stopped]. One that hasn't stopped is copied from its start.
        #[arg(long, value_name = "PATTERN")]
        topics: Option<String>,
        #[command(flatten)]
        save: SaveOptions,
    },
    /// Delete a mirror. Its promoted topics stay.
    Delete {
        /// The mirror.
        name: String,
        /// Also delete the topics here that aren't promoted.
        #[arg(long)]
        with_topics: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct CreateOptions {
    /// A name for the mirror.
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) source: SourceOptions,
    /// Also replicate the views, sinks and connectors, with their state. This cluster runs none until it takes over. It needs all topics.
    #[arg(long, conflicts_with_all = ["topics", "exclude"])]
    pub(crate) standby: bool,
    /// Only list what would be replicated, what would be skipped, and which permissions are missing.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SourceOptions {
    /// The source's brokers, separated by commas. Every node must reach them.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) from: Option<String>,
    /// A client's properties file with the TLS settings and credentials for the source. Secrets must be placeholders.
    #[arg(long, value_name = "FILE")]
    pub(crate) from_config: Option<PathBuf>,
    /// The source's schema registry. Without it, no schemas are copied.
    #[arg(long, value_name = "URL")]
    pub(crate) from_registry: Option<String>,
    /// A regular expression for the whole names of the topics [default: .*]
    #[arg(long, value_name = "PATTERN")]
    pub(crate) topics: Option<String>,
    /// A regular expression for the topics to exclude.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) exclude: Option<String>,
    /// A regular expression for the groups whose offsets are replicated. An empty one matches none [default: .*]
    #[arg(long, value_name = "PATTERN")]
    pub(crate) groups: Option<String>,
    /// Whether to replicate ACLs [default: on]
    #[arg(long, value_name = "SWITCH", value_parser = PossibleValuesParser::new(["on", "off"]).map(|it| it == "on"))]
    pub(crate) acls: Option<bool>,
    /// The megabytes per second that each node may fetch [default: 100]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=1_000_000))]
    pub(crate) rate: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct SaveOptions {
    /// The folder for the records that are removed here, as files for `mainstem produce` [default: mainstem-cut-TIME]
    #[arg(long, value_name = "DIR")]
    pub(crate) save_to: Option<PathBuf>,
    /// Don't save them.
    #[arg(long, conflicts_with = "save_to")]
    pub(crate) discard: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ChosenTopics {
    /// The mirror.
    pub(crate) name: String,
    /// A regular expression for the whole names of the topics. Keep those together that share transactions [default: all]
    #[arg(long, value_name = "PATTERN")]
    pub(crate) topics: Option<String>,
}
