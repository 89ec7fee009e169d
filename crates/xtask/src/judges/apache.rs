//! Apache Kafka's own tests and test programs. Our classes in `interop/judges/apache-*/src` run them against nodes in processes of their own.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::Cases;
use super::place::{Place, Setup};
use crate::codegen::cache_dir;
use crate::interop::must;

/// Time limit for a suite.
const SUITE: Duration = Duration::from_secs(5400);

/// A folder with a Maven project, whose dependencies are Apache Kafka's tests, and our own classes.
#[derive(Debug)]
struct Jars {
    folder: &'static str,
    /// The sources of our classes, relative to `interop/judges`.
    sources: &'static [&'static str],
}

/// The sources that both projects need.
const SHARED: &[&str] = &[
    "apache-cluster-tests/src/judges/BrokerView.java",
    "apache-cluster-tests/src/judges/Cluster.java",
    "apache-cluster-tests/src/judges/NewTopics.java",
    "apache-cluster-tests/src/judges/Node.java",
    "apache-cluster-tests/src/judges/OneNode.java",
    "apache-cluster-tests/src/judges/Run.java",
];

const CLUSTER_TESTS: Jars = Jars {
    folder: "apache-cluster-tests",
    sources: &[
        "apache-cluster-tests/src/judges/SeveralNodes.java",
        "apache-cluster-tests/src/org/apache/kafka/common/test/junit/RaftClusterInvocationContext.java",
    ],
};

const STREAMS: Jars = Jars {
    folder: "apache-streams",
    sources: &[
        "apache-streams/src/judges/Prepare.java",
        "apache-streams/src/org/apache/kafka/streams/integration/utils/EmbeddedKafkaCluster.java",
    ],
};

/// Runs cluster tests.
pub fn cluster(place: &Place, cases: &Cases) -> Result<Cases> {
    tests(place, cases, &CLUSTER_TESTS)
}

/// Runs integration tests of Kafka Streams.
pub fn streams(place: &Place, cases: &Cases) -> Result<Cases> {
    tests(place, cases, &STREAMS)
}

fn tests(place: &Place, cases: &Cases, jars: &Jars) -> Result<Cases> {
    let is_replicated = place.setup == Setup::Replicated;
    let mut class_path = jars.build()?;
    if is_replicated && place.mainstem.is_none() {
        // Apache Kafka runs these tests with its own class, which starts the brokers in the test's process.
        class_path.reverse();
    }
    let mut tests = Command::new("java");
    tests
        .args(["-Xmx768m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"])
        .arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
        .arg(format!("-Djudges.replicated={is_replicated}"))
        .args(["-cp", &class_path.join(":"), "judges.Run"])
        .args(cases)
        .envs(place.mainstem.iter().map(|path| ("MAINSTEM", path)));
    Ok(passed(&place.output(&mut tests, SUITE, "tests")?))
}

/// Runs test programs and examples.
pub fn programs(place: &Place, cases: &Cases) -> Result<Cases> {
    let class_path = STREAMS.build()?.join(":");
    let node = place.nodes()?;
    let mut programs = Command::new("python3");
    programs
        .arg(crate::root().join("interop/judges/apache-streams/programs.py"))
        .args(["--bootstrap", &node.bootstrap()])
        .args(["--class-path", &class_path, "--work"])
        .arg(&place.logs)
        .args(cases)
        .env("PYTHONDONTWRITEBYTECODE", "1");
    let output = place.output(&mut programs, SUITE, "programs")?;
    node.stop()?;
    Ok(passed(&output))
}

fn passed(output: &str) -> Cases {
    let lines = output.lines();
    let passed = lines.filter_map(|line| line.strip_prefix("PASSED "));
    passed.map(str::to_owned).collect()
}

impl Jars {
    /// Downloads the tests and compiles our classes. Returns the class path.
    fn build(&self) -> Result<[String; 3]> {
        let judges = crate::root().join("interop/judges");
        let built = cache_dir()?.join("judges").join(self.folder);
        let jars = built.join("jars");
        let folder = judges.join(self.folder);
        download(&folder.join("pom.xml"), &jars)?;
        let classes = built.join("classes");
        std::fs::create_dir_all(&classes)?;
        must(
            Command::new("javac")
                .args(["-nowarn", "-proc:none", "-cp"])
                .arg(jars.join("*"))
                .arg("-d")
                .arg(&classes)
                .args(
                    SHARED
                        .iter()
                        .chain(self.sources)
                        .map(|source| judges.join(source)),
                ),
        )?;
        // Our classes come first, because one replaces a class of Apache Kafka. `src` may also have settings for JUnit and the logger.
        let class_path = [classes, folder.join("src"), jars.join("*")];
        Ok(class_path.map(|entry| entry.display().to_string()))
    }
}

/// Downloads the dependencies of a Maven project, unless the last download was for the same project file.
fn download(project: &Path, jars: &Path) -> Result<()> {
    let wanted = std::fs::read(project)?;
    let done = jars.join("pom.xml");
    if std::fs::read(&done).is_ok_and(|downloaded| downloaded == wanted) {
        return Ok(());
    }
    if jars.exists() {
        std::fs::remove_dir_all(jars)?;
    }
    must(
        Command::new("mvn")
            .args(["-q", "-B", "-f"])
            .arg(project)
            .arg("dependency:copy-dependencies")
            .arg(format!("-DoutputDirectory={}", jars.display())),
    )?;
    Ok(std::fs::write(done, wanted)?)
}
