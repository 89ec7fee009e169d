//! The functional tests of sarama, a Go client.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::place::Place;
use super::{Cases, go_test};
use crate::codegen::{KAFKA_VERSION, cache_dir};
use crate::interop::must;

const MODULE: &str = "github.com/IBM/sarama";
const VERSION: &str = "v1.61.1";

/// The tests expect three brokers in Docker, and reach them through Toxiproxy. Each patch is a file, the old text and the new text.
const PATCHES: [(&str, &str, &str); 3] = [
    (
        "functional_test.go",
        "usingExisting, err := existingEnvironment(ctx, &env)",
        r#"env.KafkaBrokerAddrs = []string{os.Getenv("BOOTSTRAP")}
        env.KafkaVersion = os.Getenv("KAFKA_VERSION")
        for _, topic := range testTopicDetails { topic.ReplicationFactor = 1 }
        usingExisting, err := true, error(nil)"#,
    ),
    (
        "functional_test.go",
        "func resetProxies(t testing.TB) {",
        "func resetProxies(t testing.TB) { return;",
    ),
    // Toxiproxy would add this latency.
    (
        "functional_producer_test.go",
        "minRequestLatencyInMs := 10",
        "minRequestLatencyInMs := 0",
    ),
];

pub fn run(place: &Place, cases: &Cases) -> Result<Cases> {
    let sources = sources()?;
    // As in sarama's own cluster.
    let node = place.node_with(&[("node.id", "1"), ("auto.create.topics.enable", "false")])?;
    let mut tests = go_test::command(".", cases);
    tests
        .args(["-tags=functional", "-vet=off"])
        .current_dir(sources)
        .env("BOOTSTRAP", node.bootstrap())
        .env("KAFKA_VERSION", KAFKA_VERSION);
    let output = place.output(&mut tests, go_test::SUITE, "tests")?;
    node.stop()?;
    Ok(go_test::passed(&output))
}

/// A patched copy of the sources.
fn sources() -> Result<PathBuf> {
    let judges = cache_dir()?.join("judges");
    let folder = judges.join("sarama");
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    std::fs::create_dir_all(&judges)?;
    let download = Command::new("go")
        .args(["mod", "download", "-json", &format!("{MODULE}@{VERSION}")])
        .current_dir(&judges)
        .output()?;
    let module: serde_json::Value = serde_json::from_slice(&download.stdout)?;
    let original = module["Dir"].as_str();
    let original = original.with_context(|| format!("can't download {MODULE}: {module}"))?;
    must(
        Command::new("cp")
            .args(["-r", "--no-preserve=mode", original])
            .arg(&folder),
    )?;
    for (file, text, replacement) in PATCHES {
        let source = std::fs::read_to_string(folder.join(file))?;
        ensure!(source.contains(text), "{file} doesn't contain {text}");
        std::fs::write(folder.join(file), source.replace(text, replacement))?;
    }
    Ok(folder)
}
