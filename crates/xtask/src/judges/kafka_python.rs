//! The integration tests of kafka-python, from its source package on PyPI.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::Cases;
use super::place::Place;
use crate::codegen::{KAFKA_VERSION, cache_dir};
use crate::interop::{must, python};

const VERSION: &str = "3.0.13";
/// The folder with the tests.
const FOLDER: &str = "test/integration/";
/// Time limit for one test, in seconds.
const TEST: &str = "120";
/// Time limit for all tests.
const SUITE: Duration = Duration::from_secs(1800);

pub fn run(place: &Place, cases: &Cases) -> Result<Cases> {
    let sources = sources()?;
    let node = place.nodes()?;
    let mut tests = Command::new(python()?);
    tests
        .args(["-m", "pytest", "-v", "--color=no", "--timeout", TEST])
        // Without the project's own options, which start brokers.
        .args(["--override-ini", "addopts="])
        .args(cases.iter().map(|case| format!("{FOLDER}{case}")))
        .current_dir(&sources)
        .env("KAFKA_VERSION", KAFKA_VERSION)
        .env("KAFKA_ROOT", &sources);
    match &node.ca {
        None => tests.env("KAFKA_URI", format!("kafka://{}", node.bootstrap())),
        Some(ca) => tests
            .args(["-p", "secured"])
            .env("PYTHONPATH", crate::root().join("interop/judges/clients"))
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("NODE_CA", ca)
            .env("NODE_SASL_SSL", node.bootstrap())
            .env("NODE_SSL", node.address_of("SSL")?)
            .env("NODE_SASL_PLAINTEXT", node.address_of("SASL")?),
    };
    let output = place.output(&mut tests, SUITE, "tests")?;
    node.stop()?;
    Ok(passed(&output))
}

/// The cases in lines like `test/integration/test_x.py::test_y PASSED [ 10%]`.
fn passed(output: &str) -> Cases {
    let lines = output.lines().filter_map(|line| line.strip_prefix(FOLDER));
    let lines = lines.filter_map(|line| line.split_once(" PASSED"));
    lines.map(|(case, _)| case.to_owned()).collect()
}

/// The folder with the sources. Downloads them the first time.
fn sources() -> Result<PathBuf> {
    let name = format!("kafka_python-{VERSION}");
    let judges = cache_dir()?.join("judges");
    let folder = judges.join(&name);
    // The package omits this module. It is added last, so it marks a complete download.
    let service = folder.join("test/service.py");
    let ours = crate::root().join("interop/judges/clients/service.py");
    if !service.exists() {
        std::fs::create_dir_all(&judges)?;
        must(
            Command::new(python()?)
                .args(["-m", "pip", "download", "--quiet", "--no-deps"])
                .args(["--disable-pip-version-check", "--no-binary", ":all:"])
                .arg(format!("kafka-python=={VERSION}"))
                .current_dir(&judges),
        )?;
        must(
            Command::new("tar")
                .args(["-xzf", &format!("{name}.tar.gz")])
                .current_dir(&judges),
        )?;
        std::fs::write(folder.join("test/__init__.py"), "")?;
    }
    std::fs::copy(ours, service)?;
    Ok(folder)
}

#[cfg(test)]
mod tests {
    //! Reads pytest's output.

    use super::*;

    #[test]
    fn only_cases_that_passed_are_returned() {
        let output = "collected 3 items\n\n\
            test/integration/test_a.py::test_one[gzip] PASSED    [ 33%]\n\
            test/integration/test_a.py::test_two FAILED          [ 66%]\n\
            test/integration/test_a.py::test_three SKIPPED (no)  [100%]\n";
        assert_eq!(
            passed(output),
            Cases::from(["test_a.py::test_one[gzip]".to_owned()])
        );
    }
}
