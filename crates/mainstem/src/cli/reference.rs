//! Generates `docs/commands.md` from the grammar, and checks that the committed page is up to date.

use std::path::Path;

use clap::{Arg, ArgAction, Command};

use super::help::GROUPS;
use super::proposed;

const HEAD: &str = "\
<!-- Generated from the code. `UPDATE=1 cargo tests --bin mainstem reference` writes this page. -->
<!-- No test runs these examples: they need topics and files. A test parses them. -->

# Commands

`mainstem COMMAND --help` shows the same in a terminal. Data goes to standard output, and everything else to standard error.

A terminal shows control characters in records, names, messages and the log as escapes, such as `\\u001b`, and bytes that aren't UTF-8 as `\\xff`. In a
table, a line break is `\\n`. A pipe or a file gets the bytes of a record, and so does a terminal with `consume --raw`. The text of `--layout` is never escaped.

If the reader closes standard output, a command ends without a message. `demo` runs to its end. A closed standard error stops no command and no node.

| exit code | meaning |
|--:|---|
| 0 | success |
| 1 | the command failed, or its result is no |
| 2 | wrong usage |
| 3 | the cluster can't be reached, or [`reconcile`](reconcile.md) can't tell whether a copy is equal |
| 130 | interrupted |
";

const SHARED: &str = "
## Shared options

Every command accepts these options, so that scripts can always pass them. A command's `--help` lists those that it uses.
[Secure a node](security/README.md#options-of-every-command) has more about authentication, and [Coming from Kafka](coming-from-kafka.md#profiles) explains profiles.
";

fn page() -> String {
    let program = proposed();
    let shared: Vec<&Arg> = program.get_arguments().collect();
    let mut page = format!("{HEAD}\n| group | command | purpose |\n|---|---|---|\n");
    let mut sections = String::new();
    for (mut heading, names) in GROUPS {
        for name in names.split(' ') {
            let command = program
                .find_subcommand(name)
                .expect("the groups name commands");
            let (heading, about) = (std::mem::take(&mut heading), about(command));
            page += &format!("| {heading} | [`{name}`](#mainstem-{name}) | {about} |\n");
            sections += &section(command, "mainstem", &shared);
        }
    }
    page += SHARED;
    page += &table(&shared);
    page + &sections
}

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|it| !it.is_hide_set())
}

/// Describes a command, and then its subcommands.
fn section(command: &Command, parent: &str, shared: &[&Arg]) -> String {
    let path = format!("{parent} {}", command.get_name());
    let level = if parent.contains(' ') { "###" } else { "##" };
    let mut text = format!("\n{level} {path}\n\n{}\n", about(command));
    if let Some(examples) = command.get_before_help() {
        let examples = examples.to_string();
        let lines: Vec<&str> = examples.lines().skip(1).map(str::trim).collect();
        text += &format!("\n```sh skip\n{}\n```\n", lines.join("\n"));
    }
    let arguments = command.get_arguments().filter(|arg| !arg.is_hide_set());
    let own = arguments.filter(|arg| shared.iter().all(|it| it.get_id() != arg.get_id()));
    let own = Vec::from_iter(own);
    if !own.is_empty() {
        text += &table(&own);
        if command.has_subcommands() {
            text += "\nThese options apply to the commands below.\n";
        }
    }
    if let Some(remark) = command.get_after_help() {
        text += &format!("\n{}\n", sentence(&remark.to_string()));
    }
    if let Some(details) = command.get_after_long_help() {
        text += &format!("\n```text\n{details}\n```\n");
    }
    for below in visible(command) {
        text += &section(below, &path, shared);
    }
    text
}

fn about(command: &Command) -> String {
    let about = command.get_long_about().or(command.get_about());
    sentence(&about.map(ToString::to_string).unwrap_or_default())
}

fn table(arguments: &[&Arg]) -> String {
    let mut table = "\n| argument | meaning |\n|---|---|\n".to_owned();
    for arg in arguments {
        let cells = [format!("`{}`", spelling(arg)), meaning(arg)];
        let [spelling, meaning] = cells.map(|cell| cell.replace('|', "\\|"));
        table += &format!("| {spelling} | {meaning} |\n");
    }
    table
}

/// Examples: `-p, --partition NUMBER`, `[FOLDER]`, `FILE...`.
fn spelling(arg: &Arg) -> String {
    let mut value = match arg.get_value_names() {
        Some([name, ..]) => name.to_string(),
        _ => arg.get_id().as_str().to_uppercase(),
    };
    let is_optional = if arg.is_positional() {
        !arg.is_required_set()
    } else {
        arg.get_num_args().is_some_and(|it| it.min_values() == 0)
    };
    if arg.is_positional() && matches!(arg.get_action(), ArgAction::Append) {
        value += "...";
    }
    if is_optional {
        value = format!("[{value}]");
    }
    let short = arg.get_short().map(|short| format!("-{short}"));
    let long = arg.get_long().map(|long| format!("--{long}"));
    let names: Vec<String> = short.into_iter().chain(long).collect();
    if arg.get_action().takes_values() {
        format!("{} {value}", names.join(", ")).trim().to_owned()
    } else {
        names.join(", ")
    }
}

fn meaning(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help());
    let help = help.map(ToString::to_string).unwrap_or_default();
    // A default that the command computes is part of the help text.
    let mut parts = match help.split_once(" [default: ") {
        Some((help, default)) => {
            let default = format!("Default: {}", default.replacen(']', "", 1));
            vec![sentence(help), sentence(&default)]
        }
        None => vec![sentence(&help)],
    };
    if arg.is_required_set() && !arg.is_positional() {
        parts.push("Required.".to_owned());
    }
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values = values.iter().filter(|value| !value.is_hide_set());
        let values: Vec<String> = values.map(|it| format!("`{}`", it.get_name())).collect();
        if !values.is_empty() {
            parts.push(format!("One of {}.", values.join(", ")));
        }
        let defaults = arg.get_default_values().iter();
        parts.extend(defaults.map(|it| format!("Default: `{}`.", it.display())));
    }
    let variable = arg.get_env();
    parts.extend(variable.map(|it| format!("Variable: `{}`.", it.display())));
    parts.join(" ")
}

/// Converts help text to one line of Markdown that ends with a full stop.
fn sentence(help: &str) -> String {
    let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
    // Every second part is code, where a backslash would show.
    let parts = help.split('`').enumerate().map(|(at, part)| match at % 2 {
        0 => part.replace('*', "\\*").replace('<', "\\<"),
        _ => part.to_owned(),
    });
    let text = parts.collect::<Vec<_>>().join("`");
    format!("{}.", text.trim_end_matches('.'))
}

#[test]
fn the_page_about_commands_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/commands.md");
    let page = page();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == page,
        "docs/commands.md is out of date; UPDATE=1 cargo tests --bin mainstem reference writes it"
    );
}
