//! `cargo xtask interop postgres`: checks the sink for PostgreSQL with a real server, then with `mainstem sql`.
//!
//! It needs Debian's package `postgresql`. The checks themselves are in `crates/dataflow/sinks/examples/postgres/`.

mod tls;

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use super::programs::{example, must};
use super::systems::{Profile, Settings, System, TempDir, Which, binary};

/// Debian doesn't put the server into the path.
const VERSIONS: &str = "/usr/lib/postgresql";

/// A server that listens on a Unix socket in its folder.
struct Server {
    dir: TempDir,
    programs: PathBuf,
    port: u16,
}

impl Server {
    /// With a port, it also listens on 127.0.0.1.
    fn start(port: Option<u16>) -> Result<Self> {
        let versions = std::fs::read_dir(VERSIONS)
            .context("PostgreSQL isn't installed: apt-get install postgresql")?;
        let mut versions = versions
            .map(|version| Ok(version?.path().join("bin")))
            .collect::<Result<Vec<_>>>()?;
        versions.sort();
        let server = Self {
            dir: TempDir::new(port.map_or("postgres", |_| "postgres-tcp"))?,
            programs: versions.pop().context("PostgreSQL has no version")?,
            port: port.unwrap_or(5432),
        };
        if is_root()? {
            let mut give = Command::new("chown");
            must(give.arg("postgres").arg(server.dir.path()))?;
        }
        let options = ["--username=postgres", "--auth=trust", "--encoding=UTF8"];
        let mut create = server.command("initdb")?;
        create.args(options).args(["--locale=C", "--no-sync"]);
        must(create.stdout(Stdio::null()))?;
        let (folder, host) = (
            server.dir.path().display(),
            port.map_or("", |_| "127.0.0.1"),
        );
        let options = format!("-k {folder} -p {} -c listen_addresses={host}", server.port);
        let mut start = server.command("pg_ctl")?;
        start.args(["--wait", "start", "--options", &options, "--log"]);
        start.arg(server.dir.path().join("log"));
        must(start.stdout(Stdio::null()))?;
        Ok(server)
    }

    /// A program of PostgreSQL that works on the server's files. The server refuses to run as root.
    fn command(&self, program: &str) -> Result<Command> {
        let program = self.programs.join(program);
        let mut command = match is_root()? {
            true => {
                let mut command = Command::new("runuser");
                command.args(["-u", "postgres", "--"]).arg(program);
                command
            }
            false => Command::new(program),
        };
        command.arg("-D").arg(self.dir.path().join("data"));
        command.current_dir(self.dir.path());
        Ok(command)
    }

    fn query(&self, sql: &str) -> Result<String> {
        let mut client = Command::new(self.programs.join("psql"));
        client.arg("-h").arg(self.dir.path());
        client.args(["-p", &self.port.to_string()]);
        client.args(["-U", "postgres", "--no-align", "--tuples-only", "-c", sql]);
        let done = client.output()?;
        ensure!(
            done.status.success(),
            "{sql}: {}",
            String::from_utf8_lossy(&done.stderr)
        );
        Ok(String::from_utf8(done.stdout)?)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Ok(mut stop) = self.command("pg_ctl") {
            let stop = stop.args(["stop", "--mode=immediate"]);
            let _ = stop.stdout(Stdio::null()).status();
        }
    }
}

fn is_root() -> Result<bool> {
    Ok(Command::new("id").arg("-u").output()?.stdout == b"0\n")
}

/// Runs all checks. The last one copies a topic of this system.
pub fn run(which: Which, profile: Profile) -> Result<()> {
    let server = Server::start(None)?;
    must(example("postgres")?.arg(server.dir.path()))?;
    if which == Which::Mainstem {
        tls::run(profile)?;
        demo(&server, profile)?;
        let capture = [
            "demo",
            "--template=cdc-to-warehouse",
            "--chaos",
            "--duration=10",
        ];
        must(Command::new(binary(profile)?).args(capture))?;
    }
    sink(&server, which, profile)
}

/// Runs the demo while it kills its node, its worker and the sink's connections. It fails unless it reconciles.
fn demo(server: &Server, profile: Profile) -> Result<()> {
    let url = format!(
        "postgres://postgres@/postgres?host={}",
        server.dir.path().display()
    );
    let options = [
        "--headless",
        "--chaos",
        "--duration",
        "15",
        "--postgres",
        &url,
    ];
    must(Command::new(binary(profile)?).arg("demo").args(options))
}

/// Copies topics with `mainstem sql`, twice.
fn sink(server: &Server, which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("sink")?;
    let mainstem = binary(profile)?;
    let node = System::start(which, dir.path().to_owned(), Settings::of(profile))?;
    let bootstrap = node.bootstrap();
    let run = |arguments: &[&str], input: &str| {
        let mut command = Command::new(&mainstem);
        command.args(arguments).args(["--bootstrap", &bootstrap]);
        // On Apache Kafka the session runs the sinks. It reads secrets only below its directory.
        feed(command.current_dir(dir.path()), input)
    };
    let password = dir.path().join("password");
    std::fs::write(&password, "any\n")?;
    let url = format!(
        "postgres://postgres:${{file:{}}}@/postgres?host={}",
        password.display(),
        server.dir.path().display()
    );
    let script = format!(
        "CREATE TABLE orders (id BIGINT PRIMARY KEY, amount DECIMAL(10,2), note TEXT);
         CREATE SOURCE clicks (page TEXT) WITH (topic = 'orders');
         CREATE SINK live FROM orders WITH (connector = 'postgres', url = '{url}');
         CREATE SINK history FROM clicks WITH (connector = 'postgres', url = '{url}', table = 'public.clicks');"
    );
    run(
        &["produce", "orders"],
        "{\"id\":1,\"amount\":12.50}\n{\"id\":2,\"amount\":1}\n",
    )?;
    // PostgreSQL can't store a NUL character, so this row becomes a dead letter.
    run(
        &["produce", "orders"],
        "{\"id\":3,\"note\":\"a\\u0000b\"}\n",
    )?;
    run(&["sql", "--wait"], &script)?;
    run(&["produce", "orders"], "{\"id\":1,\"amount\":13.75}\n")?;
    run(&["sql", "--wait"], &script)?;
    let found = server.query("SELECT * FROM live ORDER BY id")?;
    ensure!(found == "1|13.75|\n2|1.00|\n", "live has {found:?}");
    let found = server.query("SELECT count(*) FROM clicks")?;
    ensure!(found == "4\n", "clicks has {found:?} rows");
    node.stop()?;
    println!("CHECK mainstem sql copies to PostgreSQL");
    Ok(())
}

/// Runs a program with this input. Fails if the program does.
fn feed(command: &mut Command, input: &str) -> Result<()> {
    let mut child = command.stdin(Stdio::piped()).spawn()?;
    let mut stdin = child.stdin.take().context("it has a standard input")?;
    stdin.write_all(input.as_bytes())?;
    drop(stdin);
    let status = child.wait()?;
    if !status.success() {
        bail!("{command:?} failed: {status}");
    }
    Ok(())
}
