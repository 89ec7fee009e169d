//! Runs a node with `--secure`, and commands against it as different users.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::node::{BINARY, Done, Node, run};

/// The password of every user but `admin`.
pub(crate) const PASSWORD: &str = "correct hörse \"battery\" \\staple";

pub(crate) struct Secured {
    pub(crate) node: Node,
    pub(crate) dir: PathBuf,
}

impl Secured {
    /// Starts a node on free ports of this machine. `options` are extra properties.
    pub(crate) fn start(dir: &Path, options: &[&str]) -> Self {
        let mut command = Node::server(dir, "127.0.0.1:0");
        command.arg("--secure");
        command.args(options.iter().flat_map(|option| ["-o", option]));
        Self::spawn(dir, command)
    }

    /// Starts a node with the given command. Its banner includes the guide to connecting.
    pub(crate) fn spawn(dir: &Path, command: Command) -> Self {
        let mut node = Node::spawn(command);
        while !node.banner.contains("try: ") {
            let line = node.next_line();
            assert!(!line.is_empty(), "{}", node.banner);
            node.banner += &line;
        }
        let dir = dir.to_owned();
        Self { node, dir }
    }

    /// A command of `admin`. It gets all addresses from the admin's file.
    pub(crate) fn admin(&self, arguments: &str) -> Command {
        let mut command = Command::new(BINARY);
        command.args(arguments.split_whitespace());
        command.env("MAINSTEM_COMMAND_CONFIG", self.dir.join("admin.properties"));
        command
    }

    /// A command of a user from [`Self::add_user`].
    pub(crate) fn user(&self, name: &str, arguments: &str) -> Command {
        let arguments: Vec<&str> = arguments.split_whitespace().collect();
        let mut command = self.node.command(&arguments);
        command
            .args(["--user", name, "--ca"])
            .arg(self.dir.join("ca.pem"));
        command.env("MAINSTEM_PASSWORD", PASSWORD);
        command
    }

    /// Runs a command of `admin` that must succeed.
    pub(crate) fn must(&self, arguments: &str) -> Done {
        succeeded(run(self.admin(arguments), ""))
    }

    /// Creates a user with [`PASSWORD`]. Example: `add_user("alice --role viewer")`.
    pub(crate) fn add_user(&self, arguments: &str) {
        let command = self.admin(&format!("user create {arguments} --password-stdin"));
        succeeded(run(command, &format!("{PASSWORD}\r\n")));
    }
}

#[track_caller]
pub(crate) fn succeeded(done: Done) -> Done {
    assert_eq!(done.code, Some(0), "{done:?}");
    done
}

/// Checks that a command fails with this exit code and these words.
#[track_caller]
pub(crate) fn fails(command: Command, code: i32, words: &[&str]) {
    let done = run(command, "");
    assert_eq!(done.code, Some(code), "{done:?}");
    for word in words {
        assert!(done.err.contains(word), "{word}: {done:?}");
    }
}
