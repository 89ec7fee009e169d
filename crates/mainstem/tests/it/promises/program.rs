//! Promise 1: a program that follows the docs of the previous release keeps working, unless the changelog has its upgrade step.
//!
//! In [`PROGRAM`], a line is a call. The indented words below it are the names that the release showed for it. Today's binary must show
//! them all, and may show more. `RECORD=1` writes the names that `RELEASE_BINARY` shows.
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
use super::{Shell, cluster, releases};
use crate::connect::until;

const PROGRAM: &str = "5/program.txt";
const CHANGELOG: &str = include_str!("../../../../../CHANGELOG.md");
/// The heading of the changes since that program was recorded.
const SECTION: &str = "0.6 ";
const INDENT: &str = "    ";
const WIDTH: usize = 160;
/// Longer than the monitor's longest pause.
const SAMPLE_WAIT: Duration = Duration::from_secs(70);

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

/// The same, but waits for the recorded metrics. Some come from the monitor, which samples them.
fn observe(shell: &mut Shell, call: &str, recorded: &[&str]) -> (Names, String) {
    let began = Instant::now();
    loop {
        let (found, err) = perform(shell, call);
        let is_complete = recorded.iter().all(|name| names::has(&found, name));
        if is_complete || !call.starts_with("metrics ") || began.elapsed() > SAMPLE_WAIT {
            return (found, err);
        }
        // A scrape doesn't wake the monitor, but the console does.
        shell.run("node GET /api/counts", "");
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

fn words(text: &str) -> Vec<&str> {
    let words = text.split(|it: char| !it.is_alphanumeric() && !"-_".contains(it));
    words.filter(|word| !word.is_empty()).collect()
}

/// Whether the changelog announces that a call has lost a name.
///
/// Only code in bold counts, such as **`server --legacy`**, because the rest of a step names what still works. Each of its words must be in
/// the call or in the name. If the call only lists names, the last word must be in the name: **`server`** doesn't announce every option.
fn is_announced(changelog: &str, call: &str, lost: &str) -> bool {
    let mut sections = changelog.split("\n## ");
    let section = sections.find(|it| it.starts_with(SECTION)).unwrap();
    let bold = section.split("**").skip(1).step_by(2);
    let code = bold.flat_map(|text| text.split('`').skip(1).step_by(2));
    let is_example = call.starts_with("run ") || call.starts_with("until ");
    let (call, lost) = (words(call), words(lost));
    code.map(words).any(|named| {
        let is_known = |word| call.contains(word) || lost.contains(word);
        let is_subject = |last| is_example || lost.contains(last);
        named.iter().all(is_known) && named.last().is_some_and(is_subject)
    })
}

/// Runs a program, and describes each call that has lost a name without an upgrade step.
fn unannounced_breaks(program: &str, changelog: &str) -> Vec<String> {
    let (mut shell, mut breaks) = (Shell::new(), Vec::new());
    for (call, mut lost) in calls(program) {
        let (found, err) = observe(&mut shell, call, &lost);
        lost.retain(|name| {
            !names::has(&found, name)
                && !is_announced(changelog, call, name)
                && !accepts(&shell, call, name)
        });
        if !lost.is_empty() {
            breaks.push(format!("{call}\n  lost {}\n{err}", lost.join(" ")));
        }
    }
    breaks
}

/// The program with the names that the binary shows.
fn recorded(program: &str) -> String {
    let (mut shell, mut lines) = (Shell::new(), Vec::<String>::new());
    for (call, earlier) in calls(program) {
        lines.push(call.to_owned());
        for name in observe(&mut shell, call, &earlier).0 {
            match lines.last_mut() {
                Some(line) if line.starts_with(INDENT) && line.len() + name.len() < WIDTH => {
                    *line += &format!(" {name}");
                }
                _ => lines.push(format!("{INDENT}{name}")),
            }
        }
    }
    lines.join("\n") + "\n"
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn each_break_since_the_previous_release_is_in_the_changelog() {
    let path = releases().join(PROGRAM);
    let program = std::fs::read_to_string(&path).unwrap();
    if std::env::var_os("RECORD").is_some() {
        return std::fs::write(path, recorded(&program)).unwrap();
    }
    let breaks = unannounced_breaks(&program, CHANGELOG).concat();
    assert!(
        breaks.is_empty(),
        "restore these, or name them as code in bold in an upgrade step of CHANGELOG.md:\n{breaks}"
    );
}

#[test]
fn a_break_fails_unless_its_release_names_it() {
    const OPTION: &str = "help man\n    --gone exit=0";
    const EXAMPLE: &str = "run mainstem completions gone\n    exit=0";
    for (program, steps, breaks) in [
        ("help man\n    exit=0", "", 0),
        (OPTION, "", 1),
        (OPTION, "- **`man --gone` is removed.**", 0),
        (OPTION, "- **`man` is faster.** Use `man --gone`.", 1),
        (OPTION, "- **`server --gone` is removed.**", 1),
        (OPTION, "\n## 0.1\n- **`man --gone` is removed.**", 1),
        (EXAMPLE, "", 1),
        (EXAMPLE, "- **`completions gone` is removed.**", 0),
        (EXAMPLE, "- **`completions bash` is removed.**", 1),
    ] {
        let found = unannounced_breaks(program, &format!("# Changelog\n## {SECTION}\n{steps}"));
        assert_eq!(found.len(), breaks, "{program}\n{steps}\n{found:?}");
    }
}
