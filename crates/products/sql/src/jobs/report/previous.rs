//! Exchanges reports with release 0.5, which has the texts `doubt` and `loss` instead of problems.

use mainstem_client::stored::field;
use mainstem_problem::{Problem, ProblemKind, Subject};
use serde::Serialize;

use super::JobReport;

/// A report that both releases can read.
#[derive(Serialize)]
pub(super) struct StoredReport<'a> {
    #[serde(flatten)]
    report: &'a JobReport,
    #[serde(skip_serializing_if = "Option::is_none")]
    doubt: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    loss: Option<String>,
}

impl<'a> StoredReport<'a> {
    pub(super) fn new(report: &'a JobReport) -> Self {
        Self {
            report,
            doubt: report.doubt(),
            loss: report.loss().map(Problem::to_string),
        }
    }
}

/// Adds the problems to a report that has only the texts.
pub(super) fn with_problems(mut report: JobReport, stored: &[u8]) -> JobReport {
    if report.problems.is_empty() && report.problem.is_some() {
        let (loss, doubt): (Option<String>, Option<String>) =
            (field(stored, "loss"), field(stored, "doubt"));
        let loss = loss.map(|cause| Problem::new(ProblemKind::RecordsLost, cause));
        report.problems.extend(loss);
        report.problems.extend(doubt.as_deref().map(of_doubt));
    }
    report
}

fn of_doubt(doubt: &str) -> Problem {
    // Stored text: release 0.5 has these words, and then the topic.
    match doubt.split_once("it waits for the view that writes topic ") {
        Some((_, topic)) => {
            Problem::new(ProblemKind::WaitsForView, doubt).about(Subject::topic(topic))
        }
        None => Problem::new(ProblemKind::SuspectResults, doubt),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::VERSION;
    use super::*;

    #[test]
    fn release_5_and_this_one_read_each_other() {
        let waits = "b: it waits for the view that writes topic a";
        let report = JobReport {
            problem: Some(format!("b: lost; {waits}")),
            problems: vec![
                Problem::new(ProblemKind::RecordsLost, "b: lost"),
                Problem::new(ProblemKind::WaitsForView, waits).about(Subject::topic("a")),
            ],
            ..JobReport::default()
        };
        let stored = VERSION.encode(&StoredReport::new(&report)).unwrap();
        assert_eq!(JobReport::decode(&stored), report);
        let mut old: Value = serde_json::from_slice(&stored).unwrap();
        assert_eq!(
            [&old["loss"], &old["doubt"]],
            [&json!("b: lost"), &json!(waits)]
        );
        old.as_object_mut().unwrap().remove("problems");
        assert_eq!(JobReport::decode(old.to_string().as_bytes()), report);
    }
}
