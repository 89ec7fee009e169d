//! The tests of franz-go, a Go client. `interop/franz-go/go.mod` gives its version.

use anyhow::Result;

use super::place::Place;
use super::{Cases, go_test};

const PACKAGE: &str = "github.com/twmb/franz-go/pkg/kgo";
/// The tests wait for many rebalances, and each takes a few heartbeats.
const HEARTBEATS: &[(&str, &str)] = &[
    ("group.consumer.min.heartbeat.interval.ms", "1000"),
    ("group.consumer.heartbeat.interval.ms", "1000"),
];

pub fn run(place: &Place, cases: &Cases) -> Result<Cases> {
    let node = place.nodes_with(0, HEARTBEATS)?;
    let mut tests = go_test::command(PACKAGE, cases);
    tests
        .current_dir(crate::root().join("interop/franz-go"))
        .env("KGO_SEEDS", node.bootstrap())
        .env("KGO_LOG_LEVEL", "none")
        .env("KGO_TEST_RF", "1")
        .env("KGO_TEST_RECORDS", "50000")
        // Also test transactions that begin while the last one is still ending.
        .env("KGO_TEST_UNSAFE", "1");
    if let Some(ca) = &node.ca {
        tests
            .env("KGO_SEEDS", node.address_of("SSL")?)
            .env("KGO_TEST_SCRAM_SEEDS", node.address_of("SASL")?)
            .env("KGO_TEST_TLS", format!("ca:{}", ca.display()))
            .env("KGO_TEST_SCRAM", "alice:secret");
    }
    let output = place.output(&mut tests, go_test::SUITE, "tests")?;
    node.stop()?;
    Ok(go_test::passed(&output))
}
