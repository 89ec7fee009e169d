//! `mainstem mirror`: sends orders for a link, and waits for what the nodes make of them.

mod compare;
mod create;
mod open;
mod resync;
mod show;
mod tails;
mod takeover;

use mainstem_client::Cluster;
use mainstem_mirror::{Link, LinkCommand, LinkStatus, MirrorError, pattern, send, statuses};
use mainstem_stdx::nearest;

use super::connect;
use crate::cli::Global;
use crate::cli::mirror::MirrorCommand;
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{counted, say};
pub(super) use compare::reconcile;
pub(super) use open::wait as wait_until_open;

pub(crate) async fn run(global: &Global, command: MirrorCommand) -> Result<(), Failure> {
    let cluster = &connect(global).await?;
    match command {
        MirrorCommand::Create(options) => create::create(global, cluster, &options, false).await,
        MirrorCommand::Reverse(options) => create::create(global, cluster, &options, true).await,
        MirrorCommand::Alter { name, source } => {
            create::alter(global, cluster, &name, &source).await
        }
        MirrorCommand::Status { name: None } => show::all(global, &statuses(cluster).await?),
        MirrorCommand::Status { name: Some(name) } => {
            show::one(global, &find(cluster, &name).await?)
        }
        MirrorCommand::Pause { name } => {
            order(
                cluster,
                &name,
                LinkCommand::Pause(Link::PAUSED_BY_USER.to_owned()),
            )
            .await?;
            say(
                global,
                &format!("mirror {name} is paused   ·   go on: mainstem mirror resume {name}"),
            );
            Ok(())
        }
        MirrorCommand::Resume { name } => {
            order(cluster, &name, LinkCommand::Resume).await?;
            say(
                global,
                &format!("mirror {name} goes on   ·   watch it: mainstem mirror status {name}"),
            );
            Ok(())
        }
        MirrorCommand::Promote {
            chosen,
            cancel: true,
            ..
        } => open::cancel(global, cluster, &chosen).await,
        MirrorCommand::Promote {
            chosen,
            still,
            within,
            ..
        } => open::promote(global, cluster, &chosen, (still, within)).await,
        MirrorCommand::Failover { chosen, gap, save } => {
            open::fail_over(global, cluster, &chosen, (gap, &save)).await
        }
        MirrorCommand::Resync { name, topics, save } => {
            resync::run(global, cluster, (&name, topics.as_deref()), &save).await
        }
        MirrorCommand::Delete { name, with_topics } => {
            delete(global, cluster, &name, with_topics).await
        }
    }
}

async fn order(cluster: &Cluster, name: &str, order: LinkCommand) -> Result<(), Failure> {
    if !matches!(order, LinkCommand::Create(_)) {
        // This gives a typo its hint.
        find(cluster, name).await?;
    }
    Ok(send(cluster, name, &order).await?)
}

async fn find(cluster: &Cluster, name: &str) -> Result<LinkStatus, Failure> {
    let mut all = statuses(cluster).await?;
    if let Some(at) = all.iter().position(|it| it.name == name) {
        return Ok(all.swap_remove(at));
    }
    let near = nearest(name, all.iter().map(|it| it.name.as_str()));
    let hint = near.map_or("list them: mainstem mirror status".to_owned(), |it| {
        format!("did you mean \"{it}\"?")
    });
    Err(Failure::with_hint(
        format!("there is no mirror \"{name}\""),
        hint,
    ))
}

/// The topics that match, and aren't open yet.
fn choose(status: &LinkStatus, topics: Option<&str>) -> Result<Vec<String>, Failure> {
    let wanted = pattern("--topics", topics.unwrap_or(".*"))?;
    let chosen = status
        .topics
        .iter()
        .filter(|it| it.1.phase() != mainstem_mirror::MirrorPhase::Open && wanted.is_match(it.0));
    let chosen = Vec::from_iter(chosen.map(|it| it.0.clone()));
    let name = &status.name;
    let which = if topics.is_some() {
        "no such topic"
    } else {
        "no topic"
    };
    match chosen.is_empty() {
        true => Err(Failure::with_hint(
            format!("mirror {name} has {which} that isn't promoted"),
            format!("list its topics: mainstem mirror status {name}"),
        )),
        false => Ok(chosen),
    }
}

async fn delete(
    global: &Global,
    cluster: &Cluster,
    name: &str,
    deletes_topics: bool,
) -> Result<(), Failure> {
    let mirrored = choose(&find(cluster, name).await?, None).unwrap_or_default();
    let count = counted(mirrored.len() as i64, "topic");
    match (mirrored.is_empty(), deletes_topics) {
        (true, _) => {}
        (false, true) => {
            confirm(
                global,
                &format!("delete mirror {name}, and this cluster's copy of {count}"),
            )
            .await?;
        }
        (false, false) => {
            return Err(Failure::with_hint(
                format!("mirror {name} still copies {count}"),
                format!(
                    "keep them: mainstem mirror promote {name}   ·   drop them: add --with-topics"
                ),
            ));
        }
    }
    order(cluster, name, LinkCommand::Delete { deletes_topics }).await?;
    say(global, &format!("mirror {name} deleted"));
    Ok(())
}

impl From<MirrorError> for Failure {
    fn from(error: MirrorError) -> Self {
        let (message, read) = (error.to_string(), "read more: docs/mirrors.md");
        match error {
            MirrorError::Here(error) => error.into(),
            MirrorError::Source(error) if error.is_retriable() => Self::Unreachable {
address: None,
                message,
                hint: "check --from, and that this machine reaches the addresses that the source advertises".to_owned(),
            },
            MirrorError::Source(_) | MirrorError::Settings(_) => Self::with_hint(message, "check the file of --from-config"),
            MirrorError::Pattern { .. } => Self::usage(message, "for all names that start with app, write 'app.*'"),
            _ => Self::with_hint(message, read),
        }
    }
}
