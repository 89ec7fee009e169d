//! Promise 1: a program written against a release keeps working.
//!
//! In a release's `program.txt`, a line is a call. The indented words below it are the names that the release showed for it. A later binary
//! must show them all, and may show more. `RECORD=VERSION` writes them for a new release.
//!
//! | call | names |
//! |---|---|
//! | `server OPTIONS` | none: it starts the node for the following calls |
//! | `cluster OPTIONS` | none: it starts three nodes instead |
//! | `source OPTIONS` | none: it also starts the source of a mirror, whose address is in the file `source/address` |
//! | `run LINE` | the exit code of the shell line, HTTP statuses, and the keys and types of its JSON |
//! | `until LINE` | the same, once the line succeeds |
//! | `list KEY LINE` | the values of that key in its JSON |
//! | `help COMMAND` | subcommands, options, their choices and their variables |
//! | `metrics LINE` | the families that it prints, with their types and labels, once the monitor has sampled them |
//! | `openapi LINE` | the routes, parameters and schemas that it prints |

use std::time::{Duration, Instant};

use super::names::{self, Names};
use super::{FROZEN, Shell, cluster, promised, releases};
use crate::connect::until;

const INDENT: &str = "    ";
const WIDTH: usize = 160;
/// Longer than the monitor's longest pause.
const SAMPLE_WAIT: Duration = Duration::from_secs(70);

/// What a call has shown.
struct Outcome {
    call: String,
    found: Names,
    err: String,
}

/// The calls and comments of a file, each with its recorded names.
fn calls(text: &str) -> Vec<(&str, Vec<&str>)> {
    let mut calls: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in text.lines() {
        match line.strip_prefix(INDENT) {
            Some(names) => calls.last_mut().unwrap().1.extend(names.split(' ')),
            None => calls.push((line, Vec::new())),
        }
    }
    calls
}

/// Returns the names that a call shows, and its standard error.
fn perform(shell: &mut Shell, call: &str) -> (Names, String) {
    let (kind, rest) = call.split_once(' ').unwrap_or((call, ""));
    let read = |line: &str, names: &dyn Fn(&str) -> Names| {
        let done = shell.run(line, "");
        let mut names = names(&done.out);
        names.insert(format!("exit={}", done.code.unwrap_or(-1)));
        (names, done.err)
    };
    match kind {
        "" | "#" => Default::default(),
        "server" => {
            shell.start(rest);
            Default::default()
        }
        "cluster" => {
            cluster::start(shell, rest, &[]);
            Default::default()
        }
        "source" => {
            shell.start_source(rest);
            Default::default()
        }
        "run" => read(rest, &names::of_json),
        "until" => {
            let mut last = (Names::new(), String::new());
            until(rest, || {
                last = read(rest, &names::of_json);
                last.0.contains("exit=0")
            });
            last
        }
        "list" => {
            let (key, line) = rest.split_once(' ').unwrap();
            read(line, &|out| names::of_key(out, key))
        }
        "help" => read(&format!("mainstem {rest} --help"), &names::of_help),
        "metrics" => read(rest, &names::of_metrics),
        "openapi" => read(rest, &names::of_openapi),
        _ => panic!("unknown call: {call}"),
    }
}

/// Whether a command accepts an option that its help doesn't show.
fn accepts(shell: &Shell, call: &str, name: &str) -> bool {
    let Some(command) = call.strip_prefix("help") else {
        return false;
    };
    let works = |value| shell.run(&format!("mainstem {command} '{name}{value}' --help"), "");
    name.starts_with('-') && ["", "=1s"].into_iter().any(|it| works(it).code == Some(0))
}

/// The calls that lost names. `outcomes` is the run of a later program, which also serves this one if it starts with the same calls.
fn breaks(file: &str, outcomes: &mut Vec<Outcome>) -> Vec<String> {
    let text = std::fs::read_to_string(releases().join(file)).unwrap();
    let (mut shell, mut breaks, mut calls) = (Shell::new(), Vec::new(), calls(&text));
    calls.retain(|(call, _)| !call.is_empty() && !call.starts_with('#'));
    let performed = outcomes.iter().take(calls.len()).map(|it| it.call.as_str());
    if !performed.eq(calls.iter().map(|it| it.0)) {
        outcomes.clear();
        for (call, recorded) in &calls {
            let began = Instant::now();
            let (mut found, mut err) = perform(&mut shell, call);
            // Some metrics come from the monitor, which samples them. A scrape doesn't wake it, but the console does.
            while call.starts_with("metrics ")
                && !recorded.iter().all(|name| names::has(&found, name))
                && began.elapsed() < SAMPLE_WAIT
            {
                shell.run("node GET /api/counts", "");
                (found, err) = perform(&mut shell, call);
            }
            let call = (*call).to_owned();
            outcomes.push(Outcome { call, found, err });
        }
    }
    for ((_, mut lost), Outcome { call, found, err }) in calls.into_iter().zip(outcomes.iter()) {
        lost.retain(|name| !names::has(found, name) && !accepts(&shell, call, name));
        if !lost.is_empty() {
            breaks.push(format!("{file}: {call}\n  lost {}\n{err}", lost.join(" ")));
        }
    }
    breaks
}

fn record(file: &str) {
    let is_frozen = FROZEN.iter().any(|(name, _)| *name == file);
    assert!(!is_frozen, "{file} is frozen");
    let text = std::fs::read_to_string(releases().join(file)).unwrap();
    let (mut shell, mut lines) = (Shell::new(), Vec::<String>::new());
    // Every command accepts the program's own options, even if its help doesn't show them.
    let (mut shared, _) = perform(&mut shell, "help");
    shared.retain(|name| name.starts_with('-') && !name.contains('$'));
    for (call, _) in calls(&text) {
        let (mut names, _) = perform(&mut shell, call);
        if call.starts_with("help") {
            names.extend(shared.iter().cloned());
        }
        lines.push(call.to_owned());
        for name in names {
            match lines.last_mut() {
                Some(line) if line.starts_with(INDENT) && line.len() + name.len() < WIDTH => {
                    *line += &format!(" {name}");
                }
                _ => lines.push(format!("{INDENT}{name}")),
            }
        }
    }
    std::fs::write(releases().join(file), lines.join("\n") + "\n").unwrap();
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_programs_of_every_release_keep_working() {
    if let Ok(version) = std::env::var("RECORD") {
        return record(&format!("{version}/program.txt"));
    }
    let files = promised().filter(|name| name.ends_with("program.txt"));
    let mut outcomes = Vec::new();
    let breaks: Vec<String> = files
        .rev()
        .flat_map(|file| breaks(file, &mut outcomes))
        .collect();
    assert!(breaks.is_empty(), "{}", breaks.concat());
}
