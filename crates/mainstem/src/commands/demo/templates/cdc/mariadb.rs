//! A temporary MariaDB server from the programs that are installed.

use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder};

use super::{Database, TICK};
use crate::commands::own_process::free_address;
use crate::failure::Failure;
use crate::output::narrate;

const START_MAX: Duration = Duration::from_secs(60);
const USER: &str = "demo";

/// Runs until it is dropped.
pub(super) struct Mariadb {
    command: Command,
    process: Child,
    login: Opts,
}

impl Mariadb {
    pub(super) async fn start(dir: &Path) -> Result<Self, Failure> {
        let (mut install, mut command) = (
            program("mariadb-install-db", dir)?,
            program("mariadbd", dir)?,
        );
        std::fs::DirBuilder::new().mode(0o700).create(dir)?;
        let installed = install.arg("--skip-test-db").output()?;
        if !installed.status.success() {
            return Err(refused(String::from_utf8_lossy(&installed.stderr).trim()));
        }
        let address = free_address(None)?;
        // Other users of this machine can reach the port.
        let password = format!("{:x}", RandomState::new().hash_one(address));
        let script = dir.join("start.sql");
        std::fs::write(
            &script,
            format!(
                "SET sql_log_bin = 0;\nGRANT ALL ON *.* TO {USER} IDENTIFIED BY '{password}';\n"
            ),
        )?;
        command
            .args([
                "--log-bin=binlog",
                "--binlog-format=ROW",
                "--socket=socket",
                "--log-error=server.log",
            ])
            .arg(format!("--bind-address={}", address.ip()))
            .arg(format!("--port={}", address.port()))
            .arg(format!("--init-file={}", script.display()))
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let login = OptsBuilder::default()
            .ip_or_hostname(address.ip().to_string())
            .tcp_port(address.port())
            .user(Some(USER))
            .pass(Some(password))
            .prefer_socket(false);
        let mut server = Self {
            process: command.spawn()?,
            command,
            login: login.into(),
        };
        server.wait_until_ready().await?;
        narrate(&format!("MariaDB on {address}, until the demo ends"));
        Ok(server)
    }

    async fn wait_until_ready(&mut self) -> Result<(), Failure> {
        let began = Instant::now();
        while let Err(failure) = self.execute("DO 0").await {
            if self.process.try_wait()?.is_some() || began.elapsed() > START_MAX {
                return Err(failure);
            }
            tokio::time::sleep(TICK).await;
        }
        Ok(())
    }

    fn kill(&mut self) {
        // It may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Database for Mariadb {
    const NAME: &str = "MariaDB";
    const PURCHASES: &str = "purchases (MariaDB)";
    const TABLES: &str =
        include_str!("../../../../../../../templates/cdc-to-warehouse/mariadb/tables.sql");

    fn vars(&self) -> Vec<(&'static str, String)> {
        vec![
            (
                "source",
                "io.debezium.connector.mariadb.MariaDbConnector".to_owned(),
            ),
            ("host", self.login.ip_or_hostname().to_owned()),
            ("port", self.login.tcp_port().to_string()),
            ("user", USER.to_owned()),
        ]
    }

    fn password(&self) -> &[u8] {
        self.login.pass().unwrap_or_default().as_bytes()
    }

    async fn execute(&self, script: &str) -> Result<(), Failure> {
        self.texts(script).await.map(drop)
    }

    async fn texts(&self, query: &str) -> Result<Vec<String>, Failure> {
        let mut connection = Conn::new(self.login.clone()).await.map_err(refused)?;
        let rows = connection.query(query).await.map_err(refused)?;
        connection.disconnect().await.map_err(refused)?;
        Ok(rows)
    }

    async fn crash(&mut self) -> Result<bool, Failure> {
        self.kill();
        self.process = self.command.spawn()?;
        self.wait_until_ready().await.map(|()| true)
    }
}

impl Drop for Mariadb {
    fn drop(&mut self) {
        self.kill();
    }
}

/// One of MariaDB's programs, with the options that keep it away from the machine's own server.
fn program(name: &str, dir: &Path) -> Result<Command, Failure> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders =
        std::env::split_paths(&path).chain(["/usr/sbin", "/usr/libexec"].map(PathBuf::from));
    let found = folders
        .map(|folder| folder.join(name))
        .find(|file| file.is_file());
    let mut command = Command::new(found.ok_or_else(|| {
        Failure::with_hint(
            "this demo needs MariaDB, which isn't installed",
            "apt install mariadb-server   ·   brew install mariadb",
        )
    })?);
    command
        .args(["--no-defaults", "--skip-name-resolve"])
        .arg(format!("--datadir={}", dir.join("data").display()))
        // A server that starts deletes the temporary tables in this folder, also those of other servers.
        .arg(format!("--tmpdir={}", dir.display()))
        .args(
            rustix::process::geteuid()
                .is_root()
                .then_some("--user=root"),
        )
        .stdin(Stdio::null());
    Ok(command)
}

fn refused(cause: impl Display) -> Failure {
    Failure::with_hint(
        format!("MariaDB: {cause}"),
        "run the demo with --keep, and read mariadb/data/server.log",
    )
}
