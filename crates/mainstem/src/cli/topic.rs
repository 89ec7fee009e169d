//! The grammar of `mainstem topic`.

use clap::builder::UnknownArgumentValueParser;
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;
use mainstem_client::when;

use super::complete;

/// Options of Kafka's own tool. They give an error that names our option.
#[derive(Debug, Args)]
pub(crate) struct ForeignOptions {
    #[arg(long, hide = true, value_parser = UnknownArgumentValueParser::suggest_arg("--set"))]
    config: Option<String>,
}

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
        #[command(flatten)]
        foreign: ForeignOptions,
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
        #[command(flatten)]
        foreign: ForeignOptions,
        /// Reset a property to its default. Can be repeated.
        #[arg(long, value_name = "KEY")]
        unset: Vec<String>,
    },
    /// Create a topic from the newest backup that has it. Its records get new offsets.
    Restore(super::backup::TopicRestoreOptions),
    /// Delete a topic and all its records.
    Delete {
        /// The topic.
        #[arg(add = ArgValueCandidates::new(complete::topics))]
        name: String,
    },
}
