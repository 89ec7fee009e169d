//! The grammar of `mainstem schema`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, value_parser};
use mainstem_schema::Reference;

#[derive(Debug, Clone, Args)]
pub(crate) struct RegistryOptions {
    /// The address of the schema registry: Mainstem's, or Confluent's. May contain USER:PASSWORD@. Can be several, separated by commas [default: the cluster's, or http://127.0.0.1:8081]
    #[arg(
        long,
        global = true,
        value_name = "URL",
        env = "MAINSTEM_REGISTRY_URL",
        hide_env_values = true,
        help_heading = super::CONNECTION
    )]
    pub(crate) registry_url: Option<String>,
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem schema register orders-value order.avsc
  mainstem schema check orders-value order.avsc
  mainstem schema list
  mainstem schema diff orders-value 1 2")]
pub(crate) struct SchemaOptions {
    #[command(flatten)]
    pub(crate) registry: RegistryOptions,
    #[command(subcommand)]
    pub(crate) command: SchemaCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// List the subjects with their latest versions, or all versions of one subject.
    List {
        /// The subject.
        subject: Option<String>,
    },
    /// Print a schema.
    Get {
        /// The subject.
        #[arg(required_unless_present = "id")]
        subject: Option<String>,
        /// The version [default: the latest]
        #[arg(value_name = "VERSION", value_parser = value_parser!(i32).range(1..))]
        number: Option<i32>,
        /// Find the schema by the id that records carry.
        #[arg(long, conflicts_with = "subject")]
        id: Option<i32>,
    },
    /// Register a schema as the next version of a subject.
    Register {
        #[command(flatten)]
        schema: SchemaFile,
        /// Set the subject's compatibility level first, for example FULL or NONE.
        #[arg(long, value_name = "LEVEL")]
        compatibility: Option<String>,
    },
    /// Check whether a schema is compatible with a subject. The exit code is 1 if it isn't.
    Check(SchemaFile),
    /// Compare two versions. The exit code is 1 if they differ.
    Diff {
        /// The subject.
        subject: String,
        /// The old version [default: the one before the latest]
        #[arg(value_parser = value_parser!(i32).range(1..))]
        old: Option<i32>,
        /// The new version [default: the latest]
        #[arg(value_parser = value_parser!(i32).range(1..))]
        new: Option<i32>,
    },
    /// Delete a subject or one of its versions. Records that use it stay readable.
    Delete {
        /// The subject.
        subject: String,
        /// The version [default: all]
        #[arg(value_name = "VERSION", value_parser = value_parser!(i32).range(1..))]
        number: Option<i32>,
        /// Also remove the schema's id, so that records with it can't be decoded any more.
        #[arg(long)]
        permanent: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SchemaFile {
    /// The subject. Clients use TOPIC-value and TOPIC-key.
    pub(crate) subject: String,
    /// The file with the schema, or - for standard input.
    pub(crate) file: PathBuf,
    /// The schema's type [default: json for .json, protobuf for .proto, otherwise avro]
    #[arg(long = "type", value_name = "TYPE", ignore_case = true)]
    pub(crate) schema_type: Option<SchemaTypeName>,
    /// A registered schema that this one imports under NAME. Can be repeated.
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:VERSION]", value_parser = reference)]
    pub(crate) references: Vec<Reference>,
    /// Sort the parts whose order has no meaning.
    #[arg(long)]
    pub(crate) normalize: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum SchemaTypeName {
    Avro,
    Json,
    Protobuf,
}

fn reference(text: &str) -> Result<Reference, &'static str> {
    let (name, target) = text
        .split_once('=')
        .ok_or("write it like shop.Money=money:1")?;
    let numbered = target
        .rsplit_once(':')
        .and_then(|(subject, version)| Some((subject, version.parse().ok()?)));
    // The registry replaces -1 with the latest version.
    let (subject, version) = numbered.unwrap_or((target, -1));
    Ok(Reference {
        name: name.to_owned(),
        subject: subject.to_owned(),
        version,
    })
}
