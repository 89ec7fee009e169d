//! Downloads Apache Kafka's jars with Maven and keeps them in the user's cache directory.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, bail};

/// The version of Apache Kafka that we follow and test against.
pub const KAFKA_VERSION: &str = "4.4.0";

const FLINK_VERSION: &str = "2.2.1";

/// Broker, tools and clients. The logger prints nothing, because log lines would disturb the tools' output.
const ARTIFACTS: &[(&str, &str, &str)] = &[
    ("org.apache.kafka", "kafka_2.13", KAFKA_VERSION),
    ("org.apache.kafka", "kafka-tools", KAFKA_VERSION),
    ("org.slf4j", "slf4j-nop", "1.7.36"),
];

/// The library for programs that process streams.
const STREAMS: &[(&str, &str, &str)] = &[
    ("org.apache.kafka", "kafka-streams", KAFKA_VERSION),
    ("org.slf4j", "slf4j-nop", "1.7.36"),
];

/// A cluster for Flink's SQL, with its gateway, its connector for Kafka, and the formats of views.
const FLINK: &[(&str, &str, &str)] = &[
    (
        "org.apache.flink",
        "flink-table-planner-loader",
        FLINK_VERSION,
    ),
    ("org.apache.flink", "flink-table-runtime", FLINK_VERSION),
    ("org.apache.flink", "flink-clients", FLINK_VERSION),
    ("org.apache.flink", "flink-sql-gateway", FLINK_VERSION),
    ("org.apache.flink", "flink-connector-base", FLINK_VERSION),
    ("org.apache.flink", "flink-json", FLINK_VERSION),
    ("org.apache.flink", "flink-connector-kafka", "5.0.0-2.2"),
    (
        "org.apache.flink",
        "flink-sql-avro-confluent-registry",
        "2.2.0",
    ),
    LOGGER,
];

/// A logger that writes to standard error.
const LOGGER: (&str, &str, &str) = ("org.slf4j", "slf4j-simple", "1.7.36");

/// Our directory in the user's cache directory.
pub fn cache_dir() -> Result<PathBuf> {
    let base = std::env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .or_else(|| std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".cache")))
        .context("neither XDG_CACHE_HOME nor HOME is set")?;
    let directory = base.join("mainstem");
    std::fs::create_dir_all(&directory)?;
    Ok(directory)
}

/// The directory with Apache Kafka's jars. Downloads them the first time.
pub fn fetch() -> Result<PathBuf> {
    fetch_into(&format!("kafka-{KAFKA_VERSION}"), ARTIFACTS)
}

/// The directory with Kafka Streams and what it needs.
pub fn fetch_streams() -> Result<PathBuf> {
    fetch_into(&format!("kafka-streams-{KAFKA_VERSION}"), STREAMS)
}

/// The directory with Flink and what it needs.
pub fn fetch_flink() -> Result<PathBuf> {
    fetch_into(&format!("flink-views-{FLINK_VERSION}"), FLINK)
}

/// The jar of a logger that prints a broker's log. It must not be on the same class path as the silent one in [`ARTIFACTS`].
pub fn fetch_logger() -> Result<PathBuf> {
    let (_, artifact, version) = LOGGER;
    let folder = fetch_into(&format!("{artifact}-{version}"), &[LOGGER])?;
    Ok(folder.join(format!("{artifact}-{version}.jar")))
}

fn fetch_into(name: &str, artifacts: &[(&str, &str, &str)]) -> Result<PathBuf> {
    let directory = cache_dir()?.join(name);
    let complete = directory.join("complete");
    let libs = directory.join("libs");
    if complete.exists() {
        return Ok(libs);
    }
    std::fs::create_dir_all(&directory)?;
    let dependencies: String = artifacts
        .iter()
        .map(|(group, artifact, version)| {
            format!(
                "<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId>\
                 <version>{version}</version></dependency>"
            )
        })
        .collect();
    let pom = format!(
        "<project xmlns=\"http://maven.apache.org/POM/4.0.0\"><modelVersion>4.0.0</modelVersion>\
         <groupId>mainstem</groupId><artifactId>judges</artifactId><version>1</version>\
         <dependencies>{dependencies}</dependencies></project>"
    );
    std::fs::write(directory.join("pom.xml"), pom)?;
    // Even a quiet Maven prints escape sequences, and scripts parse the output of `cargo xtask nodes`.
    #[expect(clippy::disallowed_methods, reason = "Maven inherits the stream")]
    let status = Command::new("mvn")
        .args(["-q", "-B", "dependency:copy-dependencies"])
        .arg(format!("-DoutputDirectory={}", libs.display()))
        .current_dir(&directory)
        .stdout(std::io::stderr())
        .status()
        .context("mvn didn't start; is Maven installed?")?;
    if !status.success() {
        bail!("Maven couldn't download {name}");
    }
    std::fs::write(complete, "")?;
    Ok(libs)
}
