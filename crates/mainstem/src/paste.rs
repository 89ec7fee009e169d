//! Adds the user's cluster to the commands in hints, so that they work when they are pasted.

use crate::cli::{BOOTSTRAP, BOOTSTRAP_VARIABLE, Global};

/// Separates the parts of a hint. A command is always at the end of its part.
const SEPARATOR: &str = "   ";

/// Commands that talk to a cluster.
const TO_CLUSTER: [&str; 12] = [
    "mainstem user ",
    "mainstem acl ",
    "mainstem quota ",
    "mainstem topic ",
    "mainstem group ",
    "mainstem txn ",
    "mainstem config list",
    "mainstem config get",
    "mainstem config set",
    "mainstem cluster",
    "mainstem produce ",
    "mainstem consume ",
];

/// Adds the connection options to each command in a hint, if the user gave them on the command line.
pub(crate) fn for_user(global: &Global, hint: &str) -> String {
    let is_default =
        global.bootstrap == BOOTSTRAP && std::env::var_os(BOOTSTRAP_VARIABLE).is_none();
    let is_default = is_default && global.command_config.is_none();
    let options = ["--bootstrap", "--command-config", "--user", "--ca"].into_iter();
    let options = options.filter(|option| !(is_default && *option == "--bootstrap"));
    let typed =
        options.filter_map(|option| Some(format!(" {option} {}", quoted(global.typed(option)?))));
    with_options(hint, &typed.collect::<String>())
}

/// A word as a shell needs it.
pub(crate) fn quoted(word: &str) -> String {
    match word
        .chars()
        .all(|c| c.is_alphanumeric() || "-_./:,=@[]".contains(c))
    {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// Adds `--bootstrap` to each command in a hint.
pub(crate) fn with_bootstrap(hint: &str, bootstrap: &str) -> String {
    with_options(hint, &format!(" --bootstrap {bootstrap}"))
}

fn with_options(hint: &str, options: &str) -> String {
    let parts = hint.split(SEPARATOR).map(|part| {
        let is_command = TO_CLUSTER.iter().any(|command| part.contains(command));
        match is_command {
            true => format!("{part}{options}"),
            false => part.to_owned(),
        }
    });
    parts.collect::<Vec<_>>().join(SEPARATOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_names_the_cluster() {
        let check = |hint: &str, expected: &str| assert_eq!(with_bootstrap(hint, "a:1"), expected);
        check(
            "did you mean \"orders\"?   create it: mainstem topic create order",
            "did you mean \"orders\"?   create it: mainstem topic create order --bootstrap a:1",
        );
        check(
            "try:  echo hello | mainstem produce t   ·   mainstem consume t",
            "try:  echo hello | mainstem produce t --bootstrap a:1   ·   mainstem consume t --bootstrap a:1",
        );
        check(
            "see all: mainstem config docs",
            "see all: mainstem config docs",
        );
        check("add --yes to confirm", "add --yes to confirm");
    }
}
