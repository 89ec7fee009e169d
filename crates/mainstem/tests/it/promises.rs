//! The two promises of a release, as `docs/promises.md` states them. Each folder in `tests/releases` has what one release recorded.
//!
//! `RELEASE_BINARY=PATH` tests that binary instead of the one that cargo built.

mod cluster;
mod data;
mod names;
mod program;
mod reconcile;
mod results;

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::node::{BINARY, Done, Node, run};

/// The files of each release, with their CRC-32C. An archive never changes, and is never removed.
const FROZEN: &[(&str, u32)] = &[
    ("1/log.zip", 4256104708),
    ("2/jobs.zip", 408769523),
    ("2/log.zip", 258148761),
    ("2/security.zip", 3141893983),
    ("3/cluster.zip", 2127409812),
    ("3/disk.zip", 1599888486),
    ("3/groups.zip", 2768220500),
    ("3/jobs.zip", 827843642),
    ("3/journal.zip", 1523572364),
    ("3/lake.zip", 853530606),
    ("3/log.zip", 1717789023),
    ("3/security.zip", 2623542134),
    ("3/views.zip", 1286032079),
    ("4/bucket.zip", 966862664),
    ("4/cluster.zip", 3832843488),
    ("4/disk.zip", 466031277),
    ("4/groups.zip", 1045822083),
    ("4/jobs.zip", 630638230),
    ("4/journal.zip", 118459857),
    ("4/lake.zip", 295507739),
    ("4/log.zip", 438874669),
    ("4/mirror.zip", 2210400968),
    ("4/security.zip", 3673333008),
    ("4/types.zip", 190789359),
    ("4/views.zip", 3636758794),
    ("5/bucket.zip", 3189937526),
    ("5/captured.zip", 578732520),
    ("5/cluster.zip", 3907791753),
    ("5/columns.zip", 1708791989),
    ("5/database.zip", 4215966263),
    ("5/disk.zip", 4267707471),
    ("5/expired.zip", 2720430502),
    ("5/groups.zip", 2120588178),
    ("5/jobs.zip", 2854766521),
    ("5/journal.zip", 2266840161),
    ("5/lake.zip", 880564683),
    ("5/late.zip", 586818288),
    ("5/letters.zip", 992945620),
    ("5/log.zip", 574612985),
    ("5/mirror.zip", 644632085),
    ("5/packs.zip", 1025015687),
    ("5/program.txt", 1604787788),
    ("5/security.zip", 2740115734),
    ("5/standby.zip", 3569809703),
    ("5/tables.zip", 3351249581),
    ("5/types.zip", 2095402286),
    ("5/views.zip", 3098942877),
];

fn releases() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases")
}

/// The archives of the releases up to that of the tested binary.
fn archives() -> impl Iterator<Item = &'static str> {
    let banner = Shell::new().run("mainstem --version", "").out;
    let number = |text: Option<&str>| text.unwrap().parse::<u32>().unwrap();
    // The first three releases all print 0.1.0.
    let newest = number(banner.split('.').nth(1)).max(3);
    let files = FROZEN.iter().map(|(name, _)| *name);
    files.filter(move |name| name.ends_with(".zip") && number(name.split('/').next()) <= newest)
}

/// A working directory, in which shell lines find `mainstem` and the node that runs there.
struct Shell {
    node: Option<Node>,
    others: cluster::Others,
    dir: TempDir,
    programs: TempDir,
}

impl Shell {
    fn new() -> Self {
        let [dir, programs] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let binary = std::env::var_os("RELEASE_BINARY").unwrap_or_else(|| BINARY.into());
        std::os::unix::fs::symlink(binary, programs.path().join("mainstem")).unwrap();
        Self {
            node: None,
            others: cluster::Others::default(),
            dir,
            programs,
        }
    }

    fn kill(&mut self) {
        (self.node, self.others) = Default::default();
    }

    /// Kills the nodes, if there are any, and starts another.
    fn start(&mut self, options: &str) {
        self.kill();
        self.node = Some(self.spawn(".", 0, options));
    }

    /// Adds a node of another cluster in the folder `source`. The file `source/address` gets its address.
    fn start_source(&mut self, options: &str) {
        let source = self.spawn("source", 0, options);
        std::fs::write(self.dir.path().join("source/address"), &source.address).unwrap();
        self.others.nodes.push(source);
    }

    fn spawn(&self, folder: &str, port: u16, options: &str) -> Node {
        let addresses = format!("--listen 127.0.0.1:{port} --http 127.0.0.1:0");
        let line = format!("mkdir -p {folder}; cd {folder}; exec mainstem server {addresses}");
        let mut server = self.command(&format!("{line} {options}"));
        server.envs(["MAINSTEM_REGISTRY", "MAINSTEM_CONNECT"].map(|name| (name, "127.0.0.1:0")));
        server.env("MAINSTEM_PSQL", "127.0.0.1:0");
        // Other tests leave no idle time.
        server.env("MAINSTEM_QUERY_PRIORITY", "normal");
        let mut node = Node::spawn(server);
        node.listen();
        node
    }

    fn command(&self, line: &str) -> Command {
        let functions = include_str!("../releases/functions.sh");
        let path = std::env::var("PATH").unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", &format!("{functions}\n{line}")]);
        command.current_dir(self.dir.path()).env_clear();
        command.env("PATH", format!("{}:{path}", self.programs.path().display()));
        if let Some(node) = &self.node {
            let http = node.url("metrics").unwrap().trim_end_matches("/metrics");
            command.env("MAINSTEM_BOOTSTRAP", &node.address);
            command.env("NODE", http);
            for (name, variable) in [
                ("registry", "MAINSTEM_REGISTRY_URL"),
                ("connect", "MAINSTEM_CONNECT_URL"),
                ("console", "MAINSTEM_CONSOLE_URL"),
            ] {
                command.envs(node.url(name).map(|url| (variable, url)));
            }
        }
        command
    }

    fn run(&self, line: &str, input: &str) -> Done {
        run(self.command(line), input)
    }
}

#[test]
fn releases_are_frozen() {
    let mut found = Vec::new();
    let entries = |path: PathBuf| path.read_dir().unwrap().map(|it| it.unwrap().path());
    let is_release = |path: &PathBuf| path.join("log.zip").exists();
    for file in entries(releases()).filter(is_release).flat_map(entries) {
        let name = file.strip_prefix(releases()).unwrap().display().to_string();
        found.push((name, crc32c::crc32c(&std::fs::read(file).unwrap())));
    }
    found.sort();
    let found: Vec<_> = found.iter().map(|(name, sum)| (&**name, *sum)).collect();
    assert_eq!(found, FROZEN, "what a release has recorded must not change");
}
