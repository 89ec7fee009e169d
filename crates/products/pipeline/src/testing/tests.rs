//! Transcripts. A block that starts with `name:` is a pipeline, and each block after it is a test file. `UPDATE=1` rewrites the output.

use mainstem_stdx::transcript;

use super::{Suite, Variant};
use crate::load::tests::{golden, load};
use crate::{Folder, Pipeline, Template, Vars};

/// A verdict must not depend on the seed.
const SEEDS: u64 = 3;

fn report(pipeline: &Pipeline) -> String {
    let suite = match Suite::load(pipeline) {
        Ok(suite) => suite,
        Err(problems) => return problems.to_string().replace("\n\n", "\n"),
    };
    let outcomes = suite.cases().iter().map(|case| {
        let outcome = suite.run(case, 0);
        assert_eq!(outcome, suite.run(case, 0));
        assert_eq!(
            outcome.crashes > 0,
            outcome.passed.contains(&Variant::Crashed),
            "{outcome}"
        );
        for seed in 1..SEEDS {
            let other = suite.run(case, seed);
            assert_eq!(outcome.passed, other.passed, "seed {seed}: {other}");
        }
        outcome.to_string()
    });
    outcomes.collect::<Vec<_>>().join("\n")
}

fn check(name: &str) {
    golden(&format!("src/testing/transcripts/{name}.txt"), |text| {
        let mut current = None;
        transcript::run(text, |block| {
            if block.starts_with("name:") {
                return load(block)
                    .map(|pipeline| current = Some(pipeline))
                    .err()
                    .unwrap_or_default();
            }
            let Some(pipeline) = &mut current else {
                return "no pipeline".to_owned();
            };
            pipeline.folder = Folder::from_files([("t.yaml", block)]);
            pipeline.tests = vec!["t.yaml".to_owned()];
            report(pipeline)
        })
    });
}

#[test]
fn rows_are_compared_in_every_variant() {
    check("rows");
}

#[test]
fn time_is_virtual() {
    check("time");
}

#[test]
fn every_format_and_contract_can_be_tested() {
    check("formats");
}

#[test]
fn a_pipeline_needs_a_test() {
    assert!(report(&load("name: p").unwrap()).contains("the pipeline has no tests"));
}

#[test]
fn the_cases_of_all_templates_pass() {
    for template in Template::ALL {
        let pipeline = Pipeline::load(&template.folder(), &Vars::new()).unwrap();
        let suite = Suite::load(&pipeline).unwrap();
        for case in suite.cases() {
            let outcome = suite.run(case, 1);
            assert!(outcome.failure.is_none(), "{}: {outcome}", template.name);
        }
    }
}

#[test]
fn a_race_between_partitions_is_found() {
    let pipeline = load(
        "name: p
topics: {o: {partitions: 2}}
== a.sql
CREATE SOURCE o (id INT, n INT);
CREATE MATERIALIZED VIEW v AS SELECT DISTINCT ON (id) * FROM o;
== tests/a.yaml
- {name: race, given: {o: [{id: 1, n: 1}, {id: 1, n: 2, _partition: 1}]}, expect: {v: [{n: 1}]}}",
    )
    .unwrap();
    let suite = Suite::load(&pipeline).unwrap();
    for seed in 0..20 {
        let outcome = suite.run(&suite.cases()[0], seed);
        assert_eq!(outcome.passed, [Variant::AsWritten], "seed {seed}");
    }
}
