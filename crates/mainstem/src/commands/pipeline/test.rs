//! `mainstem pipeline test`: runs the cases, and prints each outcome.

use mainstem_pipeline::testing::Suite;
use serde_json::json;

use crate::cli::Global;
use crate::cli::pipeline::TestOptions;
use crate::failure::Failure;
use crate::output::{counted, print, say};

pub(super) fn run(global: &Global, options: &TestOptions) -> Result<(), Failure> {
    let pipeline = super::load(global, &options.folder)?;
    let suite = Suite::load(&pipeline).map_err(|problems| super::refuse(global, &problems))?;
    let (part, seed) = (options.name.as_deref().unwrap_or_default(), options.seed);
    let (mut all, mut failed) = (0, 0);
    for case in suite.cases().iter().filter(|case| case.name.contains(part)) {
        let outcome = suite.run(case, seed);
        all += 1;
        failed += i64::from(outcome.failure.is_some());
        // The exit code must be right even if the reader has closed the pipe.
        let _ = print(&match global.json {
            true => format!("{}\n", json!(outcome)),
            false => format!("{outcome}\n"),
        });
    }
    let tests = counted(all, "test");
    match (all, failed) {
        (0, _) => Err(Failure::usage(
            format!("no test has {part:?} in its name"),
            "leave out --name to run all",
        )),
        (_, 0) => {
            say(global, &format!("{tests} passed"));
            Ok(())
        }
        _ => Err(Failure::with_hint(
            format!("{failed} of {tests} failed"),
            format!("to repeat one: --name TEXT --seed {seed}"),
        )),
    }
}
