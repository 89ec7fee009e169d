//! The grammar of `mainstem topic`.

use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;
use mainstem_client::when;

use super::complete;

/// It needs a unit: `--retention 7` must not mean seven seconds.
pub(crate) fn retention_ms(text: &str) -> Result<i64, String> {
    if text == "forever" {
        return Ok(-1);
    }
    let has_unit = text.ends_with(char::is_alphabetic);
    let time = when::duration(text).ok().filter(|_| has_unit);
    time.and_then(|time| time.as_millis().try_into().ok())
        .ok_or_else(|| "write a time with its unit, such as 12h or 7d, or forever".to_owned())
}

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem topic create orders --partitions 6 --retention 7d --set max.message.bytes=2000000
  mainstem topic list
  mainstem topic describe orders
  mainstem topic alter orders --partitions 12
  mainstem topic delete orders")]
pub(crate) enum TopicCommand {
    /// Create a topic.
    Create {
        /// The topic.
        name: String,
        /// The number of partitions [default: num.partitions of the node]
        #[arg(long)]
        partitions: Option<i32>,
        /// The number of replicas [default: default.replication.factor of the node]
        #[arg(long)]
        replication_factor: Option<i16>,
        /// How long to keep records, such as 12h, 7d or forever. It sets retention.ms.
        #[arg(long, value_name = "TIME", value_parser = retention_ms)]
        retention: Option<i64>,
        /// Set a property of the topic. Can be repeated.
        #[arg(long = "set", short = 'o', value_name = "KEY=VALUE")]
        configs: Vec<String>,
        /// Succeed if the topic exists. It then keeps its partitions and properties.
        #[arg(long)]
        if_not_exists: bool,
        /// Only check whether this would work.
        #[arg(long)]
        dry_run: bool,
    },
    /// List topics.
    List {
        /// Show internal topics, too: those of Kafka, SQL, Connect and the registry.
        #[arg(long)]
        internal: bool,
    },
    /// Show a topic's partitions, offsets and configuration.
    Describe {
        /// The topic.
        #[arg(add = ArgValueCandidates::new(complete::topics))]
        name: String,
    },
    /// Change a topic.
    Alter {
        /// The topic.
        #[arg(add = ArgValueCandidates::new(complete::topics))]
        name: String,
        /// The new number of partitions. It can only grow.
        #[arg(long)]
        partitions: Option<i32>,
        /// How long to keep records, such as 12h, 7d or forever. It sets retention.ms.
        #[arg(long, value_name = "TIME", value_parser = retention_ms)]
        retention: Option<i64>,
        /// Set a property of the topic. Can be repeated.
        #[arg(long = "set", short = 'o', value_name = "KEY=VALUE")]
        set: Vec<String>,
        /// Reset a property to its default. Can be repeated.
        #[arg(long, value_name = "KEY")]
        unset: Vec<String>,
    },
    /// Create a topic from the newest backup that has it. Its records get new offsets.
    Restore(super::backup::TopicRestoreOptions),
    /// Delete the oldest records of a topic. Views and sinks that read it keep their rows.
    Trim(TrimOptions),
    /// Delete a topic and all its records.
    Delete {
        /// The topic.
        #[arg(add = ArgValueCandidates::new(complete::topics))]
        name: String,
    },
    /// Bring back the rows that a SQL statement has deleted in the last week.
    Undelete {
        /// The topic that had them.
        name: String,
        /// The topic for the rows. It must be missing or empty [default: the same one]
        #[arg(long, value_name = "TOPIC")]
        to: Option<String>,
        /// Which deletion to undo, if there were several: 1 is the latest.
        #[arg(long, value_name = "N", default_value = "1")]
        back: std::num::NonZeroUsize,
    },
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem topic trim orders --to-time -7d --dry-run
  mainstem topic trim orders --partition 0 --to-offset 1000
  mainstem topic trim orders --all")]
pub(crate) struct TrimOptions {
    /// The topic.
    #[arg(add = ArgValueCandidates::new(complete::topics))]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) target: TrimTarget,
    /// Trim only this partition.
    #[arg(long, short = 'p', value_name = "NUMBER")]
    pub(crate) partition: Option<i32>,
    /// Only show the new log start offsets.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct TrimTarget {
    /// Delete the records before this offset.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..))]
    pub(crate) to_offset: Option<i64>,
    /// Delete the records before the first one with this time or a later one: -7d, today, 2026-01-01.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = when::time)]
    pub(crate) to_time: Option<i64>,
    /// Delete all records. The topic keeps its partitions, end offsets and configuration.
    #[arg(long)]
    all: bool,
}
