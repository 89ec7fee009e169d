//! The limits that the manual states. Each is tried at its value and one beyond, through the real port of a node with a memory cap.
//!
//! A row of the tables in `limits/` is `PAGE :: ITS WORDS :: VALUE :: REFUSAL`, and its indented steps follow. At the value, all steps
//! must succeed without the refusal. Beyond it, their output must contain the refusal. `>=` marks a minimum. A step after `!` prepares later rows.
//!
//! Rows that end with `:: costly` don't run by default. `LIMITS=TEXT` runs just the rows that contain this text, as in `LIMITS=costly`.
//!
//! | step | meaning |
//! |---|---|
//! | `psql <<< SQL` | a query on the port for PostgreSQL |
//! | `POST SERVICE/PATH [HEADER] <<< BODY` | a request; also `GET` and `PUT` |
//! | `call NAME` | a function, for binary input and for several connections |
//! | `until WORD STEP` | repeats a step until its output has this word or the refusal |
//! | `COMMAND <<< INPUT` | a shell command, under the same cap |
//!
//! In a step, `#n` is the value and `¶` is a line break. `«TEXT»` repeats a text `#n` times, `«TEXT|-2»` two times fewer, and `«TEXT|9»` nine
//! times. There, `#i` counts from 0 and `#j` from 1. `‹x›` fills the input up to `#n` bytes.

mod files;
mod http;
mod kafka;
mod psql;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use tempfile::TempDir;

use crate::connect::until;
use crate::node::{BINARY, Node, run, status_of};
use crate::secured::{PASSWORD, Secured};

/// For each process, in KiB.
const MEMORY_CAP: usize = 3 << 20;
/// The kernel counts the whole stack of each thread against the cap. With many threads, only the check of resident memory is tight.
const MANY_STACKS: usize = 32 << 20;

/// The output of a step that succeeded, or of one that was refused.
type Outcome = Result<String, String>;

struct Site {
    node: Node,
    dir: TempDir,
    cap: usize,
}

fn capped(cap: usize, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ulimit -d {cap} && {script}"), "sh"]);
    shell
}

fn read(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

fn page(name: &str) -> String {
    read(&format!("../../docs/{name}.md"))
}

fn table(name: &str) -> String {
    read(&format!("tests/it/limits/{name}.txt"))
}

impl Site {
    fn start(cap: usize, flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let server = Node::server(&data, "127.0.0.1:0");
        let mut command = capped(cap, "exec \"$@\"");
        command.arg(BINARY).args(server.get_args()).args(flags);
        command.envs(server.get_envs().map(|it| (it.0, it.1.unwrap())));
        command.current_dir(&dir);
        command.env("MAINSTEM_HTTP_SINK_NETWORKS", "127.0.0.1");
        let mut node = match flags.contains(&"--secure") {
            true => Secured::spawn(&data, command).node,
            false => Node::spawn(command),
        };
        node.listen();
        Self { node, dir, cap }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    #[allow(
        clippy::print_stdout,
        reason = "the output of a test shows which rows are slow"
    )]
    fn check(&self, table: &str) {
        let chosen = std::env::var("LIMITS").ok();
        let (mut lines, mut wrong) = (table.lines().peekable(), Vec::new());
        while let Some(row) = lines.next() {
            if let Some(step) = row.strip_prefix("! ") {
                self.step(step, 0, "").expect(step);
                continue;
            } else if row.is_empty() || row.starts_with("# ") {
                continue;
            }
            let steps = std::iter::from_fn(|| lines.next_if(|it| it.starts_with("  ")));
            let steps = Vec::from_iter(steps.map(str::trim_start));
            let [name, words, value, refusal, ref cost @ ..] =
                Vec::from_iter(row.split(" :: "))[..]
            else {
                panic!("this isn't a row: {row}");
            };
            assert!(page(name).contains(words), "{name} doesn't say: {words}");
            if chosen
                .as_ref()
                .map_or(cost.is_empty(), |it| row.contains(it))
            {
                let began = Instant::now();
                let fault = self.fault(&steps, value, refusal);
                println!("{:6.1} s  {row}", began.elapsed().as_secs_f64());
                wrong.extend(fault.map(|fault| format!("{row}\n  {fault:.700}")));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
        for process in [self.node.id()].into_iter().chain(self.node.children()) {
            let peak = status_of(process, "VmHWM:");
            assert!(peak < MEMORY_CAP as u64, "{peak} KiB");
        }
    }

    fn fault(&self, steps: &[&str], value: &str, refusal: &str) -> Option<String> {
        let units = [(" KiB", 1 << 10), (" MiB", 1 << 20), ("", 1)];
        let (number, unit) = units
            .into_iter()
            .find_map(|(name, unit)| Some((value.strip_suffix(name)?, unit)))?;
        let limit = unit * number.replace([',', '>', '='], "").parse::<i64>().unwrap();
        let attempt = |n| {
            let mut steps = steps.iter();
            steps.try_fold(String::new(), |_, step| self.step(step, n, refusal))
        };
        match attempt(limit) {
            Ok(output) if !output.contains(refusal) => {}
            Ok(output) | Err(output) => return Some(format!("at the limit: {output}")),
        }
        let (Ok(output) | Err(output)) =
            attempt(limit + if value.starts_with(">=") { -1 } else { 1 });
        (!output.contains(refusal)).then(|| format!("beyond the limit: {output}"))
    }

    fn step(&self, step: &str, n: i64, refusal: &str) -> Outcome {
        if let Some((word, step)) = step
            .strip_prefix("until ")
            .and_then(|it| it.split_once(' '))
        {
            let mut outcome = Ok(String::new());
            until(step, || {
                outcome = self.step(step, n, refusal);
                let (Ok(output) | Err(output)) = &outcome;
                output.contains(word) || output.contains(refusal)
            });
            return outcome;
        }
        let (head, input) = step.split_once(" <<< ").unwrap_or((step, ""));
        let (head, input) = (expand(head, n), expand(input, n));
        match head.split_once(' ').unwrap_or((&head, "")) {
            ("psql", "") => psql::query(&self.node, &input),
            ("GET" | "POST" | "PUT", _) => http::send(&self.node, &head, input.as_bytes()),
            ("call", name) => {
                let calls = [http::call, kafka::call, psql::call, files::call];
                let n = usize::try_from(n).unwrap();
                let outcome = calls.iter().find_map(|call| call(self, name, n));
                outcome.expect(name)
            }
            _ => self.shell(&head, &input),
        }
    }

    fn shell(&self, script: &str, input: &str) -> Outcome {
        let mut shell = capped(
            self.cap,
            &format!("mainstem() {{ \"$BINARY\" \"$@\"; }} && {script}"),
        );
        let client = self.node.command(&[]);
        shell.envs(client.get_envs().map(|it| (it.0, it.1.unwrap())));
        shell.envs([("BINARY", BINARY), ("PASSWORD", PASSWORD)]);
        shell.env("MAINSTEM_CONSOLE", self.node.url("console").unwrap());
        shell.env("MAINSTEM_PSQL_URL", self.node.url("psql").unwrap());
        shell.current_dir(&self.dir);
        let done = run(shell, input);
        let output = done.err + &done.out;
        match done.code {
            Some(0) => Ok(output),
            Some(1..100) => Err(output),
            crash => panic!("{script:.200}: {crash:?}: {output:.2000}"),
        }
    }
}

fn expand(template: &str, n: i64) -> String {
    let template = template.replace("#n", &n.to_string()).replace('¶', "\n");
    let mut pieces = template.split('«');
    let mut text = pieces.next().unwrap().to_owned();
    for piece in pieces {
        let (item, after) = piece.split_once('»').unwrap();
        let counted = item.rsplit_once('|');
        let counted = counted.and_then(|(item, count)| Some((item, count.parse::<i64>().ok()?)));
        let (item, count) = counted.unwrap_or((item, 0));
        let count = if count > 0 { count } else { n + count };
        if item.contains('#') {
            let numbered = |at: i64| {
                item.replace("#i", &at.to_string())
                    .replace("#j", &(at + 1).to_string())
            };
            text.extend((0..count).map(numbered));
        } else {
            text += &item.repeat(count.try_into().unwrap());
        }
        text += after;
    }
    let Some((before, (filler, after))) = text
        .split_once('‹')
        .and_then(|it| Some((it.0, it.1.split_once('›')?)))
    else {
        return text;
    };
    let missing = usize::try_from(n).unwrap() - before.len() - after.len();
    [before, &filler.repeat(missing), after].concat()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_kafka_port() {
    Site::start(MEMORY_CAP, &[]).check(&(table("kafka") + &group_ranges()));
}

/// A row for each broker property that bounds a property of groups.
fn group_ranges() -> String {
    let row = |line: &str| {
        let cells = Vec::from_iter(line.split(" | "));
        let name = cells[0].strip_prefix("| `group.")?.strip_suffix('`')?;
        let [kind, bound @ ("min" | "max"), rest] = Vec::from_iter(name.splitn(3, '.'))[..] else {
            return None;
        };
        let rest = rest.replace("standby", "num.standby");
        let (sign, value) = (
            if bound == "min" { ">=" } else { "" },
            cells[2].trim_matches('`'),
        );
        line.contains("group can set").then(|| {
            let step = format!("mainstem config set --group g --dry-run {kind}.{rest}=#n");
            format!("configuration :: {name} :: {sign}{value} :: INVALID_CONFIG\n  {step}\n")
        })
    };
    let rows = Vec::from_iter(page("configuration").lines().filter_map(row));
    assert!(rows.len() > 20, "{rows:?}");
    rows.concat()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_http_port() {
    Site::start(MEMORY_CAP, &[]).check(&table("http"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn sql() {
    Site::start(MEMORY_CAP, &[]).check(&table("sql"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn schemas_and_files() {
    Site::start(MEMORY_CAP, &[]).check(&table("schemas"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn connectors() {
    Site::start(MANY_STACKS, &["--files", "."]).check(&(table("connectors") + &option_ranges()));
}

/// Two rows for each option with a range. Validation connects to nothing.
fn option_ranges() -> String {
    let (mut rows, docs) = (
        Vec::new(),
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs"),
    );
    for file in std::fs::read_dir(docs.join("connectors")).unwrap() {
        let file = file.unwrap().path();
        let name = file.file_stem().unwrap().to_str().unwrap();
        let (class, prefix) = match name {
            "transforms" => (
                "file-sink",
                r#"transforms":"a","transforms.a.type":"CallFunction","transforms.a."#,
            ),
            _ => (name, ""),
        };
        for line in page(&format!("connectors/{name}")).lines() {
            let [option, range, ..] = Vec::from_iter(line.split(" | "))[..] else {
                continue;
            };
            let range = range.split_once(" to ");
            let Some((min, max)) = range.filter(|it| it.0.parse::<i64>().is_ok()) else {
                continue;
            };
            let option = option.trim_matches(['|', ' ', '`']);
            let class = match class {
                "options" if option.starts_with("errors.") => "file-sink",
                "options" => "file-source",
                _ => class,
            };
            let body = format!(r##"{{"connector.class":"{class}","{prefix}{option}":"#n"}}"##);
            let step = format!("PUT connect/connector-plugins/{class}/config/validate <<< {body}");
            let row = |value| {
                format!(
                    "connectors/{name} :: `{option}` :: {value} :: from {min} to {max}\n  {step}\n"
                )
            };
            rows.extend([format!(">={min}"), max.to_owned()].map(row));
        }
    }
    assert!(rows.len() > 80, "{rows:?}");
    rows.concat()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn connections() {
    Site::start(MANY_STACKS, &[]).check(&table("connections"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn connect_outlives_a_task_that_gets_no_memory_for_its_thread() {
    let site = Site::start(MANY_STACKS, &["--files", "."]);
    let list = || site.shell("mainstem connector list", "");
    until("Connect", || list().is_ok());
    let cap = (site.node.status("VmData:") << 10) + (100 << 20);
    site.shell(
        &format!("prlimit --pid {} --data={cap}", site.node.id()),
        "",
    )
    .unwrap();
    let create = "POST connect/connectors <<< {\"name\":\"a\",\"config\":{\"connector.class\":\"file-source\",\"file\":\"a\",\"topic\":\"a\"}}";
    site.step(create, 0, "").unwrap();
    let status = site.step("until FAILED GET connect/connectors/a/status", 0, "FAILED");
    assert!(status.unwrap().contains("os error 11"));
    list().unwrap();
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn users() {
    Site::start(MANY_STACKS, &["--secure"]).check(&table("users"));
}
