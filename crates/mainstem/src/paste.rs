//! Adds the user's cluster to the commands in hints, so that they work when they are pasted.

use mainstem_terminal::words::quoted;

use crate::cli::Global;
use crate::defaults::{BOOTSTRAP, BOOTSTRAP_VARIABLE};
use crate::failure::{Failure, hint_for_member};

/// Separates the parts of a hint. A command is always at the end of its part.
const SEPARATOR: &str = "   ";

const CLUSTER: &[&str] = &["--bootstrap"];

/// The commands that connect to something, and their options for addresses.
const COMMANDS: [(&str, &[&str]); 23] = [
    ("mainstem user ", CLUSTER),
    ("mainstem acl ", CLUSTER),
    ("mainstem quota ", CLUSTER),
    ("mainstem topic ", CLUSTER),
    ("mainstem group ", CLUSTER),
    ("mainstem txn ", CLUSTER),
    ("mainstem config list", CLUSTER),
    ("mainstem config get", CLUSTER),
    ("mainstem config set", CLUSTER),
    ("mainstem config unset", CLUSTER),
    ("mainstem cluster", CLUSTER),
    ("mainstem produce ", CLUSTER),
    ("mainstem consume ", CLUSTER),
    ("mainstem sql ", CLUSTER),
    ("mainstem mirror ", CLUSTER),
    ("mainstem backup --wait", CLUSTER),
    ("mainstem backup status", CLUSTER),
    ("mainstem reconcile ", &["--bootstrap", "--connect-url"]),
    ("mainstem redrive ", &["--bootstrap", "--connect-url"]),
    ("mainstem doctor", &["--bootstrap", "--connect-url"]),
    (
        "mainstem pipeline status",
        &["--bootstrap", "--registry-url", "--connect-url"],
    ),
    ("mainstem connector ", &["--connect-url"]),
    ("mainstem schema ", &["--registry-url"]),
];
const LOGIN: [&str; 4] = ["--command-config", "--profile", "--user", "--ca"];

/// Adds the connection options to each command in a hint, if the user gave them on the command line.
pub(crate) fn for_user(global: &Global, hint: &str) -> String {
    let is_default =
        global.bootstrap == BOOTSTRAP && std::env::var_os(BOOTSTRAP_VARIABLE).is_none();
    let is_default = is_default && global.command_config.is_none();
    with_options(hint, |option| {
        let value = global.typed(option)?;
        let has_password = option.ends_with("-url") && value.contains('@');
        let is_needless = is_default && option == "--bootstrap" && !has_current_profile(global);
        (!has_password && !is_needless).then(|| match value {
            "" => "''".to_owned(),
            _ => quoted(value),
        })
    })
}

/// Whether a command without `--bootstrap` would use the current profile.
fn has_current_profile(global: &Global) -> bool {
    global.profile_name.is_none() && !matches!(crate::profile::store::current(), Ok(None))
}

/// Adds `--bootstrap` to each command in a hint.
pub(crate) fn with_bootstrap(hint: &str, bootstrap: &str) -> String {
    with_options(hint, |option| {
        (option == "--bootstrap").then(|| bootstrap.to_owned())
    })
}

fn with_options(hint: &str, value: impl Fn(&str) -> Option<String>) -> String {
    let parts = hint.split(SEPARATOR).map(|part| {
        let command = COMMANDS.iter().find(|(command, _)| part.contains(command));
        let options = command.into_iter().flat_map(|(_, addresses)| {
            // Without its URL, a command asks the cluster for it.
            let is_unnamed = matches!(addresses, [only] if value(only).is_none());
            let addresses = if is_unnamed { CLUSTER } else { *addresses };
            addresses.iter().chain(&LOGIN)
        });
        let options = options.filter_map(|option| Some(format!(" {option} {}", value(option)?)));
        format!("{part}{}", options.collect::<String>())
    });
    parts.collect::<Vec<_>>().join(SEPARATOR)
}

impl Failure {
    /// Adds the user's cluster to the commands in the hint.
    pub(crate) fn for_user(mut self, global: &Global) -> Self {
        if let Self::Unreachable {
            hint,
            address: Some(address),
            ..
        } = &mut self
            && let Some(of_member) = hint_for_member(hint, address, &global.bootstrap)
        {
            *hint = of_member;
        }
        let hint = match &mut self {
            Self::No { hint, .. } | Self::Use { hint, .. } => hint.as_mut(),
            Self::Unreachable { hint, .. } => Some(hint),
            Self::Different | Self::Interrupted | Self::PipeClosed => None,
        };
        if let Some(hint) = hint {
            *hint = for_user(global, hint);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_hint_starts_a_lone_node_at_the_address_of_a_member() {
        let hint = "start a node there: mainstem server --listen a:2";
        assert_eq!(hint_for_member(hint, "a:2", "a:2"), None);
        for bootstrap in ["a:1", "a:1,a:2"] {
            let replaced = hint_for_member(hint, "a:2", bootstrap);
            assert!(replaced.is_some_and(|it| it.ends_with("mainstem cluster")));
        }
    }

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
        for command in [
            "mainstem mirror resync old",
            "mainstem backup --wait",
            "mainstem backup status",
            "mainstem reconcile shop",
            "mainstem redrive shop",
        ] {
            check(command, &format!("{command} --bootstrap a:1"));
        }
    }

    #[cfg(feature = "products")]
    #[test]
    fn a_command_gets_the_url_of_its_service_but_no_password() {
        for (url, expected) in [
            ("http://a:1", " --connect-url http://a:1"),
            ("http://me:secret@a:1", ""),
        ] {
            let line = ["mainstem", "connector", "list", "--connect-url", url];
            let global = crate::cli::parsed_from(line).unwrap().global;
            let (own, other) = ("mainstem connector list", "mainstem topic list");
            assert_eq!(for_user(&global, own), format!("{own}{expected}"));
            assert_eq!(for_user(&global, other), other);
        }
    }
}
