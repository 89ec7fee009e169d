//! Runs the examples of the documentation as a reader does: every block, word for word, in three terminals. One has the node, one has the SQL
//! shell, and one runs everything else.
//!
//! Only the surroundings differ: free ports replace the usual ones. `UPDATE=1` writes what the examples print into the pages.
//! With `LEAST_PRIVILEGE=1`, the node is secured, and the reader is [a user with few rights](narrow).

mod narrow;
mod page;

use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use rusqlite::types::ValueRef;
use tokio::net::TcpSocket;
use tokio_postgres::{NoTls, SimpleQueryMessage};

use crate::node::{BINARY, reserve_port};
use crate::terminal::Terminal;
use page::Language;

/// Each server of a node: the usual port that the pages show, and the variable that changes it.
const SERVERS: [(u16, &str); 5] = [
    (9092, "MAINSTEM_LISTEN"),
    (8080, "MAINSTEM_HTTP"),
    (8081, "MAINSTEM_REGISTRY"),
    (8083, "MAINSTEM_CONNECT"),
    (9432, "MAINSTEM_PSQL"),
];
/// What the SQL shell prints when it waits for a line.
const PROMPTS: [&str; 2] = ["sql> ", "  -> "];

/// How the notice of a debug build ends, in a banner and on its own.
const DEBUG_NOTICE: &str =
    "this debug build is several times slower; for the fast one, use cargo run --release";

fn usual(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// A terminal with a program that goes on.
struct Busy {
    terminal: Terminal,
    process: Child,
}

/// Someone who tries what a page says.
struct Reader {
    dir: tempfile::TempDir,
    node: Option<Busy>,
    /// Where the [`SERVERS`] listen.
    addresses: [String; SERVERS.len()],
    _reserved: [TcpSocket; SERVERS.len()],
    shell: Option<Busy>,
    /// The statements that create sinks.
    sinks: String,
    /// The `export` commands so far. A reader stays in one shell.
    exports: String,
    /// `https` once a node runs with `--secure`.
    scheme: &'static str,
    /// The node's data, if it has been secured although the page doesn't ask for that. It must lie outside the files that the node shares.
    secured: Option<tempfile::TempDir>,
}

impl Drop for Reader {
    fn drop(&mut self) {
        for mut busy in self.shell.take().into_iter().chain(self.node.take()) {
            busy.terminal.press("\x1c"); // Ctrl-\
            let _ = busy.process.wait();
        }
    }
}

impl Reader {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let bin = dir.path().join("bin");
        std::fs::create_dir(&bin).unwrap();
        std::os::unix::fs::symlink(BINARY, bin.join("mainstem")).unwrap();
        let reserved = SERVERS.map(|_| reserve_port());
        let address = |socket: &TcpSocket| socket.local_addr().unwrap().to_string();
        Self {
            dir,
            node: None,
            addresses: reserved.each_ref().map(address),
            _reserved: reserved,
            shell: None,
            sinks: String::new(),
            exports: String::new(),
            scheme: "http",
            secured: None,
        }
    }

    /// Pastes a command into a new terminal.
    fn paste(&self, command: &str) -> Busy {
        let path = std::env::var("PATH").unwrap();
        let [kafka, _, registry, connect, _] = &self.addresses;
        let (mut command, mut sh) = (format!("{}{command}", self.exports), Command::new("sh"));
        if let Some(data) = &self.secured {
            command = narrow::logged_in(&command, data.path());
        }
        for ((port, variable), address) in SERVERS.iter().zip(&self.addresses) {
            command = command.replace(&usual(*port), address);
            sh.env(variable, address);
        }
        sh.args(["-c", &command]);
        sh.env("PATH", format!("{}/bin:{path}", self.dir.path().display()));
        sh.env(
            "MAINSTEM_REGISTRY_URL",
            format!("{}://{registry}", self.scheme),
        );
        sh.env(
            "MAINSTEM_CONNECT_URL",
            format!("{}://{connect}", self.scheme),
        );
        sh.env("MAINSTEM_BOOTSTRAP", kafka);
        sh.env("XDG_STATE_HOME", self.dir.path());
        sh.env("NO_COLOR", "1").env("TERM", "dumb");
        let terminal = Terminal::new();
        let mut process = terminal.run(&sh);
        let process = process.current_dir(self.dir.path()).spawn().unwrap();
        Busy { terminal, process }
    }

    /// Starts a node, or kills it and starts it again.
    fn start_node(&mut self, command: &str) -> String {
        if let Some(mut node) = self.node.take() {
            node.terminal.press("\x1c");
            assert!(!node.process.wait().unwrap().success());
            // That process is the shell. The node may still be dying, and hold the lock of its directory.
            node.terminal.rest();
        }
        let mut node = self.paste(command);
        let shown = node.terminal.read_until(|shown| {
            let last = if shown.contains("(new)") {
                "try:"
            } else {
                "\nready in "
            };
            shown.ends_with('\n') && shown.contains(last)
        });
        self.node = Some(node);
        shown
    }

    /// Starts the page's node with `--secure`, and adds the user at the first start.
    fn start_secured(&mut self, command: &str) -> String {
        self.scheme = "https";
        let (is_first, new) = (self.secured.is_none(), || tempfile::tempdir().unwrap());
        let data = self.secured.take().unwrap_or_else(new);
        let options = format!("--secure --files . --data-dir {}", data.path().display());
        let shown = self.start_node(&format!("{} {options}", command.trim_end()));
        self.secured = Some(data);
        if is_first {
            let added = self.run(narrow::SETUP);
            assert!(!added.contains("error: "), "{added}");
        }
        shown
    }

    fn start_shell(&mut self, command: &str) -> String {
        let mut shell = self.paste(command);
        let shown = until_prompt(&mut shell.terminal);
        self.shell = Some(shell);
        shown
    }

    /// Types lines into the SQL shell.
    fn ask(&mut self, lines: &str) -> String {
        if self.secured.is_some() && narrow::needs_admin(lines) {
            let mut admin = self.paste(&narrow::as_admin("mainstem sql --wait"));
            until_prompt(&mut admin.terminal);
            let shown = type_lines(&mut admin.terminal, lines);
            admin.terminal.press("\\q\n");
            admin.process.wait().unwrap();
            return shown;
        }
        if self.shell.is_none() {
            self.start_shell("mainstem sql --wait");
        }
        let shell = self.shell.as_mut().expect("it was started");
        type_lines(&mut shell.terminal, lines)
    }

    fn run(&self, command: &str) -> String {
        if let Some(arguments) = command.strip_prefix("sqlite3 ") {
            // A reader is slower than a sink. This test waits: the same statements change nothing.
            std::fs::write(self.dir.path().join("sinks.sql"), &self.sinks).unwrap();
            self.run("mainstem sql --wait sinks.sql");
            return sqlite3(self.dir.path(), arguments.trim());
        }
        // A secured node needs TLS, and so the real program.
        if let Some((before, query)) =
            command.split_once(&format!("psql postgresql://{} -Atc ", usual(9432)))
            && self.secured.is_none()
        {
            let [.., address] = &self.addresses;
            return self.run(before) + &psql(address, query.trim().trim_matches('"'));
        }
        let mut done = self.paste(command);
        let shown = done.terminal.rest();
        done.process.wait().unwrap();
        shown
    }

    /// Runs an example, and returns what appears in its terminal.
    fn follow(&mut self, example: &page::Example) -> String {
        let text = &example.text;
        let shown = match example.language {
            Language::Sql => {
                if text.contains("CREATE SINK") {
                    self.sinks += text;
                }
                self.ask(text)
            }
            Language::Sh if text.ends_with(" server\n") => match narrow::is_chosen() {
                true => self.start_secured(text),
                false => self.start_node(text),
            },
            Language::Sh if text == "mainstem server --secure\n" => {
                self.scheme = "https";
                self.start_node(text)
            }
            Language::Sh if text.starts_with("mainstem sql\n") => self.start_shell(text),
            Language::Sh if text == "mainstem sql --wait\n" => self.start_shell(text),
            Language::Sh => self.run(text),
        };
        let exports = text.lines().filter(|line| line.starts_with("export "));
        self.exports.extend(exports.flat_map(|line| [line, "\n"]));
        let mut shown = shown
            .replace('\r', "")
            .replace(&format!(" --bootstrap {}", self.addresses[0]), "");
        for ((port, _), address) in SERVERS.iter().zip(&self.addresses) {
            shown = shown.replace(address, &usual(*port));
        }
        // The pages show the output of an optimised build.
        let lines = shown
            .lines()
            .filter(|line| !line.trim_end().ends_with(DEBUG_NOTICE));
        lines.flat_map(|line| [line.trim_end(), "\n"]).collect()
    }
}

fn type_lines(terminal: &mut Terminal, lines: &str) -> String {
    let mut shown = String::new();
    for line in lines.lines() {
        terminal.press(&format!("{line}\n"));
        let more = until_prompt(terminal);
        let (_, printed) = more
            .split_once('\n')
            .expect("a terminal shows what is typed");
        shown.push_str(printed);
    }
    shown
}

fn until_prompt(terminal: &mut Terminal) -> String {
    let is_prompt = |shown: &str| PROMPTS.iter().any(|prompt| shown.ends_with(prompt));
    let shown = terminal.read_until(is_prompt);
    let prompt = PROMPTS.iter().find_map(|prompt| shown.strip_suffix(prompt));
    prompt.unwrap_or_default().to_owned()
}

/// `sqlite3 FILE "QUERY"`, also where this program isn't installed.
fn sqlite3(dir: &Path, arguments: &str) -> String {
    let (file, query) = arguments.split_once(' ').expect("a file and a query");
    let database = rusqlite::Connection::open(dir.join(file)).unwrap();
    let mut query = database.prepare(query.trim_matches('"')).unwrap();
    let count = query.column_count();
    let mut rows = query.query([]).unwrap();
    let mut shown = String::new();
    while let Some(row) = rows.next().unwrap() {
        let cell = |at| match row.get_ref(at).unwrap() {
            ValueRef::Null => String::new(),
            ValueRef::Integer(number) => number.to_string(),
            ValueRef::Real(number) => format!("{number:?}"),
            ValueRef::Text(text) | ValueRef::Blob(text) => String::from_utf8_lossy(text).into(),
        };
        shown += &(0..count).map(cell).collect::<Vec<_>>().join("|");
        shown.push('\n');
    }
    shown
}

/// `psql URL -Atc "QUERY"`, also where this program isn't installed.
#[tokio::main(flavor = "current_thread")]
async fn psql(address: &str, query: &str) -> String {
    let url = format!("postgresql://reader@{address}");
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await.unwrap();
    tokio::spawn(connection);
    let mut shown = String::new();
    for message in client.simple_query(query).await.unwrap() {
        if let SimpleQueryMessage::Row(row) = message {
            let cells = (0..row.len()).map(|at| row.get(at).unwrap_or_default());
            shown += &(Vec::from_iter(cells).join("|") + "\n");
        }
    }
    shown
}

/// Follows a page. `skipped` examples aren't run.
fn check(path: &str, skipped: usize) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(path);
    let text = std::fs::read_to_string(&path).unwrap();
    let (examples, found) = page::examples(&text);
    assert_eq!(found, skipped, "skipped examples of {}", path.display());
    let mut reader = Reader::new();
    let (mut updates, mut differences) = (Vec::new(), Vec::new());
    for example in examples {
        let printed = reader.follow(&example);
        if reader.secured.is_some() {
            differences.extend(narrow::difference(&example, &printed));
            continue;
        }
        let Some(output) = example.output else {
            assert!(!printed.contains("error: "), "{}\n{printed}", example.text);
            continue;
        };
        if page::matches(&output.lines, &printed.lines().collect::<Vec<_>>()) {
            continue;
        }
        match output.place {
            Some(place) if std::env::var_os("UPDATE").is_some() => updates.push((place, printed)),
            _ => panic!(
                "an example of {}:\n{}prints\n{printed}instead of\n{}",
                path.display(),
                example.text,
                output.lines.join("\n")
            ),
        }
    }
    assert!(
        differences.is_empty(),
        "{}:\n{}",
        path.display(),
        differences.concat()
    );
    if !updates.is_empty() {
        std::fs::write(path, page::with_outputs(&text, updates)).unwrap();
    }
}

#[test]
fn the_readme_works() {
    check("README.md", 4);
}

#[test]
fn the_page_on_connectors_works() {
    check("docs/connectors/run.md", 1);
}

#[test]
fn the_reference_of_pipelines_works() {
    check("docs/pipelines/reference.md", 0);
}

#[test]
fn the_page_about_lint_works() {
    check("docs/pipelines/lint.md", 0);
}

#[test]
fn the_first_pipeline_works() {
    check("docs/pipelines/README.md", 0);
}

#[test]
fn the_pages_about_fanout_and_cdc_work() {
    check("docs/pipelines/microservice-fanout.md", 3);
    check("docs/pipelines/cdc-to-warehouse.md", 4);
}

#[test]
fn the_page_about_orders_and_payments_works() {
    check("docs/pipelines/orders-payments.md", 0);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_page_about_anomalies_works() {
    check("docs/pipelines/anomaly-detection.md", 0);
}

#[test]
fn the_pages_about_services_work() {
    check("docs/pipelines/fraud-features.md", 2);
    check("docs/pipelines/semantic-search.md", 2);
}

#[test]
fn exploring_a_topic_works() {
    check("docs/how-to/explore-a-topic.md", 0);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn adding_a_field_and_replaying_work() {
    check("docs/how-to/add-a-field.md", 0);
    check("docs/how-to/replay.md", 0);
}

#[test]
fn repairing_a_sink_works() {
    check("docs/reconcile.md", 2);
}

#[test]
fn the_tutorial_works() {
    check("docs/tutorial.md", 0);
}

#[test]
fn the_page_about_schemas_works() {
    check("docs/schemas/README.md", 0);
}

#[test]
fn the_page_about_apply_works() {
    check("docs/pipelines/apply.md", 0);
}

#[test]
fn the_page_about_security_works() {
    check("docs/security/README.md", 4);
}

#[test]
fn the_pages_about_logins_and_quotas_work() {
    check("docs/security/logins.md", 1);
    check("docs/security/http.md", 2);
    check("docs/security/quotas.md", 1);
}

#[test]
fn the_pages_about_the_console_and_alerts_work() {
    check("docs/console.md", 0);
    check("docs/monitoring.md", 1);
}

#[test]
fn the_page_about_groups_works() {
    check("docs/how-to/groups.md", 0);
}

#[test]
fn the_page_about_topics_as_tables_works() {
    check("docs/how-to/topic-as-table.md", 0);
}

#[test]
fn the_page_about_queues_works() {
    check("docs/how-to/queues.md", 0);
}

#[test]
fn the_introduction_to_sql_works() {
    check("docs/sql/README.md", 0);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_reference_of_sql_works() {
    check("docs/sql/reference.md", 0);
}

#[test]
fn the_page_about_sinks_works() {
    check("docs/sql/sinks.md", 4);
}

#[test]
fn the_page_about_http_works() {
    check("docs/http.md", 4);
}

#[test]
fn the_page_about_contracts_works() {
    check("docs/schemas/contracts.md", 0);
}

#[test]
fn sql_with_schemas_works() {
    check("docs/sql/schemas.md", 0);
}

#[test]
fn sql_with_ranks_and_hidden_keys() {
    check("docs/sql/ranking.md", 0);
    check("docs/sql/keys.md", 0);
}

#[test]
fn sql_with_computed_columns() {
    check("docs/sql/columns.md", 0);
}

#[test]
fn sql_with_subqueries() {
    check("docs/sql/subqueries.md", 0);
}

#[test]
fn sql_types() {
    check("docs/sql/types.md", 0);
}

#[test]
fn sql_with_nested_data() {
    check("docs/sql/nested.md", 0);
}

#[test]
fn the_page_on_undeclared_topics_and_changes() {
    check("docs/sql/statements.md", 0);
}

#[test]
fn views_are_changed_as_the_page_says() {
    check("docs/sql/changing.md", 0);
}

#[test]
fn own_functions_work() {
    check("docs/sql/own-functions.md", 0);
}

#[test]
fn the_semantics_of_sql_work() {
    check("docs/sql/semantics.md", 0);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn time_in_sql_works() {
    check("docs/sql/time.md", 0);
}

#[test]
fn state_ttl_in_sql_works() {
    check("docs/sql/state-ttl.md", 0);
}

#[test]
fn the_page_about_guarantees_works() {
    check("docs/guarantees.md", 0);
}

#[test]
fn the_page_about_testing_pipelines_works() {
    check("docs/pipelines/testing.md", 1);
}
