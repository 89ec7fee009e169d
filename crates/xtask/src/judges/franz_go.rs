//! The tests of franz-go, a Go client. `interop/franz-go/go.mod` gives its version.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::Cases;
use super::place::Place;

const PACKAGE: &str = "github.com/twmb/franz-go/pkg/kgo";
/// Time limit for all tests. Go must exceed its own limit first, because it then prints where the tests are.
pub(super) const SUITE: Duration = Duration::from_secs(1260);
const GO_LIMIT: &str = "20m";

pub fn run(place: &Place, cases: &Cases) -> Result<Cases> {
    let node = place.node()?;
    let mut tests = go_test(PACKAGE, cases);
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
    let output = place.output(&mut tests, SUITE, "tests")?;
    node.stop()?;
    Ok(passed(&output))
}

pub(super) fn go_test(package: &str, cases: &Cases) -> Command {
    let mut command = Command::new("go");
    command
        .args(["test", "-v", "-count=1", "-timeout", GO_LIMIT, package])
        .args(["-run", &pattern(cases)]);
    command
}

/// A pattern for the tests that contain the cases.
fn pattern(cases: &Cases) -> String {
    let tests = cases.iter().filter_map(|case| case.split('/').next());
    let mut tests: Vec<&str> = tests.collect();
    tests.dedup();
    format!("^({})$", tests.join("|"))
}

/// The cases in lines like `    --- PASS: TestX/subtest (1.23s)`.
pub(super) fn passed(output: &str) -> Cases {
    let lines = output.lines().map(str::trim_start);
    let names = lines.filter_map(|line| line.strip_prefix("--- PASS: ")?.split(' ').next());
    names.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    //! Reads the output of `go test`.

    use super::*;

    #[test]
    fn only_cases_that_passed_are_returned() {
        let output = "=== RUN   TestA\n--- PASS: TestA (0.20s)\n--- FAIL: TestB (0.10s)\n    --- PASS: TestB/one (0.10s)\n";
        let expected = ["TestA", "TestB/one"].map(str::to_owned);
        assert_eq!(passed(output), Cases::from(expected));
    }

    #[test]
    fn each_test_is_run_once() {
        let cases = ["TestA", "TestB/one", "TestB/two"].map(str::to_owned);
        assert_eq!(pattern(&Cases::from(cases)), "^(TestA|TestB)$");
    }
}
