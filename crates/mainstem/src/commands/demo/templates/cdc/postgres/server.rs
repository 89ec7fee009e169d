//! A temporary PostgreSQL server from the programs that are installed.

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::commands::own_process::free_address;
use crate::failure::Failure;

/// Debian doesn't put the server into the path.
const DEBIAN_VERSIONS: &str = "/usr/lib/postgresql";
/// PostgreSQL refuses to run as root, so root starts it as this user and group.
const NOBODY: u32 = 65_534;
const OTHER_SERVER: &str =
    "use a running server: --postgres postgres://user:password@host/database";

/// Runs until it is dropped.
pub(super) struct Server {
    pub(super) url: String,
    address: SocketAddr,
    programs: PathBuf,
    dir: PathBuf,
    user: Option<u32>,
}

impl Server {
    pub(super) fn start(dir: &Path) -> Result<Self, Failure> {
        let programs = find_programs().ok_or_else(|| {
            let hint = format!(
                "apt install postgresql   ·   brew install postgresql   ·   {OTHER_SERVER}"
            );
            Failure::with_hint("this demo needs PostgreSQL, which isn't installed", hint)
        })?;
        let address = free_address(None)?;
        // Other users of this machine can reach the port.
        let password = format!("{:x}", RandomState::new().hash_one(address));
        let server = Self {
            url: format!("postgres://postgres:{password}@{address}/postgres"),
            address,
            programs,
            dir: dir.to_owned(),
            user: rustix::process::geteuid().is_root().then_some(NOBODY),
        };
        std::fs::DirBuilder::new().mode(0o700).create(dir)?;
        std::fs::write(dir.join("password"), password)?;
        for path in [&dir.join("password"), dir] {
            chown(path, server.user, server.user)?;
        }
        server.run(
            "initdb",
            &[
                "--username=postgres",
                "--pwfile=password",
                "--auth=scram-sha-256",
                "--encoding=UTF8",
                "--locale=C",
                "--no-sync",
            ],
        )?;
        server.launch()?;
        Ok(server)
    }

    /// Ends the server without a checkpoint, and waits until it has recovered.
    pub(super) fn crash(&self) -> Result<(), Failure> {
        self.run("pg_ctl", &["stop", "--mode=immediate"])?;
        self.launch()
    }

    fn launch(&self) -> Result<(), Failure> {
        let options = format!(
            "-h {} -p {} -c unix_socket_directories= -c wal_level=logical -c fsync=off",
            self.address.ip(),
            self.address.port()
        );
        self.run(
            "pg_ctl",
            &["start", "--wait", "--log=log", "--options", &options],
        )
    }

    fn run(&self, program: &str, arguments: &[&str]) -> Result<(), Failure> {
        let mut command = Command::new(self.programs.join(program));
        command
            .current_dir(&self.dir)
            .arg("--pgdata=data")
            .args(arguments);
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        let cause = match command.output() {
            Ok(output) if output.status.success() => return Ok(()),
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => error.to_string(),
        };
        let message = format!(
            "PostgreSQL's {program} failed in {}: {cause}",
            self.dir.display()
        );
        Err(Failure::with_hint(message, OTHER_SERVER))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // This fails if the server never started.
        let _ = self.run("pg_ctl", &["stop", "--mode=immediate"]);
    }
}

fn find_programs() -> Option<PathBuf> {
    let versions = std::fs::read_dir(DEBIAN_VERSIONS)
        .into_iter()
        .flatten()
        .flatten();
    let has_server = |dir: &PathBuf| dir.join("postgres").is_file();
    let newest = versions
        .map(|version| version.path().join("bin"))
        .filter(has_server)
        .max();
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).find(has_server).or(newest)
}
