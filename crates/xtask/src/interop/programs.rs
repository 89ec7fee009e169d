//! The test programs in `interop/`, and how to build and start each.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, bail};
use clap::ValueEnum;

use super::systems::{Profile, binary};
use crate::codegen::{cache_dir, fetch, fetch_flink, fetch_logger, fetch_streams};

/// A program in `interop/`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Program {
    /// Our own client.
    MainstemClient,
    /// kafka-clients.
    Java,
    /// confluent-kafka.
    Librdkafka,
    /// kafka-python.
    KafkaPython,
    /// aiokafka.
    Aiokafka,
    /// franz-go.
    FranzGo,
    /// kafkajs.
    Kafkajs,
    /// @platformatic/kafka.
    Platformatic,
    /// kcat.
    Kcat,
    /// Apache Kafka's LogCompactionTester.
    Compaction,
    /// Apache Kafka's TransactionalMessageCopier, while it and the node are killed.
    Copier,
    /// DuckDB as a second opinion on views.
    Duckdb,
    /// Queries and views beside DuckDB, while the node is killed.
    Views,
    /// A program of Kafka Streams, while it and the node are killed.
    Streams,
    /// Java's producer and consumer under quotas.
    Quotas,
    /// `mainstem verify`.
    Verify,
    /// Mainstem and Apache Kafka take over each other's data directory.
    Swap,
    /// Logins with SCRAM and PLAIN, by every client.
    Logins,
    /// Apache Kafka's command line tools.
    Tools,
    /// The sink for PostgreSQL, with a real server.
    Postgres,
    /// Windows and joins beside Flink's SQL, and the demo's join while a task manager is killed.
    Flink,
    /// The demo on three nodes, while one is killed.
    Brokers,
    /// VerifiableConsumer and VerifiableShareConsumer on three nodes, while these are killed.
    Groups,
    /// Floods and tricks against the Kafka port of a secured node.
    Attacks,
    /// The permission table of the broker's tests.
    Permissions,
    /// What `server --secure` prints, and the commands for users, ACLs and quotas.
    Secure,
    /// Single sign-on and OAUTHBEARER with a real identity provider.
    Sso,
    /// Java and librdkafka report their metrics.
    Telemetry,
    /// Stores from keytool and OpenSSL, with Java, kcat and OpenSSL as clients.
    Tls,
}

/// Runs a command. Returns an error if it fails.
pub fn must(command: &mut Command) -> Result<()> {
    let status = command
        .status()
        .with_context(|| format!("{command:?} didn't start"))?;
    if status.success() {
        Ok(())
    } else {
        bail!("{command:?} failed: {status}")
    }
}

/// Where cargo puts its builds.
pub fn target_dir() -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR");
    target.map_or_else(|| crate::root().join("target"), PathBuf::from)
}

/// The library that gives a process its own clock, if it is preloaded.
pub fn libfaketime() -> Result<String> {
    let architecture = std::env::consts::ARCH;
    let library = format!("/usr/lib/{architecture}-linux-gnu/faketime/libfaketimeMT.so.1");
    if !PathBuf::from(&library).exists() {
        bail!("{library} is missing; install libfaketime");
    }
    Ok(library)
}

/// The class path of Apache Kafka.
pub fn class_path() -> Result<String> {
    Ok(format!("{}/*", fetch()?.display()))
}

/// The class path of Apache Kafka with a logger that prints.
pub fn telling_class_path() -> Result<String> {
    let mut jars = vec![fetch_logger()?];
    for entry in std::fs::read_dir(fetch()?)? {
        let jar = entry?.path();
        let name = jar.file_name().unwrap_or_default().to_string_lossy();
        if !name.starts_with("slf4j-nop") {
            jars.push(jar);
        }
    }
    let jars: Vec<String> = jars.iter().map(|jar| jar.display().to_string()).collect();
    Ok(jars.join(":"))
}

fn streams_class_path() -> Result<String> {
    Ok(format!("{}/*", fetch_streams()?.display()))
}

/// The class path of Flink.
pub fn flink_class_path() -> Result<String> {
    Ok(format!("{}/*", fetch_flink()?.display()))
}

/// A Python interpreter with the packages of `interop/requirements.txt`.
pub fn python() -> Result<PathBuf> {
    python_with("interop")
}

/// A Python interpreter with the packages in the `requirements.txt` of a folder.
pub fn python_with(folder: &str) -> Result<PathBuf> {
    let requirements = crate::root().join(folder).join("requirements.txt");
    let wanted = std::fs::read_to_string(&requirements)?;
    let venv = cache_dir()?.join(format!("{}-python", folder.replace('/', "-")));
    let python = venv.join("bin/python");
    let mark = venv.join("requirements");
    // Two runs would clear each other's installation.
    let turn = std::fs::File::create(venv.with_extension("lock"))?;
    turn.lock()?;
    if std::fs::read_to_string(&mark).is_ok_and(|there| there == wanted) {
        return Ok(python);
    }
    must(
        Command::new("python3")
            .args(["-m", "venv", "--clear"])
            .arg(&venv),
    )?;
    must(
        Command::new(&python)
            .args([
                "-m",
                "pip",
                "install",
                "--quiet",
                "--disable-pip-version-check",
                "-r",
            ])
            .arg(requirements),
    )?;
    std::fs::write(mark, wanted)?;
    Ok(python)
}

impl Program {
    /// The program's name, which is also its directory if it has one.
    pub fn name(self) -> &'static str {
        match self {
            Self::MainstemClient => "mainstem-client",
            Self::Java => "java",
            Self::Librdkafka => "librdkafka",
            Self::KafkaPython => "kafka-python",
            Self::Aiokafka => "aiokafka",
            Self::FranzGo => "franz-go",
            Self::Kafkajs => "kafkajs",
            Self::Platformatic => "platformatic",
            Self::Kcat => "kcat",
            Self::Compaction => "compaction",
            Self::Copier => "copier",
            Self::Duckdb => "duckdb",
            Self::Views => "views",
            Self::Streams => "streams",
            Self::Quotas => "quotas",
            Self::Verify => "verify",
            Self::Swap => "swap",
            Self::Logins => "logins",
            Self::Tools => "tools",
            Self::Postgres => "postgres",
            Self::Flink => "flink",
            Self::Brokers => "brokers",
            Self::Groups => "groups",
            Self::Attacks => "attacks",
            Self::Permissions => "permissions",
            Self::Secure => "secure",
            Self::Sso => "sso",
            Self::Telemetry => "telemetry",
            Self::Tls => "tls",
        }
    }

    fn folder(self) -> PathBuf {
        crate::root().join("interop").join(self.name())
    }

    pub fn command(self, bootstrap: &str) -> Result<Command> {
        let mut command = match self {
            Self::Java => java(self, "Interop", &class_path()?)?,
            Self::Quotas => java(self, "Quotas", &class_path()?)?,
            Self::Swap => java(self, "Swap", &streams_class_path()?)?,
            Self::Tools => java(self, "Tools", &class_path()?)?,
            Self::Streams => java(self, "Orders", &streams_class_path()?)?,
            Self::Librdkafka | Self::KafkaPython | Self::Aiokafka | Self::Kcat | Self::Duckdb => {
                let mut command = Command::new(python()?);
                command.arg(self.folder().join("interop.py"));
                command
            }
            Self::FranzGo => go(self, ".")?,
            Self::Kafkajs | Self::Platformatic => node(self, "interop.mjs")?,
            Self::Logins => bail!("logins runs several clients"),
            Self::MainstemClient => example("interop")?,
            Self::Postgres
            | Self::Flink
            | Self::Views
            | Self::Brokers
            | Self::Groups
            | Self::Attacks
            | Self::Permissions
            | Self::Secure
            | Self::Sso
            | Self::Telemetry
            | Self::Tls => {
                bail!("{} isn't a Kafka client", self.name())
            }
            Self::Compaction => tool("LogCompactionTester", "--bootstrap-server")?,
            Self::Copier => tool("TransactionalMessageCopier", "--broker-list")?,
            Self::Verify => {
                let mut command = Command::new(binary(Profile::Dev)?);
                command.args(["verify", "--bootstrap"]);
                command
            }
        };
        command.arg(bootstrap);
        if self == Self::Tools {
            command.arg(super::transcript::path());
        }
        Ok(command)
    }
}

/// Builds and runs an example of our crates.
pub fn example(name: &str) -> Result<Command> {
    let example = ["--example", name];
    must(
        crate::cargo()
            .args(["build", "--quiet", "--workspace"])
            .args(example)
            .current_dir(crate::root()),
    )?;
    Ok(Command::new(target_dir().join("debug/examples").join(name)))
}

/// Builds and runs a package of a Go module.
pub fn go(program: Program, package: &str) -> Result<Command> {
    let name = format!("interop-{}-{package}", program.name());
    let built = cache_dir()?.join(name.trim_end_matches(['-', '.']));
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(&built);
    must(build.current_dir(program.folder().join(package)))?;
    Ok(Command::new(built))
}

/// Runs a script with Node.js, in a directory where npm installed the program's packages.
pub fn node(program: Program, script: &str) -> Result<Command> {
    let place = cache_dir()?.join(format!("interop-{}", program.name()));
    std::fs::create_dir_all(&place)?;
    let mut stale = false;
    // All Node.js programs share the last file.
    for file in ["package.json", "package-lock.json", script, "../node.mjs"] {
        let from = program.folder().join(file);
        let to = place.join(from.file_name().unwrap_or_default());
        let wanted = std::fs::read(&from)?;
        if std::fs::read(&to).ok().as_ref() != Some(&wanted) {
            stale |= from
                .extension()
                .is_some_and(|extension| extension == "json");
            std::fs::write(to, wanted)?;
        }
    }
    if stale || !place.join("node_modules").exists() {
        must(
            Command::new("npm")
                .args(["ci", "--silent", "--no-audit", "--no-fund"])
                .current_dir(&place),
        )?;
    }
    let mut command = Command::new("node");
    command.arg(place.join(script));
    Ok(command)
}

/// Without its optimising compiler, a JVM that runs for seconds needs less CPU time. Benchmarks must not use these options.
const SHORT_LIVED_JVM: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

pub fn short_lived_jvm() -> Command {
    let mut command = Command::new("java");
    command.args(SHORT_LIVED_JVM);
    command
}

/// Runs a tool of Apache Kafka. The caller adds the address after the last argument.
pub fn tool(class: &str, address: &str) -> Result<Command> {
    let mut command = short_lived_jvm();
    command
        .args(["-Xmx256m", "-cp", &class_path()?])
        .arg(format!("org.apache.kafka.tools.{class}"))
        .arg(address);
    Ok(command)
}

/// Compiles and runs a Java program.
pub fn java(program: Program, class: &str, class_path: &str) -> Result<Command> {
    let classes = cache_dir()?.join(format!("interop-{}", program.name()));
    std::fs::create_dir_all(&classes)?;
    must(
        Command::new("javac")
            .args(SHORT_LIVED_JVM.map(|option| format!("-J{option}")))
            .arg("-cp")
            .arg(class_path)
            .arg("-sourcepath")
            .arg(program.folder())
            .arg("-d")
            .arg(&classes)
            .arg(program.folder().join(format!("{class}.java"))),
    )?;
    let mut command = match program {
        // Benchmarks use these programs too.
        Program::Flink => Command::new("java"),
        _ => short_lived_jvm(),
    };
    command
        .arg("-Xmx256m")
        .arg("-cp")
        .arg(format!("{}:{class_path}", classes.display()))
        .arg(class);
    Ok(command)
}
