//! The reader of `LEAST_PRIVILEGE=1`. It may use topics, groups and transactions, but has no right on the cluster or on what belongs to Mainstem.
//!
//! An example must print the same for this user, unless `docs/security/` says that it needs more rights. Then the admin runs it.

use std::path::Path;

use super::page::{Example, matches};

pub(super) const SETUP: &str = "# admin
set -e
echo $PASSWORD | mainstem user create reader --password-stdin
echo $PASSWORD | mainstem user create root --role admin --password-stdin
for kind in '' group: transactional-id:; do
    mainstem acl allow reader all $kind'*'
    mainstem acl deny reader all ${kind}mainstem. --prefix
done
";

/// Parts of the examples that need an admin, or a right on the cluster.
const FOR_ADMINS: [&str; 18] = [
    "# admin",
    "CREATE SINK",
    "DROP SINK",
    "sinks.sql",
    // These are sinks.
    "RESTART copy",
    "FROM lake",
    "FROM history",
    "/connectors/",
    "LANGUAGE HTTP",
    "pipeline plan",
    "pipeline apply",
    "pipeline status",
    "pipeline delete",
    "mainstem connector",
    "mainstem reconcile",
    "mainstem redrive",
    "mainstem alert",
    "mainstem quota",
];

/// Parts of the lines that `mainstem sql` adds only if it runs the statements itself.
const LOCAL_NOTES: [&str; 2] = ["  see one: ", "can't be processed, see topic"];

pub(super) fn is_chosen() -> bool {
    std::env::var_os("LEAST_PRIVILEGE").is_some()
}

pub(super) fn needs_admin(example: &str) -> bool {
    FOR_ADMINS.iter().any(|part| example.contains(part))
}

pub(super) fn as_admin(command: &str) -> String {
    format!("# admin\n{command}")
}

/// Describes an example that prints something else than its page shows.
pub(super) fn difference(example: &Example, printed: &str) -> Option<String> {
    let shown = example.output.as_ref().map(|it| &it.lines);
    // A secured node has another banner.
    let is_same = match shown.filter(|_| !example.text.ends_with(" server\n")) {
        None => !printed.contains("error: "),
        Some(shown) => {
            let mut shown = shown.clone();
            shown.retain(|line| {
                LOCAL_NOTES
                    .iter()
                    .all(|note| !line.contains(note) || printed.contains(note))
            });
            matches(&shown, &Vec::from_iter(printed.lines()))
        }
    };
    let shown = shown.map_or("no error".to_owned(), |it| it.join("\n"));
    (!is_same).then(|| format!("{}prints\n{printed}instead of\n{shown}\n\n", example.text))
}

/// A shell's command with the login of the user, or of the admin if it needs one. `data` is the node's directory.
pub(super) fn logged_in(command: &str, data: &Path) -> String {
    let (data, password) = (data.display(), "a-password-for-the-reader");
    let (user, login) = match needs_admin(command) {
        true => ("root", format!("PASSWORD={password}")),
        false => (
            "reader",
            format!("MAINSTEM_USER=reader MAINSTEM_PASSWORD={password}"),
        ),
    };
    let command = command.replace(" http://127.0.0.1", " https://127.0.0.1");
    format!(
        "export MAINSTEM_COMMAND_CONFIG={data}/admin.properties PAGER=cat PGUSER={user} PGPASSWORD={password} {login}
curl() {{ command curl --proto-default https --cacert {data}/ca.pem --user {user}:{password} \"$@\"; }}
{command}"
    )
}
