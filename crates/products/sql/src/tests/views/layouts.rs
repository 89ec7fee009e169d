//! Pins the layouts of states. A view whose layout changes refuses its state after an upgrade.

use mainstem_client::RecordList;
use mainstem_dialect::meaning::Edition;

use super::*;
use crate::plan;

const HINT: &str = "existing views with this query would stop after an upgrade";

#[test]
fn every_view_reads_the_state_of_earlier_versions() {
    check("layouts.txt", &[Edition::PostgreSql, Edition::DataFusion]);
    check("layouts-incremental.txt", &[Edition::Incremental]);
    check("layouts-complete.txt", &[Edition::Complete]);
    check("layouts-correcting.txt", &[Edition::Correcting]);
}

/// `UPDATE=1` fills in the layout of a new query. It never changes one.
fn check(file: &str, editions: &[Edition]) {
    let path = format!("{}/testdata/{file}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(&path).expect("readable");
    let (script, cases) = text.trim_end().split_once("\n\n").expect("has cases");
    let (topics, mut filled) = (topics_of(script), format!("{script}\n"));
    let is_update = std::env::var_os("UPDATE").is_some();
    for case in cases.split("\n\n") {
        let (sql, stored) = case.split_once('\n').unwrap_or((case, ""));
        let pipelines = Vec::from_iter(editions.iter().map(|edition| {
            let planned = plan::view_by(&select(sql), &topics, "v", *edition);
            planned
                .unwrap_or_else(|error| panic!("{sql}: {error:?}"))
                .0
                .pipeline
        }));
        // The file has no spaces at the ends of lines.
        let stored = match stored.is_empty() && is_update {
            true => pipelines[0].layout.clone(),
            false => format!("{stored}\n").replace("->\n", "-> \n"),
        };
        for pipeline in pipelines {
            assert!(
                pipeline.can_read(&stored),
                "{HINT}: {sql}\nstored:\n{stored}now:\n{}",
                pipeline.layout
            );
        }
        filled += &format!("\n{sql}\n{}", stored.replace(" \n", "\n"));
    }
    if is_update {
        std::fs::write(path, filled).expect("writable");
    }
}

#[test]
fn only_the_numbers_of_stages_may_differ() {
    let query =
        "SELECT a.id, t.n FROM a JOIN (SELECT k, count(*) AS n FROM b GROUP BY k) t ON a.id = t.k";
    let pipeline = view(query).expect("plans").0.pipeline;
    for (from, to, can_read) in [
        (" stage ", " stage 1", true),
        (" stage ", "0 stage ", false),
        ("Int64", "Int32", false),
        ("Count", "Sum", false),
        ("\n", "\n9 a: k Int64 -> count\n", false),
    ] {
        let stored = pipeline.layout.replace(from, to);
        assert_ne!(stored, pipeline.layout);
        assert_eq!(pipeline.can_read(&stored), can_read, "{stored}");
    }
}

#[test]
fn entries_without_a_known_layout_are_refused() {
    use mainstem_jobs::{Body, Clock, Output};
    for (has_layout, key) in [
        (false, [2, 0xFF, 0xFF]),
        (false, [1, 0, 0]),
        (true, [2, 0, 0]),
        (true, [0, 0, 0]),
    ] {
        let mut view = Running::new("SELECT k, count(*) AS n FROM s GROUP BY k");
        if has_layout {
            view.step(&[]);
        }
        let Running { body, state, .. } = &mut view;
        state.put(Bytes::copy_from_slice(&key), Bytes::from_static(b"x"));
        state.commit();
        let stepped = body.step(
            RecordList::EMPTY,
            &mut Clock::at(0),
            state,
            &mut Output::default(),
        );
        let is_refused = matches!(stepped, Err(mainstem_views::body::BodyError::OtherLayout));
        assert!(is_refused, "{key:?}");
        assert_eq!(state.changed(b"").count(), 0, "{key:?}");
    }
}
