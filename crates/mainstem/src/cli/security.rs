//! The grammar of `mainstem user`, `mainstem acl` and `mainstem quota`.

use std::net::IpAddr;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCandidates;
use mainstem_access::{AclHost, Operation, Pattern, Principal, ResourceType, Role};

use super::complete;

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem user create alice --role operator
  mainstem user password alice --password-stdin < password.txt
  mainstem user list")]
pub(crate) enum UserCommand {
    /// Create a user, and print its new password.
    Create {
        /// The user's name.
        name: String,
        /// Give the user the ACLs of a role. Without one, the user has no permissions yet.
        #[arg(long, value_parser = roles())]
        role: Option<Role>,
        #[command(flatten)]
        password: PasswordOptions,
    },
    /// List the users and their roles.
    List,
    /// Give a user a new password, and print it.
    Password {
        /// The user's name.
        #[arg(add = ArgValueCandidates::new(complete::users))]
        name: String,
        #[command(flatten)]
        password: PasswordOptions,
    },
    /// Delete a user, and offer to remove its ACLs.
    Delete {
        /// The user's name.
        #[arg(add = ArgValueCandidates::new(complete::users))]
        name: String,
        /// Keep its ACLs. A later user of this name gets them.
        #[arg(long)]
        keep_acls: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PasswordOptions {
    /// Read the password from standard input, or ask for it on a terminal. Otherwise it is random.
    #[arg(long)]
    pub(crate) password_stdin: bool,
}

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem acl allow alice read,write orders
  mainstem acl allow alice read group:billing- --prefix
  mainstem acl check alice write orders
  mainstem acl list alice")]
pub(crate) enum AclCommand {
    /// Allow operations on a resource, or give a role.
    #[command(before_help = "Examples:
  mainstem acl allow alice read,write orders
  mainstem acl allow alice read group:billing
  mainstem acl allow alice --role viewer")]
    Allow {
        /// A user's name, a principal such as User:CN=billing, or * for everybody.
        #[arg(value_parser = principal, add = ArgValueCandidates::new(complete::users))]
        who: Principal,
        #[command(flatten)]
        rule: RuleOptions,
        /// Give the ACLs of a role. They replace those of the previous role.
        #[arg(long, value_parser = roles(), required_unless_present = "resource", conflicts_with = "RuleOptions")]
        role: Option<Role>,
    },
    /// Deny operations on a resource. This wins over every ACL that allows them.
    #[command(mut_arg("operations", |arg| arg.required(true)), mut_arg("resource", |arg| arg.required(true)))]
    Deny {
        /// A user's name, a principal such as User:CN=billing, or * for everybody.
        #[arg(value_parser = principal, add = ArgValueCandidates::new(complete::users))]
        who: Principal,
        #[command(flatten)]
        rule: RuleOptions,
    },
    /// Delete all ACLs of a user, or those for some operations and one resource.
    Delete {
        /// A user's name, a principal such as User:CN=billing, or * for everybody.
        #[arg(value_parser = principal, add = ArgValueCandidates::new(complete::users))]
        who: Principal,
        #[command(flatten)]
        rule: RuleOptions,
        /// Only list the ACLs that would be deleted.
        #[arg(long)]
        dry_run: bool,
    },
    /// List ACLs.
    List {
        /// Only those that apply to this user.
        #[arg(value_parser = principal, add = ArgValueCandidates::new(complete::users))]
        who: Option<Principal>,
        /// Only those that apply to this resource.
        #[arg(long, value_name = "RESOURCE", value_parser = resource)]
        on: Option<Pattern>,
    },
    /// Check whether a user is authorized for an operation, and show which ACL decides. The exit code is 1 for no.
    Check(CheckOptions),
}

#[derive(Debug, Args)]
pub(crate) struct RuleOptions {
    /// With commas: read, write, create, delete, alter, describe, describe-configs, alter-configs, all.
    #[arg(value_parser = operations)]
    pub(crate) operations: Option<Operations>,
    /// A topic, group:NAME, transactional-id:NAME, or cluster. The name * stands for all.
    #[arg(value_parser = resource, add = ArgValueCandidates::new(complete::topics))]
    pub(crate) resource: Option<Pattern>,
    /// Match by prefix: the ACL applies to every resource whose name starts like this.
    #[arg(long, requires = "resource")]
    pub(crate) prefix: bool,
    /// Only for clients at this address, or in a range such as 10.0.0.0/8.
    #[arg(long, value_name = "ADDRESS", value_parser = host)]
    pub(crate) host: Option<AclHost>,
}

/// One word with commas. To clap, a `Vec` would be several words.
#[derive(Clone, Debug)]
pub(crate) struct Operations(pub(crate) Vec<Operation>);

#[derive(Debug, Args)]
pub(crate) struct CheckOptions {
    /// A user's name, or a principal such as User:CN=billing.
    #[arg(value_parser = principal, add = ArgValueCandidates::new(complete::users))]
    pub(crate) who: Principal,
    /// For example read, write or describe.
    #[arg(value_parser = operation)]
    pub(crate) operation: Operation,
    /// A topic, group:NAME, transactional-id:NAME, or cluster.
    #[arg(value_parser = resource, add = ArgValueCandidates::new(complete::topics))]
    pub(crate) resource: Pattern,
    /// The client's address. Without it, ACLs for single addresses and ranges don't count.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) host: Option<IpAddr>,
}

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem quota set user:alice producer_byte_rate=10MiB
  mainstem quota set user:alice,client-id:batch consumer_byte_rate=1MiB
  mainstem quota set ip connection_creation_rate=50
  mainstem quota delete user:alice")]
pub(crate) enum QuotaCommand {
    /// Set quotas.
    Set {
        /// user:NAME, client-id:NAME, both with a comma, or ip:ADDRESS. Without a name, the default for all.
        who: String,
        /// Limits per second: producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate, connection_creation_rate.
        #[arg(required = true, value_name = "KEY=VALUE")]
        limits: Vec<String>,
    },
    /// List all quotas.
    List,
    /// Delete quotas.
    Delete {
        /// user:NAME, client-id:NAME, both with a comma, or ip:ADDRESS. Without a name, the default for all.
        who: String,
        /// The quotas [default: all]
        #[arg(value_name = "KEY")]
        keys: Vec<String>,
    },
}

fn roles() -> impl TypedValueParser<Value = Role> {
    let names = PossibleValuesParser::new(Role::VARIANTS.iter().map(|role| role.name()));
    names.try_map(|name| Role::parse(&name).ok_or("there is no such role"))
}

fn principal(text: &str) -> Result<Principal, &'static str> {
    match text.strip_prefix("User:").unwrap_or(text) {
        "" => Err("the name is empty"),
        _ if text.starts_with("user:") => Err("write only the name, or User: with a capital U"),
        name => Ok(Principal::user(name)),
    }
}

/// Kafka's name as the command line spells it: `describe-configs`.
pub(crate) fn spelled(name: &str) -> String {
    name.to_lowercase().replace('_', "-")
}

fn operation(text: &str) -> Result<Operation, String> {
    let all = || Operation::VARIANTS.iter().copied();
    let found = all().find(|known| spelled(known.name()) == spelled(text));
    found.ok_or_else(|| {
        let names: Vec<_> = all().map(|known| spelled(known.name())).collect();
        format!("choose from {}", names.join(", "))
    })
}

fn operations(text: &str) -> Result<Operations, String> {
    let all = text.split(',').map(operation);
    all.collect::<Result<_, _>>().map(Operations)
}

/// Topic names have no colons. The topic `cluster` is written `topic:cluster`.
fn resource(text: &str) -> Result<Pattern, &'static str> {
    if text == "cluster" {
        return Ok(Pattern::cluster());
    }
    let (kind, name) = text.split_once(':').unwrap_or(("topic", text));
    let mut kinds = ResourceType::VARIANTS.iter().copied();
    match kinds.find(|known| spelled(known.name()) == spelled(kind)) {
        None | Some(ResourceType::Cluster) => {
            Err("write a topic, group:NAME, transactional-id:NAME, or cluster")
        }
        Some(_) if name.is_empty() => Err("the name is empty"),
        // As a DENY, it would silently protect nothing.
        Some(_) if name != "*" && name.ends_with('*') => {
            Err("a * works only alone; write the start of the names, and add --prefix")
        }
        Some(kind) => Ok(Pattern::literal(kind, name)),
    }
}

fn host(text: &str) -> Result<AclHost, &'static str> {
    let host = Some(AclHost::new(text)).filter(AclHost::is_valid);
    host.ok_or(
        "write an address or a range, such as 10.0.0.5 or 10.0.0.0/8; host names never match",
    )
}
