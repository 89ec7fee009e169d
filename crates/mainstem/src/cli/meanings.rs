//! Checks that an option means the same in the help of every command. Aliases for the options of other programs are hidden, and may differ.

use std::collections::BTreeMap;

use clap::{Arg, Command};

use super::{parsed_from, proposed};

/// These options take another kind of value than their namesakes.
const EXCEPTIONS: [(&str, &str); 7] = [
    // A switch like the others, but `=TIME` may follow.
    ("cluster may-stop", "wait"),
    ("backup", "wait"),
    ("config docs", "topic"),
    ("config docs", "broker"),
    ("config docs", "group"),
    ("connector offsets", "set"),
    ("pipeline test", "name"),
];

/// The options in the help, with their commands.
fn options(command: &Command, path: &str) -> Vec<(String, Arg)> {
    let own = command.get_arguments();
    let own = own.filter(|arg| !arg.is_positional() && !arg.is_hide_set());
    let own = own.map(|arg| (path.to_owned(), arg.clone()));
    let below = command.get_subcommands();
    let below = below.flat_map(|sub| options(sub, format!("{path} {}", sub.get_name()).trim()));
    own.chain(below).collect()
}

/// The name of an option's value, such as `TIME`. Empty for a switch.
fn value(arg: &Arg) -> String {
    match arg.get_value_names() {
        Some([name, ..]) => name.trim_end_matches("|off").to_owned(),
        _ if arg.get_action().takes_values() => arg.get_id().as_str().to_uppercase(),
        _ => String::new(),
    }
}

#[test]
fn an_option_has_one_meaning() {
    let mut first = BTreeMap::new();
    let mut check = |option: String, meaning: String, path: &str| {
        let (known, place) = first
            .entry(option.clone())
            .or_insert_with(|| (meaning.clone(), path.to_owned()));
        assert_eq!(*known, meaning, "{option} in {place} and in {path}");
    };
    for (path, arg) in options(&proposed(), "") {
        let long = arg.get_long().expect("every option has a long name");
        let has_unit = long.ends_with("seconds") || long.ends_with("-ms");
        assert!(!has_unit, "{path}: --{long} should take a TIME");
        if let Some(short) = arg.get_short() {
            check(format!("-{short}"), long.to_owned(), &path);
        }
        if !EXCEPTIONS.contains(&(&path, long)) {
            check(format!("--{long}"), value(&arg), &path);
        }
    }
}

#[test]
fn other_spellings_mean_the_same() {
    let parsed = |line: &str| {
        let cli = parsed_from(format!("mainstem {line}").split(' '));
        format!("{:?}", cli.unwrap().command)
    };
    for (ours, other) in [
        ("consume t --layout %s", "consume t --format %s"),
        ("consume t --until-end --show-null", "consume t -eZ"),
        (
            "storage format --config a --feature b=1",
            "storage format -c a -f b=1",
        ),
        (
            "txn list --state prepare-abort",
            "txn list --state PrepareAbort",
        ),
    ] {
        assert_eq!(parsed(ours), parsed(other));
    }
    for wrong in ["0", "1500ms", "soon"] {
        assert!(parsed_from(["mainstem", "verify", "--duration", wrong]).is_err());
    }
}
