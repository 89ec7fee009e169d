//! `mainstem reconcile`: compares each copy that a name stands for with its source. A connector's worker compares it, and this process compares jobs.

use std::time::Duration;

use indicatif::{HumanCount, ProgressBar, ProgressStyle};
use mainstem_client::when::rfc3339;
use mainstem_jobs::reconcile::{
    ReconcileOutcome, ReconcileProgress, ReconcileRequest, ReconcileVerdict, UndoRequest,
};
use mainstem_monitor::model::{ConnectorState, JobKind, JobState, Part};
use mainstem_sql::Session;
use mainstem_stdx::lock;
use mainstem_terminal::streams::{printable, stderr_is_terminal};
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::subjects::Subjects;
use crate::cli::Global;
use crate::cli::reconcile::ReconcileOptions;
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{Column, counted, print, rows, say};

const LOOK: Duration = Duration::from_millis(100);
const CONNECTOR: &str = "connector";
const COLUMNS: &[Column] = &[
    Column("COPY", "name", false),
    Column("TABLE", "table", false),
    Column("KEY", "key", false),
    Column("ROW IS", "kind", false),
    Column("IN COLUMNS", "columns", false),
];

/// A noun and a name.
type Copy<'a> = (&'static str, &'a str);

struct Comparer<'a> {
    global: &'a Global,
    subjects: &'a Subjects,
    session: Session,
    rate: u64,
}

pub(crate) async fn run(global: &Global, options: &ReconcileOptions) -> Result<(), Failure> {
    let subjects = &Subjects::find(global, &options.subject)
        .await
        .map_err(cant_tell)?;
    let (global, name) = (&subjects.global, &options.subject.name);
    let (copies, mut unknown) = match copies(subjects, name) {
        Err(_) if !options.undo && subjects.snapshot.mirrors.iter().any(|it| it.name == *name) => {
            return super::mirror::reconcile(global, options).await;
        }
        copies => copies?,
    };
    if (options.repair || options.undo) && copies.iter().any(|(noun, _)| *noun == "sink") {
        refuse_in_drill(global).await.map_err(cant_tell)?;
    }
    let mut comparer = Comparer {
        session: Session::new(global.cluster_options()?, std::env::current_dir()?),
        rate: options.rate,
        global,
        subjects,
    };
    if options.undo {
        return comparer.undo(&copies, options).await;
    }
    let mut differs = false;
    for copy @ (noun, name) in copies {
        let mut outcome = comparer.compare(copy, None).await;
        show(global, copy, &outcome)?;
        if options.repair && outcome.differences > 0 {
            if noun != "view" {
                let keys = counted(outcome.differences.cast_signed(), "key");
                confirm(global, &format!("overwrite or delete the rows of {keys} in the copy that {noun} {name} writes")).await?;
            }
            outcome = comparer.repair(copy, outcome).await;
            show(global, copy, &outcome)?;
        }
        differs |= outcome.verdict == ReconcileVerdict::Different;
        unknown.extend(
            (outcome.verdict == ReconcileVerdict::Unknown).then(|| format!("{noun} {name}")),
        );
    }
    match (differs, &unknown[..]) {
        (true, _) => Err(Failure::Different),
        (false, []) => Ok(()),
        (false, _) => Err(Failure::Unreachable {
            address: None,
            message: format!("the result is inconclusive for {}", unknown.join(", ")),
            hint: "read what can be compared: docs/reconcile.md".to_owned(),
        }),
    }
}

/// A repair would set production's rows back to those of the backup. For a connector, its worker refuses.
async fn refuse_in_drill(global: &Global) -> Result<(), Failure> {
    let status = super::backup::status(&super::connect(global).await?).await?;
    match status.is_some_and(|it| it.is_drill) {
        true => Err(Failure::usage(
            "this cluster is the copy of a drill, so it doesn't repair a sink: the tables may be production's",
            "to compare only, remove --repair",
        )),
        false => Ok(()),
    }
}

/// For a failure before the comparison. Exit code 1 must mean a difference.
pub(super) fn cant_tell(failure: Failure) -> Failure {
    match failure {
        Failure::No { message, hint } => Failure::Unreachable {
            address: None,
            message,
            hint: hint.unwrap_or_else(|| "nothing was compared".to_owned()),
        },
        other => other,
    }
}

/// The copies in the order of the flow, and the members of a pipeline that don't run or can't be seen.
fn copies<'a>(subjects: &'a Subjects, name: &str) -> Result<(Vec<Copy<'a>>, Vec<String>), Failure> {
    let jobs = subjects.jobs().map(|job| {
        (
            if job.kind == JobKind::Sink {
                "sink"
            } else {
                "view"
            },
            job.name.as_str(),
        )
    });
    let mut copies = Vec::from_iter(
        subjects
            .connectors()
            .map(|it| (CONNECTOR, it.name.as_str()))
            .chain(jobs),
    );
    copies.sort_by_key(|(noun, _)| *noun == "sink");
    let claimed = subjects.claims().filter(|it| it.kind == CONNECTOR);
    let missing = claimed.filter(|it| !copies.contains(&(CONNECTOR, &it.name)));
    let mut unknown =
        Vec::from_iter(missing.map(|it| format!("connector {}, which wasn't found", it.name)));
    let hidden = subjects
        .claims()
        .next()
        .and(subjects.snapshot.failure(Part::Jobs));
    unknown.extend(hidden.map(|cause| format!("its views and sinks: {cause}")));
    if copies.is_empty() && unknown.is_empty() {
        let hint = subjects.unseen.last().map_or(
            "name a connector, sink or view; list them: mainstem status   ·   to undo the repair of a deleted one, create it again first",
            String::as_str,
        );
        return Err(Failure::usage(
            format!("{name} has no table, view or sink to compare"),
            hint,
        ));
    }
    Ok((copies, unknown))
}

impl Comparer<'_> {
    /// Returns what a comparison finds afterwards.
    async fn repair(&mut self, copy: Copy<'_>, preview: ReconcileOutcome) -> ReconcileOutcome {
        let repair = self.compare(copy, Some(preview)).await;
        if repair.repaired == 0 {
            return repair;
        }
        let mut after = self.compare(copy, None).await;
        after.repaired = repair
            .repaired
            .min(repair.differences.saturating_sub(after.differences));
        if after.repaired < repair.repaired {
            let why = "some rows were written again, but still differ; look for a constraint, a missing column, a trigger, or a converter that replaces NULL";
            after.unchecked.push(why.to_owned());
        }
        if after.verdict == ReconcileVerdict::Different {
            // Only the repair has the reasons for the keys that it has left alone.
            let reasons = repair
                .unchecked
                .into_iter()
                .filter(|it| !after.unchecked.contains(it));
            after.unchecked.extend(Vec::from_iter(reasons));
        }
        after.repair_id = repair.repair_id;
        after
    }

    async fn undo(
        &mut self,
        copies: &[Copy<'_>],
        options: &ReconcileOptions,
    ) -> Result<(), Failure> {
        let (global, repair_id) = (self.global, options.repair_id.clone());
        let &[copy @ (noun, name)] = copies else {
            let names = Vec::from_iter(copies.iter().map(|(_, name)| *name)).join(", ");
            return Err(Failure::usage(
                "--undo takes one connector or sink",
                format!("name one of these: {names}"),
            ));
        };
        let which = repair_id
            .as_ref()
            .map_or("the last repair".to_owned(), |id| format!("repair {id}"));
        confirm(
            global,
            &format!("undo {which} of the copy that {noun} {name} writes"),
        )
        .await?;
        let request = ReconcileRequest {
            repairs: true,
            undo: Some(UndoRequest { repair_id }),
            ..ReconcileRequest::default()
        };
        let outcome = self.ask(copy, &request).await?;
        let (Some(id), Some(restored), Some(kept)) =
            (outcome.repair_id, outcome.restored, outcome.kept)
        else {
            return Err(Failure::no(format!(
                "the undo failed: {}",
                outcome.unchecked.join("; ")
            )));
        };
        match global.json {
            true => print(&format!(
                "{}\n",
                json!({ "kind": noun, "name": name, "repair_id": id, "restored": restored, "kept": kept })
            ))?,
            false => say(
                global,
                &format!(
                    "{noun} {name}: restored {} of repair {id}",
                    counted(restored.cast_signed(), "row")
                ),
            ),
        }
        match kept {
            0 => Ok(()),
            _ => Err(Failure::no(format!(
                "rows that weren't restored, because they have changed since the repair, or a constraint refuses them: {kept}"
            ))),
        }
    }

    async fn ask(
        &mut self,
        (noun, name): Copy<'_>,
        request: &ReconcileRequest,
    ) -> Result<ReconcileOutcome, Failure> {
        match noun {
            CONNECTOR => self.ask_worker(name, request).await,
            _ => self
                .session
                .reconcile(name, request)
                .await
                .map_err(|error| super::sql::failure(&error, "")),
        }
    }

    /// With a preview, it repairs those keys.
    async fn compare(
        &mut self,
        copy @ (noun, name): Copy<'_>,
        preview: Option<ReconcileOutcome>,
    ) -> ReconcileOutcome {
        let request = ReconcileRequest {
            rate: self.rate,
            repairs: preview.is_some(),
            preview,
            ..ReconcileRequest::default()
        };
        let bar = match stderr_is_terminal() && !self.global.quiet && !self.global.json {
            true => ProgressBar::new(0),
            false => ProgressBar::hidden(),
        };
        let style = ProgressStyle::with_template("{bar:30} {percent:>3} % · {wide_msg}");
        bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        let draw = async {
            loop {
                tokio::time::sleep(LOOK).await;
                let ReconcileProgress {
                    offsets,
                    offsets_read,
                    rows_read,
                } = *lock(&request.progress);
                // The rows are counted only as they come. There are rarely more than records.
                bar.set_length(offsets + offsets.max(rows_read));
                bar.set_position(offsets_read + rows_read);
                bar.set_message(printable(&format!(
                    "{noun} {name}: {} offsets, {} rows",
                    HumanCount(offsets_read),
                    HumanCount(rows_read)
                )));
            }
        };
        let outcome = tokio::select! {
            outcome = self.ask(copy, &request) => outcome,
            never = draw => never,
        };
        bar.finish_and_clear();
        // Exit code 1 must mean a difference.
        let mut outcome = outcome.unwrap_or_else(|failure| {
            ReconcileOutcome::unknown(failure.parts().0.unwrap_or_default())
        });
        if outcome.verdict == ReconcileVerdict::Equal && self.is_stuck(copy, &outcome) {
            outcome.verdict = ReconcileVerdict::Unknown;
            outcome
                .unchecked
                .push("it doesn't run, and records wait for it; see: mainstem status".to_owned());
        }
        outcome
    }

    /// Rows on their way to a job that stands still may never arrive.
    fn is_stuck(&self, (noun, name): Copy<'_>, outcome: &ReconcileOutcome) -> bool {
        let (runs, group) = match noun {
            CONNECTOR => {
                let found = self.subjects.connectors().find(|it| it.name == name);
                (
                    found.is_some_and(|it| it.state == ConnectorState::Running),
                    found.and_then(|it| it.group.as_ref()),
                )
            }
            _ => {
                let found = self.subjects.jobs().find(|it| it.name == name);
                (
                    found.is_some_and(|it| it.state == JobState::Running),
                    found.map(|it| &it.group),
                )
            }
        };
        let group = group.and_then(|name| self.subjects.snapshot.group(name));
        !runs && (outcome.in_flight > 0 || group.is_some_and(|it| it.lag.records > Some(0)))
    }

    async fn ask_worker(
        &self,
        name: &str,
        request: &ReconcileRequest,
    ) -> Result<ReconcileOutcome, Failure> {
        let (api, path) = (
            &self.subjects.connect,
            ["connectors", name, "reconciliations"],
        );
        let wanted = match &request.undo {
            Some(undo) => json!({ "undo": undo }),
            None => {
                json!({ "rate": request.rate, "repair": request.repairs, "preview": request.preview })
            }
        };
        let Some(started) = api.send(Method::POST, &path, "", Some(&wanted)).await? else {
            return Ok(ReconcileOutcome::unknown(
                "its worker is Apache's, or an older Mainstem",
            ));
        };
        let path = [&path[..], &[started["id"].as_str().unwrap_or_default()]].concat();
        loop {
            tokio::time::sleep(LOOK).await;
            let Some(state) = api.send(Method::GET, &path, "", None).await? else {
                return Ok(ReconcileOutcome::unknown(
                    "its worker has restarted; try again",
                ));
            };
            *lock(&request.progress) =
                ReconcileProgress::deserialize(&state["progress"]).unwrap_or_default();
            if state["outcome"].is_object() {
                return Ok(ReconcileOutcome::deserialize(&state["outcome"])
                    .unwrap_or_else(ReconcileOutcome::unknown));
            }
        }
    }
}

fn show(
    global: &Global,
    (noun, name): Copy<'_>,
    outcome: &ReconcileOutcome,
) -> Result<(), Failure> {
    if global.json {
        let mut line = json!(outcome);
        (line["kind"], line["name"]) = (noun.into(), name.into());
        return print(&format!("{line}\n"));
    }
    let listed = outcome.listed.iter().map(|it| {
        let [name, table, key, columns] =
            [name, &it.table, &it.key, &it.columns.join(",")].map(|text| json!(printable(text)));
        vec![name, table, key, json!(it.kind), columns]
    });
    rows(global, COLUMNS, &Vec::from_iter(listed))?;
    let verdict = match outcome.verdict {
        ReconcileVerdict::Equal => format!("equal as of {}", rfc3339(outcome.as_of_ms)),
        ReconcileVerdict::Different => counted(outcome.differences.cast_signed(), "difference"),
        ReconcileVerdict::Unknown => "can't tell".to_owned(),
    };
    let counts = [
        (
            outcome
                .differences
                .saturating_sub(outcome.listed.len() as u64),
            "not listed",
        ),
        (outcome.repaired, "repaired"),
        (outcome.equal, "equal"),
        (outcome.in_flight, "in flight"),
        (outcome.dismissed, "with dismissed DLQ records"),
    ];
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let counts = counts.map(|(count, what)| format!("   ·   {} {what}", HumanCount(*count)));
    say(
        global,
        &format!("{noun} {name}: {verdict}{}", String::from_iter(counts)),
    );
    outcome
        .unchecked
        .iter()
        .for_each(|cause| say(global, &format!("  {cause}")));
    if let Some(id) = &outcome.repair_id {
        say(
            global,
            &format!(
                "  the earlier rows are saved; to restore them: mainstem reconcile {name} --undo --repair-id {id}"
            ),
        );
    }
    Ok(())
}
