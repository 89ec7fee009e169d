//! The commands, with one file for each noun or everyday verb.

mod acl;
#[cfg(feature = "products")]
mod alert;
mod cluster;
mod config;
#[cfg(feature = "products")]
mod connector;
#[cfg(feature = "products")]
mod console;
mod consume;
#[cfg(feature = "products")]
mod demo;
#[cfg(feature = "products")]
mod doctor;
#[cfg(feature = "products")]
mod findings;
mod group;
mod log;
mod man;
mod own_nodes;
mod own_process;
#[cfg(feature = "products")]
mod pipeline;
mod produce;
#[cfg(feature = "products")]
mod products;
mod quota;
#[cfg(feature = "products")]
mod schema;
pub(crate) mod server;
#[cfg(feature = "products")]
mod sql;
#[cfg(feature = "products")]
pub(crate) mod sql_process;
#[cfg(feature = "products")]
mod status;
mod storage;
mod topic;
mod txn;
mod user;
mod verify;
#[cfg(feature = "products")]
mod worker;

use mainstem_client::Cluster;
use mainstem_stdx::nearest;

use crate::cli::{Command, Global};
use crate::failure::Failure;

/// Completion scripts set this variable.
pub(crate) const COMPLETE_VARIABLE: &str = "MAINSTEM_COMPLETE";

/// Runs a command that talks to a cluster.
pub(crate) async fn run(global: &Global, command: Command) -> Result<(), Failure> {
    match command {
        Command::Topic(command) => topic::run(global, command).await,
        Command::Produce(options) => produce::run(global, &options).await,
        Command::Consume(options) => consume::run(global, &options).await,
        #[cfg(feature = "products")]
        Command::Schema(options) => schema::run(global, options).await,
        #[cfg(feature = "products")]
        Command::Demo(options) => demo::run(global, &options).await,
        #[cfg(feature = "products")]
        Command::Sql(options) => sql::run(global, &options).await,
        #[cfg(feature = "products")]
        Command::Worker(options) => worker::run(global, &options).await,
        #[cfg(feature = "products")]
        Command::Connector(options) => connector::run(global, options).await,
        #[cfg(feature = "products")]
        Command::Console(options) => console::run(global, options).await,
        #[cfg(feature = "products")]
        Command::Pipeline(command) => pipeline::run(global, command).await,
        Command::Verify(options) => verify::run(global, &options).await,
        Command::Group(command) => group::run(global, command).await,
        Command::Txn(command) => txn::run(global, command).await,
        Command::User(command) => user::run(global, command).await,
        Command::Acl(command) => acl::run(global, command).await,
        Command::Quota(command) => quota::run(global, command).await,
        Command::Config(command) => config::run(global, command).await,
        #[cfg(feature = "products")]
        Command::Status(options) => status::run(global, &options).await,
        Command::Cluster(options) => cluster::run(global, options.command).await,
        #[cfg(feature = "products")]
        Command::Doctor(options) => doctor::run(global, &options).await,
        #[cfg(feature = "products")]
        Command::Alert(options) => alert::run(global, options).await,
        Command::Storage(command) => storage::run(global, command).await,
        Command::Log(command) => log::run(global, command),
        Command::Man { dir } => man::run(global, &dir),
        Command::Completions { shell } => {
            let (var, name) = (COMPLETE_VARIABLE, "mainstem");
            let shells = clap_complete::env::Shells::builtins();
            let shell = shells.completer(&shell.to_string());
            let shell =
                shell.ok_or_else(|| Failure::no("there is no completion script for this shell"))?;
            let mut script = Vec::new();
            shell.write_registration(var, name, name, name, &mut script)?;
            crate::output::print(&String::from_utf8_lossy(&script))
        }
        Command::Server(_) => unreachable!("main runs a node, outside of this runtime"),
    }
}

/// Kills this process when the one that started it ends.
fn end_with_parent() -> std::io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    Ok(())
}

/// Connects according to the global options.
async fn connect(global: &Global) -> Result<Cluster, Failure> {
    Ok(Cluster::connect(global.cluster_options()?).await?)
}

/// All partitions, or only the given one, which must exist.
fn chosen_partitions(topic: &str, count: i32, one: Option<i32>) -> Result<Vec<i32>, Failure> {
    match one {
        Some(partition) if partition < 0 || partition >= count => {
            let there = match count {
                1 => "its only partition is 0".to_owned(),
                _ => format!("its partitions are 0 to {}", count - 1),
            };
            Err(Failure::with_hint(
                format!("topic {topic} has no partition {partition}"),
                format!("{there}   ·   make more: mainstem topic alter {topic} --partitions N"),
            ))
        }
        Some(partition) => Ok(vec![partition]),
        None => Ok((0..count).collect()),
    }
}

/// Finds an existing topic. If it doesn't exist, the error suggests a similar name.
async fn existing_topic(
    cluster: &Cluster,
    name: &str,
) -> Result<mainstem_client::TopicDetail, Failure> {
    let topics = cluster.topics().await?;
    if let Some(topic) = topics.iter().find(|topic| topic.name == name) {
        return Ok(topic.clone());
    }
    // The list leaves out topics that the user may not describe. They aren't missing.
    if let Err(error) = cluster.find_topic(name).await
        && error.is_denied()
    {
        return Err(error.into());
    }
    let near = nearest(name, topics.iter().map(|topic| topic.name.as_str()));
    let create = format!("create it: mainstem topic create {name}");
    let hint = match near {
        Some(near) => format!("did you mean \"{near}\"?   {create}"),
        None => create,
    };
    Err(Failure::with_hint(
        format!("topic \"{name}\" does not exist on {}", cluster.bootstrap()),
        hint,
    ))
}
