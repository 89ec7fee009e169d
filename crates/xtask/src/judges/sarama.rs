//! The functional tests of sarama, a Go client.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::place::Place;
use super::{Cases, go_test, restarts};
use crate::codegen::{KAFKA_VERSION, cache_dir};
use crate::interop::must;

const MODULE: &str = "github.com/IBM/sarama";
const VERSION: &str = "v1.61.1";
/// Our file with `changeNode`.
const RESTARTS: &str = "sarama_restarts_test.go";

/// The tests expect three brokers in Docker, and reach them through Toxiproxy. Each patch is a file, the old text and the new text.
const PATCHES: [(&str, &str, &str); 5] = [
    (
        "functional_test.go",
        "usingExisting, err := existingEnvironment(ctx, &env)",
        r#"env.KafkaBrokerAddrs = strings.Split(os.Getenv("BOOTSTRAP"), ",")
        env.KafkaVersion = os.Getenv("KAFKA_VERSION")
        for _, topic := range testTopicDetails { topic.ReplicationFactor = int16(len(env.KafkaBrokerAddrs)) }
        usingExisting, err := true, error(nil)"#,
    ),
    (
        "functional_test.go",
        "func resetProxies(t testing.TB) {",
        "func resetProxies(t testing.TB) { return;",
    ),
    (
        "functional_test.go",
        "func stopDockerTestBroker(ctx context.Context, brokerID int32) error {",
        r#"func stopDockerTestBroker(ctx context.Context, brokerID int32) error { return changeNode("stop", brokerID);"#,
    ),
    (
        "functional_test.go",
        "func startDockerTestBroker(ctx context.Context, brokerID int32) error {",
        r#"func startDockerTestBroker(ctx context.Context, brokerID int32) error { return changeNode("start", brokerID);"#,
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
    let mut nodes = place.nodes_with(1, &[("auto.create.topics.enable", "false")])?;
    let mut tests = go_test::command(".", cases);
    tests
        .arg("-tags=functional")
        .current_dir(sources)
        .env("BOOTSTRAP", nodes.bootstrap())
        .env("KAFKA_VERSION", KAFKA_VERSION);
    let output = restarts::during(&mut nodes.systems, |address| {
        tests.env("RESTARTS", address.to_string());
        place.output(&mut tests, go_test::SUITE, "tests")
    })?;
    nodes.stop()?;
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
    let ours = crate::root().join("interop/judges/clients").join(RESTARTS);
    std::fs::copy(ours, folder.join(RESTARTS))?;
    Ok(folder)
}
