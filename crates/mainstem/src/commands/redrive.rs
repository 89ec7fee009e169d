//! `mainstem redrive`: puts the dead letters of jobs, connectors and contracts back, or dismisses them.

use mainstem_jobs::redrive::{DeadLetterOwner, Mailbox, Redriven, settle};
use mainstem_monitor::flow::{self, FlowKind, FlowNode};
use mainstem_monitor::model::{Claim, Part};
use mainstem_terminal::words::quoted;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::subjects::Subjects;
use crate::cli::Global;
use crate::cli::reconcile::RedriveOptions;
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{counted, print, say, warn};

pub(crate) async fn run(global: &Global, options: &RedriveOptions) -> Result<(), Failure> {
    let subjects = Subjects::find(global, &options.subject).await?;
    let (global, snapshot) = (&subjects.global, &subjects.snapshot);
    if let Some(cause) = snapshot.failure(Part::Letters) {
        return Err(Failure::no(format!(
            "the DLQ records can't be counted: {cause}"
        )));
    }
    subjects.unseen.iter().for_each(|cause| warn(cause));
    check_counted(&subjects)?;
    let jobs = subjects.jobs().map(|it| {
        (
            DeadLetterOwner::Job(&it.name),
            it.dead_letters.waiting,
            Some(&it.dead_letters.topic),
        )
    });
    let connectors = subjects.connectors().map(|it| {
        (
            DeadLetterOwner::Connector(&it.name),
            it.letters_waiting,
            it.dead_letter_topic.as_ref(),
        )
    });
    let contracts = subjects.topics().map(|it| {
        (
            DeadLetterOwner::Contract(&it.name),
            it.letters_waiting,
            snapshot.diverted(&it.name).map(|it| &it.name),
        )
    });
    let all = jobs.chain(connectors).chain(contracts);
    let all = Vec::from_iter(all.filter_map(|(owner, letters, topic)| {
        Some((owner, letters.filter(|it| *it > 0)?, topic?))
    }));
    if all.is_empty() {
        report_none(&subjects, &options.subject.name)?;
    }
    for (owner, letters, topic) in all {
        let ((noun, name), letters) = (owner.parts(), counted(letters.cast_signed(), "DLQ record"));
        let step = match options.dismiss {
            true => {
                format!("mark {letters} of {noun} {name} as resolved, without a retry")
            }
            false => {
                warn_of_other_readers(&subjects, owner);
                format!(
                    "send {letters} of {noun} {name} again to all consumers of the original topics"
                )
            }
        };
        confirm(global, &step).await?;
        let done = apply(global, &subjects, (owner, topic), options.dismiss).await?;
        if global.json {
            let mut line = json!(done);
            (line["kind"], line["name"]) = (noun.into(), name.into());
            print(&format!("{line}\n"))?;
        } else {
            report(global, &done);
        }
    }
    Ok(())
}

/// Fails if the name may stand for something that couldn't be listed.
fn report_none(subjects: &Subjects, name: &str) -> Result<(), Failure> {
    let is_found = subjects.jobs().next().is_some()
        || subjects.connectors().next().is_some()
        || subjects.snapshot.diverted(name).is_some();
    let is_missing = |it: &Claim| match &*it.kind {
        "connector" => subjects.connectors().all(|found| found.name != it.name),
        "definition" => subjects.snapshot.failure(Part::Jobs).is_some(),
        _ => false,
    };
    let is_whole = match subjects.claims().next() {
        Some(_) => !subjects.claims().any(is_missing),
        None => is_found,
    };
    if let Some(cause) = subjects.unseen.last().filter(|_| !is_whole) {
        let message = format!("can't tell whether {name} has unresolved DLQ records");
        return Err(Failure::with_hint(message, cause));
    }
    let scope = match is_found {
        true => "",
        false => {
            "; redrive knows only the DLQs of Mainstem's views, sinks, connectors and contracts, and not those of applications"
        }
    };
    say(
        &subjects.global,
        &format!("{name} has no unresolved DLQ records{scope}"),
    );
    Ok(())
}

/// Fails if a connector's count is unknown, because that isn't the same as none.
fn check_counted(subjects: &Subjects) -> Result<(), Failure> {
    let mut connectors = subjects.connectors();
    let Some(uncounted) = connectors.find(|it| it.letters_waiting.is_none()) else {
        return Ok(());
    };
    let name = &uncounted.name;
    Err(Failure::with_hint(
        format!("the worker of connector {name} can't count its DLQ records"),
        format!(
            "it is Apache's, or an older Mainstem; for the latter: mainstem connector redrive {}",
            quoted(name)
        ),
    ))
}

/// Other readers may have processed the records already, or newer ones. Only the owner is safe from both.
fn warn_of_other_readers(subjects: &Subjects, owner: DeadLetterOwner<'_>) {
    let (name, edges) = (owner.parts().1, flow::edges(&subjects.snapshot));
    let is_input = |node: &FlowNode| match owner {
        DeadLetterOwner::Contract(topic) => node.name == topic,
        _ => edges
            .iter()
            .any(|it| it.from == *node && it.to.name == name),
    };
    let reads = edges
        .iter()
        .filter(|it| it.from.kind == FlowKind::Topic && it.to.name != name && is_input(&it.from));
    let mut names = Vec::new();
    for name in reads.map(|it| it.to.name.as_str()) {
        names.extend((!names.contains(&name)).then_some(name));
    }
    if !names.is_empty() {
        warn(&format!(
            "other readers get the records too, and may count them twice or overwrite newer rows with them: {}",
            names.join(", ")
        ));
    }
}

async fn apply(
    global: &Global,
    subjects: &Subjects,
    (owner, topic): (DeadLetterOwner<'_>, &str),
    dismisses: bool,
) -> Result<Redriven, Failure> {
    if let DeadLetterOwner::Connector(name) = owner {
        let (path, body) = (
            ["connectors", name, "redrive"],
            json!({ "dismiss": dismisses }),
        );
        let done = subjects
            .connect
            .call(Method::POST, &path, "", Some(&body))
            .await?;
        return Ok(Redriven::deserialize(done).unwrap_or_default());
    }
    let Some(mut mailbox) = Mailbox::open(&super::connect(global).await?, topic).await? else {
        return Ok(Redriven::default());
    };
    let job = subjects
        .jobs()
        .find(|job| DeadLetterOwner::Job(&job.name) == owner);
    mailbox.mark_keyed(|topic| job?.row_key(topic));
    let done = settle(&mailbox, owner, dismisses).await;
    done.map_err(|error| {
        Failure::with_hint(
            error.to_string(),
            "run it again; no DLQ record is retried twice",
        )
    })
}

pub(super) fn report(global: &Global, done: &Redriven) {
    let letters = |count: u64| counted(count.cast_signed(), "DLQ record");
    match done.dismissed {
        0 => say(
            global,
            &format!("put back {}", counted(done.records.cast_signed(), "record")),
        ),
        count => say(global, &format!("dismissed {}", letters(count))),
    }
    if done.outdated > 0 {
        say(
            global,
            &format!(
                "left out {}, because newer records have their keys",
                letters(done.outdated)
            ),
        );
    }
    if done.skipped > 0 {
        warn(&format!(
            "skipped {}. A redrive skips records that another job wrote, that hold a computed row, that are truncated or lack headers, whose topic is deleted, or whose key's later records have expired. This job's own stay unresolved; mark them as resolved: mainstem redrive NAME --dismiss",
            letters(done.skipped)
        ));
    }
}
