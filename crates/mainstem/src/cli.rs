//! The grammar of the command line: `mainstem <noun> <verb> [NAME] [--options]`. Everyday commands have no noun.

#[cfg(feature = "products")]
mod alert;
pub(crate) mod backup;
mod cluster;
mod complete;
mod connection;
#[cfg(feature = "products")]
mod connector;
#[cfg(feature = "products")]
mod console;
#[cfg(feature = "products")]
mod demo;
#[cfg(feature = "products")]
mod flink;
mod group;
mod habits;
mod help;
#[cfg(feature = "products")]
pub(crate) mod mcp;
#[cfg(test)]
mod meanings;
#[cfg(feature = "products")]
pub(crate) mod mirror;
mod origins;
#[cfg(feature = "products")]
pub(crate) mod pipeline;
mod profile;
#[cfg(feature = "products")]
pub(crate) mod reconcile;
mod records;
#[cfg(all(test, feature = "products"))]
mod reference;
#[cfg(feature = "products")]
mod schema;
mod security;
mod server;
#[cfg(feature = "products")]
pub(crate) mod service_urls;
#[cfg(feature = "products")]
mod sql;
mod topic;
mod txn;
mod verify;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::engine::ArgValueCandidates;

use crate::defaults::{
    BOOTSTRAP, BOOTSTRAP_VARIABLE, CA_VARIABLE, CONFIG_VARIABLE, PROFILE_VARIABLE, USER_VARIABLE,
};
use crate::profile::Profile;

#[cfg(feature = "products")]
pub(crate) use alert::{AlertCommand, AlertOptions, DoctorOptions, StatusOptions};
pub(crate) use cluster::{ClusterCommand, TelemetryCommand};
#[cfg(feature = "products")]
pub(crate) use connector::{
    ConnectorCommand, ConnectorConfig, ConnectorOptions, Named, ServiceOptions,
};
#[cfg(feature = "products")]
pub(crate) use console::{AlertSources, ConsoleOptions};
#[cfg(feature = "products")]
pub(crate) use demo::DemoOptions;
#[cfg(feature = "products")]
pub(crate) use flink::{FLINK_VARIABLE, FLINK_VARIABLES};
pub(crate) use group::{GroupCommand, ResetOptions, ResetTarget};
pub(crate) use help::{VARIABLES, program, proposed};
pub(crate) use origins::{Origin, parsed, parsed_from};
pub(crate) use profile::ProfileCommand;
pub(crate) use records::{ConsumeOptions, ProduceCommand};
#[cfg(feature = "products")]
pub(crate) use schema::{
    RegistryOptions, SchemaCommand, SchemaFile, SchemaOptions, SchemaTypeName,
};
pub(crate) use security::{
    AclCommand, CheckOptions, PasswordOptions, QuotaCommand, RuleOptions, UserCommand, spelled,
};
#[cfg(feature = "products")]
pub(crate) use server::QueryPriority;
pub(crate) use server::{LogFormat, ServerOptions};
#[cfg(feature = "products")]
pub(crate) use sql::{ResultFormat, SqlOptions, WorkerOptions};
pub(crate) use topic::{TopicCommand, TrimOptions, retention_ms};
pub(crate) use txn::{HangingOptions, ListOptions, TransactionState, TxnCommand};
pub(crate) use verify::VerifyOptions;

/// Event streaming in one binary, for Kafka clients.
#[derive(Debug, Parser)]
#[command(
    name = "mainstem",
    version = env!("VERSION_WITH_COMMIT"),
    propagate_version = true,
    disable_help_subcommand = true
)]
#[command(before_help = "Examples:
  mainstem server
  echo hello | mainstem produce greetings
  mainstem consume greetings --from-beginning
  mainstem topic create orders --partitions 6
  mainstem sql -e \"SELECT count(*) FROM greetings\"")]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Headings in the help.
const CONNECTION: &str = "Connection";
const GLOBAL: &str = "Global options";

/// Options with the same meaning in all commands. [`program`] decides which commands show which of them.
#[derive(Debug, Clone, Args)]
pub(crate) struct Global {
    /// The cluster's address. Can be several, separated by commas.
    #[arg(
        long,
        global = true,
        env = BOOTSTRAP_VARIABLE,
        default_value = BOOTSTRAP,
        value_name = "HOST:PORT",
        help_heading = CONNECTION
    )]
    pub(crate) bootstrap: String,
    /// A file with the properties of a Kafka client, for Java or librdkafka: TLS, authentication, and bootstrap.servers.
    #[arg(long, global = true, env = CONFIG_VARIABLE, value_name = "FILE", help_heading = CONNECTION)]
    pub(crate) command_config: Option<PathBuf>,
    /// Use the cluster and credentials that `mainstem profile create` saved under this name.
    #[arg(
        long = "profile",
        global = true,
        env = PROFILE_VARIABLE,
        value_name = "NAME",
        add = ArgValueCandidates::new(complete::profiles),
        help_heading = CONNECTION
    )]
    pub(crate) profile_name: Option<String>,
    /// Authenticate as this user, over TLS. The password comes from MAINSTEM_PASSWORD, or from a prompt.
    #[arg(long, global = true, env = USER_VARIABLE, value_name = "NAME", help_heading = CONNECTION)]
    pub(crate) user: Option<String>,
    /// Use TLS, and trust the CA certificate in this PEM file.
    #[arg(long, global = true, env = CA_VARIABLE, value_name = "FILE", help_heading = CONNECTION)]
    pub(crate) ca: Option<PathBuf>,
    /// Print one JSON object per line.
    #[arg(long, global = true, help_heading = GLOBAL)]
    pub(crate) json: bool,
    /// Print only data.
    #[arg(long, global = true, help_heading = GLOBAL)]
    pub(crate) quiet: bool,
    /// Don't ask for confirmation.
    #[arg(long, global = true, help_heading = GLOBAL)]
    pub(crate) yes: bool,
    /// Log details, such as retries, to standard error.
    #[arg(long, short, global = true, help_heading = GLOBAL)]
    pub(crate) verbose: bool,
    /// How long to wait for a response, and how long `produce` retries a record.
    #[arg(
        long,
        global = true,
        default_value = "30s",
        value_name = "TIME",
        value_parser = mainstem_client::when::duration,
        help_heading = CONNECTION
    )]
    pub(crate) timeout: std::time::Duration,
    /// Where each value comes from. [`parsed`] fills this.
    #[arg(skip)]
    pub(crate) origins: Vec<Origin>,
    /// True if the command can connect to something. [`parsed`] fills this.
    #[arg(skip)]
    pub(crate) connects: bool,
    /// True if the command connects to the brokers, and not only to an HTTP service. [`parsed`] fills this.
    #[arg(skip)]
    pub(crate) uses_brokers: bool,
    /// The name of the profile whose file was read. [`Self::read_profile`] fills this.
    #[arg(skip)]
    pub(crate) active_profile: Option<String>,
    /// How results are written, if as a file. `sql --format` fills this.
    #[cfg(feature = "products")]
    #[arg(skip)]
    pub(crate) file_format: Option<mainstem_sql::export::FileFormat>,
    /// Empty until [`Self::load_security`] has run.
    #[arg(skip)]
    pub(crate) profile: Profile,
}

impl Global {
    /// Whether the command line says which cluster to use. The environment and the current profile don't count.
    pub(crate) fn names_cluster(&self) -> bool {
        self.typed("--bootstrap")
            .or(self.typed("--command-config"))
            .or(self.typed("--profile").filter(|name| !name.is_empty()))
            .is_some()
    }

    /// The options that select a cluster, if the command line or the environment sets them. Each of them turns the current profile off.
    pub(crate) fn cluster_origins(&self) -> impl Iterator<Item = &Origin> {
        self.origins.iter().filter(|origin| {
            matches!(
                &*origin.option,
                "--bootstrap" | "--command-config" | "--profile"
            ) && origin.from != "default"
        })
    }

    /// Whether no option, variable or file names a cluster.
    pub(crate) fn has_default_bootstrap(&self) -> bool {
        let is_chosen = |it: &Origin| it.option == "--bootstrap" && it.from != "default";
        self.bootstrap == BOOTSTRAP && !self.origins.iter().any(is_chosen)
    }

    /// The value of an option, if it is on the command line.
    pub(crate) fn typed(&self, option: &str) -> Option<&str> {
        let mut origins = self.origins.iter();
        let found = origins.find(|origin| origin.option == option && origin.from == "command line");
        found.map(|origin| origin.value.as_str())
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a node.
    Server(Box<ServerOptions>),
    #[cfg(feature = "products")]
    /// Show the health of the cluster and its jobs.
    Status(StatusOptions),
    /// Create, list, describe, alter, trim and delete topics.
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Send records from files or standard input.
    Produce(ProduceCommand),
    /// Print records.
    Consume(ConsumeOptions),
    #[cfg(feature = "products")]
    /// Register, check, compare and delete schemas.
    Schema(SchemaOptions),
    #[cfg(feature = "products")]
    /// Run a sample pipeline, and check that it loses nothing.
    Demo(DemoOptions),
    #[cfg(feature = "products")]
    /// Query topics with SQL.
    Sql(SqlOptions),
    #[cfg(feature = "products")]
    /// Lint, test, plan and apply pipelines that are defined in files.
    #[command(subcommand)]
    Pipeline(pipeline::PipelineCommand),
    #[cfg(feature = "products")]
    /// Run connectors for CDC, databases, Iceberg, search and files.
    Connector(ConnectorOptions),
    #[cfg(feature = "products")]
    /// Run SQL jobs, connectors and a registry outside a node.
    #[command(
        after_help = "Every Mainstem node is a worker already. A separate worker adds capacity, or serves Apache Kafka."
    )]
    #[command(before_help = "Examples:
  mainstem worker --bootstrap kafka-1:9092
  mainstem worker --bootstrap kafka-1:9092 --registry 127.0.0.1:8081 --connect 127.0.0.1:8083")]
    Worker(WorkerOptions),
    #[cfg(feature = "products")]
    /// Serve the web console and alerts outside a node.
    #[command(
        after_help = "Every Mainstem node serves the console already. A separate console can also monitor Apache Kafka."
    )]
    Console(ConsoleOptions),
    /// Test a cluster for lost, duplicated and reordered records.
    Verify(VerifyOptions),
    /// List, describe, reset and delete consumer groups.
    #[command(subcommand)]
    Group(GroupCommand),
    /// List, describe and abort transactions, and find hanging ones.
    #[command(subcommand)]
    Txn(TxnCommand),
    /// Create, list and delete users, and change their passwords.
    #[command(subcommand)]
    User(UserCommand),
    /// Manage ACLs and roles, and check a user's permissions.
    #[command(subcommand)]
    Acl(AclCommand),
    /// Set rate limits for users, clients and IP addresses.
    #[command(subcommand)]
    Quota(QuotaCommand),
    /// Show and change the configuration, and explain properties.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Show the nodes, decommission one, and upgrade the cluster.
    Cluster(cluster::ClusterOptions),
    #[cfg(feature = "products")]
    /// Troubleshoot lag, addresses, settings and transactions.
    Doctor(DoctorOptions),
    #[cfg(feature = "products")]
    /// Compare a sink, view or mirror with its source, and repair it.
    Reconcile(reconcile::ReconcileOptions),
    #[cfg(feature = "products")]
    /// Retry DLQ records, or mark them as resolved.
    Redrive(reconcile::RedriveOptions),
    #[cfg(feature = "products")]
    /// Show alerts and their rules, and check rules files.
    Alert(AlertOptions),
    #[cfg(feature = "products")]
    /// Serve the Model Context Protocol to an AI agent, over stdio.
    Mcp(mcp::McpOptions),
    #[cfg(feature = "products")]
    /// Replicate another cluster, for migration or disaster recovery.
    #[command(subcommand)]
    Mirror(mirror::MirrorCommand),
    /// Start a backup, or show the latest recovery point.
    Backup(backup::BackupOptions),
    /// Format, inspect and restore data directories. Needs no node.
    #[command(subcommand)]
    Storage(StorageCommand),
    /// Show what log files contain. Needs no node.
    #[command(subcommand)]
    Log(LogCommand),
    /// Save clusters under names, and switch between them.
    #[command(subcommand)]
    Profile(ProfileCommand),
    /// Write man pages.
    #[command(before_help = "Examples:
  mainstem man ~/.local/share/man/man1")]
    Man {
        /// The directory, for example ~/.local/share/man/man1.
        dir: PathBuf,
    },
    /// Print a completion script.
    #[command(before_help = "Examples:
  mainstem completions bash > ~/.local/share/bash-completion/completions/mainstem
  mainstem completions zsh > ~/.zfunc/_mainstem
  mainstem completions fish > ~/.config/fish/completions/mainstem.fish")]
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
}

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem config list --topic orders --changed
  mainstem config get --broker 1 log.retention.ms
  mainstem config set --topic orders retention.ms=86400000
  mainstem config set --group workers share.auto.offset.reset=earliest
  mainstem config unset --brokers log.retention.ms
  mainstem config docs retention.ms")]
pub(crate) enum ConfigCommand {
    /// List values and where they come from.
    List {
        #[command(flatten)]
        target: TargetOptions,
        /// Show only values that differ from their default.
        #[arg(long)]
        changed: bool,
    },
    /// Print one value.
    Get {
        #[command(flatten)]
        target: TargetOptions,
        /// The property.
        #[arg(add = ArgValueCandidates::new(complete::properties))]
        name: String,
    },
    /// Set values.
    Set {
        #[command(flatten)]
        target: TargetOptions,
        /// The properties and their values.
        #[arg(required = true, value_name = "KEY=VALUE", add = ArgValueCandidates::new(complete::assignments))]
        values: Vec<String>,
        /// Only check whether this would work.
        #[arg(long)]
        dry_run: bool,
    },
    /// Reset values to their defaults.
    Unset {
        #[command(flatten)]
        target: TargetOptions,
        /// The properties.
        #[arg(required = true, value_name = "KEY", add = ArgValueCandidates::new(complete::properties))]
        names: Vec<String>,
        /// Only check whether this would work.
        #[arg(long)]
        dry_run: bool,
    },
    /// Show the global options and the addresses of the services, and where they come from. Needs no node.
    #[command(before_help = "Examples:
  mainstem config where
  mainstem config where --bootstrap 127.0.0.1:9092 --json")]
    Where,
    /// Explain properties. Needs no node.
    Docs(DocsOptions),
}

/// Whose configuration to use.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct TargetOptions {
    /// Use the configuration of this topic.
    #[arg(long, value_name = "NAME", add = ArgValueCandidates::new(complete::topics))]
    pub(crate) topic: Option<String>,
    /// Use the configuration of this broker.
    #[arg(long, value_name = "ID")]
    pub(crate) broker: Option<i32>,
    /// Use the defaults for all brokers.
    #[arg(long)]
    pub(crate) brokers: bool,
    /// Use the configuration of this group. It needn't exist yet.
    #[arg(long, add = ArgValueCandidates::new(complete::groups))]
    pub(crate) group: Option<String>,
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem config docs retention.ms
  mainstem config docs --topic
  mainstem config docs log.retention --json")]
pub(crate) struct DocsOptions {
    /// A property, or the start of its name. Without it, all are listed.
    #[arg(add = ArgValueCandidates::new(complete::properties))]
    pub(crate) name: Option<String>,
    /// Show only topic properties.
    #[arg(long, conflicts_with = "broker")]
    pub(crate) topic: bool,
    /// Show only broker properties.
    #[arg(long)]
    pub(crate) broker: bool,
    /// Show only group properties.
    #[arg(long, conflicts_with_all = ["topic", "broker"])]
    pub(crate) group: bool,
    /// Print the reference page in Markdown.
    #[arg(long, conflicts_with_all = ["name", "topic", "broker", "group"])]
    pub(crate) markdown: bool,
}

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem storage format --data-dir /var/lib/mainstem
  mainstem storage info --config server.properties")]
pub(crate) enum StorageCommand {
    /// Print a random cluster id.
    RandomUuid,
    /// Show the cluster and node that a data directory belongs to.
    Info(PlaceOptions),
    /// Move all records from the journal to their logs, so that Apache Kafka finds them after a crash.
    Flush(PlaceOptions),
    /// Continue a cluster from this node, after a majority of its voters is permanently lost. Stop all nodes first.
    RecoverQuorum {
        #[command(flatten)]
        place: PlaceOptions,
        /// Only show how recent this node's metadata is.
        #[arg(long)]
        dry_run: bool,
    },
    /// Create a data directory from a backup. It starts as a single node, or as the first node of a cluster.
    Restore(backup::RestoreOptions),
    /// Download the remote segments of a stopped single node, and turn tiered storage off.
    Recall(PlaceOptions),
    /// Prepare a data directory for the first start of a node.
    #[command(
        before_help = "Examples:
  mainstem storage format --data-dir /var/lib/mainstem
  mainstem storage format --config server.properties --ignore-formatted
  mainstem storage format --data-dir /var/lib/mainstem --security-from /var/lib/kafka
  mainstem storage format --data-dir /srv/mainstem -o node.id=2",
        after_long_help = "From kafka-storage.sh:
  -c is --config, and -f is --feature."
    )]
    Format {
        #[command(flatten)]
        place: PlaceOptions,
        /// The cluster id. Without it, a random one is used.
        #[arg(long, short = 't', value_name = "ID")]
        cluster_id: Option<String>,
        /// Succeed if the directory is already formatted for this cluster and node.
        #[arg(long, short = 'g')]
        ignore_formatted: bool,
        /// The release of Apache Kafka whose metadata format to use. Only 4.4 is supported.
        #[arg(long, short = 'r', value_name = "RELEASE")]
        release_version: Option<String>,
        /// A feature and its level, such as transaction.version=1. Features that Mainstem doesn't support can only have level 0.
        #[arg(long, short_alias = 'f', value_name = "NAME=LEVEL")]
        feature: Vec<String>,
        /// Create a user, such as 'SCRAM-SHA-512=[name=admin,password=secret]'. With @FILE, each line of the file is such a value, which keeps
        /// passwords out of the process list.
        #[arg(long, short = 'S', value_name = "USER")]
        add_scram: Vec<String>,
        /// Import the SCRAM users, ACLs and quotas of another cluster. DIR is the __cluster_metadata-0 folder of any of its nodes, or the log
        /// directory that holds it. It is only read.
        #[arg(long, value_name = "DIR")]
        security_from: Option<PathBuf>,
        /// Accepted for scripts: a formatted node is always its own quorum.
        #[arg(long, short = 's')]
        standalone: bool,
    },
}

/// A data directory, given directly or by properties.
#[derive(Debug, Args)]
pub(crate) struct PlaceOptions {
    /// The data directory [default: ./mainstem-data]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// A properties file, as for Apache Kafka.
    #[arg(long, short_alias = 'c', value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Set a property. Overrides the file.
    #[arg(short = 'o', long = "set", value_name = "KEY=VALUE")]
    pub(crate) options: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// Show the content of log files, and any corruption.
    Dump(DumpOptions),
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem log dump mainstem-data/orders-0/*.log
  mainstem log dump mainstem-data/__cluster_metadata-0/*.log --deep --json
  mainstem log dump mainstem-data/orders-0/*.index")]
pub(crate) struct DumpOptions {
    /// The files: .log, .index, .timeindex, .snapshot, .txnindex, .checkpoint, or leader-epoch-checkpoint.
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Show records, too, not only batches.
    #[arg(long)]
    pub(crate) deep: bool,
    /// The kind of records. Without it, the directory's name decides.
    #[arg(long, value_name = "KIND")]
    pub(crate) decode: Option<RecordKind>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RecordKind {
    /// Records of an ordinary topic.
    Records,
    /// Metadata of the cluster.
    ClusterMetadata,
    /// Groups and their offsets.
    ConsumerOffsets,
    /// Transactions.
    TransactionState,
}
