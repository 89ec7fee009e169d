//! Runs a node as a separate process, and commands against it.

use std::fs::DirEntry;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::thread::JoinHandle;

use tokio::net::TcpSocket;

/// The binary that cargo built for this test.
pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_mainstem");

/// The result of a command.
#[derive(Debug)]
pub(crate) struct Done {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Done {
    /// The lines of standard output.
    pub(crate) fn lines(&self) -> Vec<&str> {
        self.out.lines().collect()
    }
}

/// A running node. It is killed on drop.
pub(crate) struct Node {
    child: Child,
    stderr: Option<BufReader<ChildStderr>>,
    pub(crate) address: String,
    /// Its output until it was ready.
    pub(crate) banner: String,
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Node {
    /// Starts a node on a free port and waits until it is ready.
    pub(crate) fn start(dir: &Path) -> Self {
        Self::start_at(dir, "127.0.0.1:0")
    }

    /// Starts a node that can restart at its address, because the port stays reserved until the process ends.
    pub(crate) fn start_reserved(dir: &Path) -> Self {
        let port = Box::leak(Box::new(reserve_port()));
        Self::start_at(dir, &port.local_addr().unwrap().to_string())
    }

    /// Starts a node at a given address, so that clients of an earlier node find it.
    pub(crate) fn start_at(dir: &Path, listen: &str) -> Self {
        Self::start_with(dir, listen, &[])
    }

    /// Starts a node with extra properties.
    pub(crate) fn start_with(dir: &Path, listen: &str, options: &[&str]) -> Self {
        let mut command = Self::server(dir, listen);
        for option in options {
            command.args(["-o", option]);
        }
        Self::spawn(command)
    }

    /// The command that starts a node.
    pub(crate) fn server(dir: &Path, listen: &str) -> Command {
        let mut command = Command::new(BINARY);
        command.arg("server").arg("--data-dir").arg(dir);
        command.args(["--listen", listen, "--http", "127.0.0.1:0"]);
        command.envs([
            ("MAINSTEM_REGISTRY", "127.0.0.1:0"),
            ("MAINSTEM_CONNECT", "127.0.0.1:0"),
            ("MAINSTEM_PSQL", "127.0.0.1:0"),
            // Other tests leave no idle time.
            ("MAINSTEM_QUERY_PRIORITY", "normal"),
        ]);
        command.args(["-o", "group.initial.rebalance.delay.ms=0"]);
        command
    }

    /// Starts a node with the given command.
    pub(crate) fn spawn(mut command: Command) -> Self {
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        let mut banner = String::new();
        while !banner.contains("\nready in ") || !banner.ends_with('\n') {
            let read = stderr.read_line(&mut banner).unwrap();
            assert!(read > 0, "the node did not start:\n{banner}");
        }
        let line = banner
            .lines()
            .find(|line| line.contains("kafka  "))
            .unwrap();
        let address = line.split_whitespace().nth(1).unwrap().to_owned();
        Self {
            child,
            stderr: Some(stderr),
            address,
            banner,
        }
    }

    /// The next line of its output.
    pub(crate) fn next_line(&mut self) -> String {
        let mut line = String::new();
        let stderr = self.stderr.as_mut();
        let stderr = stderr.expect("the output isn't taken yet");
        stderr.read_line(&mut line).unwrap();
        line
    }

    /// Reads the node's output in the background, so that a full pipe doesn't block the node. The thread returns the whole output
    /// when the node ends.
    pub(crate) fn listen(&mut self) -> JoinHandle<String> {
        let mut stderr = self.stderr.take().expect("the output isn't taken yet");
        std::thread::spawn(move || {
            let mut said = String::new();
            while stderr.read_line(&mut said).is_ok_and(|read| read > 0) {}
            said
        })
    }

    /// The node's highest resident memory so far, in bytes.
    pub(crate) fn peak_memory(&self) -> u64 {
        self.status("VmHWM:") * 1024
    }

    /// A number from `/proc/PID/status`.
    pub(crate) fn status(&self, name: &str) -> u64 {
        status_of(self.id(), name)
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its processes for SQL.
    pub(crate) fn children(&self) -> Vec<u32> {
        let lists = entries(self.child.id(), "task")
            .flat_map(|it| std::fs::read_to_string(it.path().join("children")));
        lists
            .collect::<String>()
            .split_whitespace()
            .map(|it| it.parse().unwrap())
            .collect()
    }

    /// The entries of a folder in `/proc/PID`, for the node and its children.
    pub(crate) fn entries(&self, folder: &str) -> impl Iterator<Item = DirEntry> {
        let all = [self.child.id()].into_iter().chain(self.children());
        all.flat_map(move |process| entries(process, folder))
    }

    /// `kill -9`.
    pub(crate) fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Stops it politely, and waits for its end.
    pub(crate) fn terminate(mut self) {
        signal("TERM", self.child.id());
        assert_eq!(self.child.wait().unwrap().code(), Some(0));
    }

    /// Sends Ctrl-C once. Returns the exit code and the output since the node was ready.
    pub(crate) fn interrupt(mut self) -> (Option<i32>, String) {
        signal("INT", self.child.id());
        let mut said = String::new();
        let mut stderr = self.stderr.take().expect("the output isn't taken yet");
        while stderr.read_line(&mut said).unwrap() > 0 {}
        (self.child.wait().unwrap().code(), said)
    }

    /// A URL in the banner: `registry`, `connect` or `metrics`.
    pub(crate) fn url(&self, name: &str) -> Option<&str> {
        self.banner
            .lines()
            .find_map(|line| Some(line.trim().strip_prefix(name)?.trim()))
    }

    /// A command that connects to this node.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(BINARY);
        command
            .args(arguments)
            .env("MAINSTEM_BOOTSTRAP", &self.address);
        command.envs(
            self.url("registry")
                .map(|url| ("MAINSTEM_REGISTRY_URL", url)),
        );
        command.envs(self.url("connect").map(|url| ("MAINSTEM_CONNECT_URL", url)));
        command
    }

    /// Runs a command with `input` on its standard input.
    pub(crate) fn run_with(&self, arguments: &[&str], input: &str) -> Done {
        run(self.command(arguments), input)
    }

    pub(crate) fn run(&self, arguments: &str) -> Done {
        self.run_with(&arguments.split_whitespace().collect::<Vec<_>>(), "")
    }

    /// Runs a command that must succeed.
    pub(crate) fn must(&self, arguments: &str) -> Done {
        let done = self.run(arguments);
        assert_eq!(done.code, Some(0), "{arguments}: {done:?}");
        done
    }
}

pub(crate) fn status_of(process: u32, name: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with(name)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

fn entries(process: u32, folder: &str) -> impl Iterator<Item = DirEntry> + use<> {
    std::fs::read_dir(format!("/proc/{process}/{folder}"))
        .into_iter()
        .flatten()
        .flatten()
}

/// Keeps a free port from other tests, also while a node restarts. The node can still use it, because this socket doesn't listen.
pub(crate) fn reserve_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket
}

/// Sends a signal by its name.
pub(crate) fn signal(name: &str, process: u32) {
    let sent = Command::new("kill")
        .arg(format!("-{name}"))
        .arg(process.to_string())
        .status()
        .unwrap();
    assert!(sent.success());
}

/// Runs a command with `input` on its standard input and waits until it ends.
pub(crate) fn run(mut command: Command, input: &str) -> Done {
    command.stdin(Stdio::piped());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_owned();
    // A command that fails at once doesn't read its input. That's fine.
    let writer = std::thread::spawn(move || stdin.write_all(input.as_bytes()).is_ok());
    let output = child.wait_with_output().unwrap();
    writer.join().unwrap();
    Done {
        code: output.status.code(),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}
