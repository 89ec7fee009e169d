//! Transcripts of signals, and a simulated table that changes while it is copied.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use mainstem_plugin::{Datum, Field, Kind, Record, Schema, Value};
use mainstem_stdx::SeededRng;

use super::window::{after, operation};
use super::{Chunk, Cursor, Merger, Plan, WINDOW_CLOSE, Window};
use crate::cdc::envelope::{self, Envelope};
use crate::cdc::limits::{PLAN_BYTES_MAX, SIGNAL_BYTES_MAX};

const UNCHANGED: &str = "~";

/// The first column is the key.
fn event(topic: &str, operation: char, row: &[&str]) -> Record {
    let fields =
        (0..row.len()).map(|index| Field::new(index.to_string(), Schema::new(Kind::String)));
    let schema = Schema::new(Kind::Struct(fields.collect())).into();
    let envelope = Envelope {
        before: Value::Null,
        after: Value::Struct(row.iter().copied().map(Value::from).collect()),
        source: Value::Null,
        operation,
        unix_micros: 0,
    };
    Record {
        topic: topic.into(),
        key: Datum::schemaless(Value::Struct(vec![row[0].into()])),
        value: Datum::new(
            envelope::schema("", &schema, &schema),
            envelope.into_value(),
        ),
        ..Record::default()
    }
}

/// In a step, `next` copies one table. Any other is a signal, with `'` for quotes and `T` for `data-collections`.
fn run(steps: &[&str]) -> (Merger, Vec<String>) {
    let tables = BTreeSet::from(["s.a", "s.b", "s.c(1"].map(str::to_owned));
    let mut merger = Merger {
        signals: "signals".into(),
        plan: Plan::default(),
        window: None,
    };
    let mut copied = Vec::new();
    for step in steps {
        let plan = &mut merger.plan;
        if let Some((kind, data)) = step.split_once(' ') {
            let data = data.replace('T', "'data-collections'").replace('\'', "\"");
            let mut records = vec![event(
                "signals",
                'c',
                &["id", &format!("{kind}-snapshot"), &data],
            )];
            merger.merge(&mut records);
            assert_eq!(records, []);
        } else if plan.is_running()
            && let Some(copy) = plan.current.clone()
        {
            copied.push(plan.advance(None).unwrap() + &copy.filter.unwrap_or_default());
        }
        merger.plan.choose(&tables);
        merger.plan = Plan::from_offset(&merger.plan.to_offset()).unwrap();
    }
    (merger, copied)
}

#[test]
fn signals_decide_what_is_copied() {
    const ALL: &str = "execute {T:['.*']}";
    #[rustfmt::skip]
    let cases: &[(&[&str], &str, &str)] = &[
        (&[ALL], "s.a s.b s.c(1", ""),
        (&["execute {T:['S.B'],'type':'INCREMENtAL'}", "execute {T:['`s`.`c(1`','s.b']}"], "s.b s.b s.c(1", ""),
        (&[ALL, "next", "pause "], "s.a", ""),
        (&[ALL, "pause ", "next", "resume "], "s.a s.b s.c(1", ""),
        (&[ALL, ALL, "next", "stop "], "s.a", ""),
        (&[ALL, ALL, "stop {T:['s.[ab]']}", "execute {T:['s.a']}"], "s.c(1 s.c(1 s.a", ""),
        (&["execute {T:['s.[ab]'],'additional-conditions':[{'data-collection':'s.b','filter':'x::int > 1'}]}"], "s.a s.b(x::int > 1\n)", ""),
        (&["execute {T:['s.a','b']}"], "s.a", "b: a signal names this"),
        (&["execute {T:['b']}", "resume "], "", ""),
        (&["execute {T:['s.a'],'additional-condition':'x) or (y'}"], "", "one SQL expression"),
        (&["execute {T:['s.a'],'additional-condition':'x; y'}"], "", "one SQL expression"),
        (&["execute {T:['s.a'],'conditions':[]}"], "", "unknown field"),
        (&["execute {T:['s.a'],'type':'blocking'}"], "", "type incremental"),
        (&["execute "], "", "data-collections is missing"),
        (&["execute {"], "", "JSON"),
        (&["take "], "", "its type"),
    ];
    for (steps, expected, problem) in cases {
        let (merger, copied) = run(&[*steps, &["next"; 6]].concat());
        assert_eq!(copied.join(" "), *expected, "{steps:?}");
        let problems = String::from_iter(merger.plan.skipped.warnings());
        assert!(
            problems.contains(problem) && problems.is_empty() == problem.is_empty(),
            "{steps:?}: {problems}"
        );
    }
}

#[test]
fn a_copy_that_was_given_up_asks_for_a_new_signal_until_it_is_repeated() {
    let mut plan = run(&["execute {T:['s.a']}", "execute {T:['s.a']}"]).0.plan;
    plan.skip("cause");
    let warning = String::from_iter(plan.skipped.warnings());
    assert!(warning.contains("send execute-snapshot again"), "{warning}");
    plan.choose(&BTreeSet::from(["s.a".to_owned()]));
    plan.advance(None);
    assert_eq!(plan.skipped.warnings().count(), 0);
}

#[test]
fn signals_have_limits() {
    let large = SIGNAL_BYTES_MAX - 100;
    for (filter, count, problem) in [
        ("x".repeat(SIGNAL_BYTES_MAX), 1, "the limit is"),
        (
            "x".repeat(large),
            PLAN_BYTES_MAX / large + 1,
            "signals that wait",
        ),
        ("(".repeat(large), 1, "one SQL expression"),
        ("1+".repeat(large / 2), 1, "one SQL expression"),
    ] {
        let signal = format!("execute {{T:['s.a'],'additional-condition':'{filter}'}}");
        let problems = Vec::from_iter(run(&vec![&*signal; count]).0.plan.skipped.warnings());
        assert!(problems[0].contains(problem), "{problems:?}");
    }
}

#[test]
fn only_a_truncate_or_other_columns_of_its_table_drop_a_chunk() {
    for (change, is_kept) in [
        (event("a", 'u', &["2", "x"]), true),
        (event("a", 'u', &["2", "x", "y"]), false),
        (event("a", 't', &["", ""]), false),
        (event("b", 't', &[""]), true),
    ] {
        let chunk = Chunk {
            records: vec![event("a", 'r', &["1", "x"])],
            ..Chunk::default()
        };
        assert_eq!(Window::new(String::new(), chunk).apply(&change), is_kept);
    }
}

/// A version and a large value, by key.
type Rows = BTreeMap<String, [String; 2]>;

struct Simulation {
    rng: SeededRng,
    table: Rows,
    stream: VecDeque<Record>,
    merger: Merger,
    copy: Rows,
    version: u32,
}

impl Simulation {
    fn change(&mut self) {
        self.version += 1;
        let (key, version) = (
            self.rng.below(10).to_string(),
            format!("{:06}", self.version),
        );
        let (operation, large) = match (self.rng.below(40), self.table.get_mut(&key)) {
            (0, _) => {
                self.table.clear();
                ('t', "")
            }
            (1..5, Some(_)) => {
                self.table.remove(&key);
                ('d', "")
            }
            (5..30, Some(row)) => {
                row[0].clone_from(&version);
                ('u', UNCHANGED)
            }
            _ => {
                self.table
                    .insert(key.clone(), [version.clone(), version.clone()]);
                ('u', &*version)
            }
        };
        self.stream
            .push_back(event("a", operation, &[&key, &version, large]));
    }

    fn read(&mut self) {
        let (Some(copy), None) = (&self.merger.plan.current, &self.merger.window) else {
            return;
        };
        let is_ahead = |key: &String| copy.cursor.iter().all(|cursor| *key > cursor.after[0]);
        let rows = Vec::from_iter(self.table.iter().filter(|(key, _)| is_ahead(key)).take(3));
        let chunk = Chunk {
            records: rows
                .iter()
                .map(|(key, [version, large])| event("a", 'r', &[key, version, large]))
                .collect(),
            placeholders: vec![UNCHANGED.into(); 3],
            rest: rows.last().map(|&(key, _)| Cursor {
                order: String::new(),
                after: vec![key.clone()],
                last: Vec::new(),
            }),
        };
        self.change();
        let id = self.version.to_string();
        self.stream
            .push_back(event("signals", 'c', &[&id, WINDOW_CLOSE, ""]));
        self.merger.window = Some(Window::new(id, chunk));
    }

    fn deliver(&mut self, count: usize) {
        let mut records = Vec::from_iter(self.stream.drain(..count.min(self.stream.len())));
        self.merger.merge(&mut records);
        for record in &records {
            let [key, version, large] =
                [0, 1, 2].map(|field| after(record)[field].as_str().unwrap().to_owned());
            match operation(record).unwrap() {
                "t" => self.copy.clear(),
                "d" => drop(self.copy.remove(&key)),
                _ => {
                    let row = self.copy.entry(key).or_default();
                    assert!(row[0] <= version, "a row went back in time");
                    row[0] = version;
                    if large != UNCHANGED {
                        row[1] = large;
                    }
                }
            }
        }
    }
}

#[test]
fn an_empty_copy_becomes_the_table_despite_changes_lag_and_restarts() {
    for seed in 0..300 {
        let mut world = Simulation {
            rng: SeededRng::new(seed),
            table: (0..10)
                .map(|key| (key.to_string(), ["0".into(), "old".into()]))
                .collect(),
            stream: VecDeque::new(),
            merger: run(&["execute {T:['s.a']}"]).0,
            copy: Rows::new(),
            version: 0,
        };
        while world.merger.plan.current.is_some() {
            match world.rng.below(10) {
                0 => world.merger.window = None,
                1..3 => world.change(),
                3..6 => world.read(),
                _ => world.deliver(3),
            }
        }
        world.deliver(usize::MAX);
        assert_eq!(world.copy, world.table, "seed {seed}");
    }
}
