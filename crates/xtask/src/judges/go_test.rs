//! Runs the cases of a suite in Go, and reads the results.

use std::process::Command;
use std::time::Duration;

use super::Cases;

/// Time limit for all tests. Go must exceed its own limit first, because it then prints where the tests are.
pub(super) const SUITE: Duration = Duration::from_secs(1260);
const GO_LIMIT: &str = "20m";

pub(super) fn command(package: &str, cases: &Cases) -> Command {
    let mut command = Command::new("go");
    command
        .args([
            "test", "-v", "-count=1", "-vet=off", "-timeout", GO_LIMIT, package,
        ])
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
