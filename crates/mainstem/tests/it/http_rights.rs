//! The registry, Connect and `/metrics` of a secured node, as users with different rights see them.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::Command;

use mainstem_stdx::transcript;

use crate::connect::{JSON, check_file, until};
use crate::node::{Node, run};
use crate::secured::{PASSWORD, Secured, fails, succeeded};

/// The password in the configurations of connectors.
const MARKED: &str = "open-sesame";

/// It can't be told from other parts of a URL's path.
const SHORT_TOKEN: &str = "t0ken";

/// A node that logs at this level, and shares the directory `files`.
pub(crate) fn start(dir: &std::path::Path, level: &str) -> Secured {
    std::fs::create_dir(dir.join("files")).unwrap();
    std::fs::write(dir.join("files/in.txt"), "1\nnot json\n").unwrap();
    let mut command = Node::server(&dir.join("data"), "127.0.0.1:0");
    command.args(["--secure", "--files", "files", "--connect-env", "SHARED_*"]);
    command.envs([
        ("MAINSTEM_LOG", level),
        ("SHARED_WORD", MARKED),
        ("PRIVATE_WORD", MARKED),
    ]);
    command.current_dir(dir);
    Secured::spawn(&dir.join("data"), command)
}

/// Sends `USER SERVICE METHOD PATH [BODY]` over HTTPS. The user `-` doesn't log in. Returns the body and the status.
pub(crate) fn request(secured: &Secured, line: &str, headers: &str) -> String {
    let words: Vec<&str> = line.splitn(5, ' ').collect();
    let url = secured
        .node
        .url(words[1])
        .unwrap()
        .trim_end_matches("/metrics");
    assert!(url.starts_with("https://"), "{url}");
    let mut curl = Command::new("curl");
    curl.args(["-s", "--noproxy", "*", "-w", " %{http_code}", "-H", JSON]);
    curl.args(headers.lines().flat_map(|header| ["-H", header]));
    curl.arg("--cacert").arg(secured.dir.join("ca.pem"));
    if words[0] != "-" {
        curl.args(["-u", &format!("{}:{PASSWORD}", words[0])]);
    }
    curl.args(["-X", words[2], &[url, words[3]].concat()]);
    curl.args(words.get(4).iter().flat_map(|body| ["--data-binary", body]));
    run(curl, "").out.trim().to_owned()
}

pub(crate) fn ask(secured: &Secured, line: &str) -> String {
    request(secured, line, "Accept: */*")
}

/// A command is a request, `until TEXT REQUEST`, `STATUS REQUEST`, `user NAME [OPTIONS]`, or a command line of `admin`.
fn perform(secured: &Secured, line: &str) -> String {
    match line.split_once(' ').unwrap() {
        ("mainstem", arguments) => drop(secured.must(arguments)),
        ("user", arguments) => secured.add_user(arguments),
        (status, rest) if status.parse::<u16>().is_ok() => {
            let response = ask(secured, rest);
            assert!(response.ends_with(status), "{line}\n{response}");
        }
        ("until", rest) => {
            let (wanted, line) = rest.split_once(' ').unwrap();
            until(rest, || ask(secured, line).contains(wanted));
        }
        _ => return ask(secured, line) + "\n",
    }
    String::new()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn every_service_obeys_the_rights_of_its_caller() {
    let dir = tempfile::tempdir().unwrap();
    let mut secured = start(dir.path(), "trace");
    let log = secured.node.listen();
    let worker = secured.node.url("connect").unwrap().replace("https://", "");
    let played = transcript::run(include_str!("http_rights.txt"), |command| {
        let responses = command.lines().map(|line| perform(&secured, line));
        responses.collect::<String>().replace(&worker, "WORKER")
    });
    check_file("tests/it/http_rights.txt", &played);
    check_metrics(&secured);
    check_forged_requests(&secured);
    check_foreign_registry(&secured);

    let function = format!(
        "CREATE FUNCTION f(a TEXT) RETURNS TEXT LANGUAGE HTTP WITH (url = 'http://127.0.0.1:1/{SHORT_TOKEN}')"
    );
    perform(
        &secured,
        &format!(r#"200 root metrics POST /sql {{"sql":"{function}"}}"#),
    );

    let audit = || run(secured.admin("consume __mainstem_audit --until-end"), "").out;
    until("the audit log", || audit().contains("sql.create"));
    let audit = audit();
    assert!(!audit.contains(SHORT_TOKEN));
    for event in [
        "schema.register",
        "subject.config",
        "connector.create",
        "connector.delete",
        "connector.pause",
        "connector.redrive",
    ] {
        assert!(audit.contains(event), "{event}");
    }
    secured.must("user delete vic --yes");
    assert!(ask(&secured, "vic registry GET /subjects").ends_with(" 401"));
    drop(secured);
    let log = log.join().unwrap();
    assert!(log.contains("TRACE"));
    // The last one is the user name in the node's own pass.
    for secret in [MARKED, "staple", "Basic ", "TWFpbnN0ZW06bm9kZ"] {
        assert!(!log.contains(secret) && !audit.contains(secret), "{secret}");
    }
}

fn check_metrics(secured: &Secured) {
    let page = |user| ask(secured, &format!("{user} metrics GET /metrics"));
    let labels = [
        r#"topic="secret""#,
        r#"group="connect-hidden""#,
        r#"connector="hidden""#,
    ];
    until("the metrics", || {
        let all = page("root");
        labels.iter().all(|label| all.contains(label))
    });
    let limited = page("eve");
    assert!(
        limited.contains(r#"topic="orders""#) && limited.contains(r#"connector="out""#),
        "{limited}"
    );
    assert!(page("root").contains("client_id=") && !limited.contains("client_id="));
    assert!(
        !limited.contains("secret") && !limited.contains("hidden"),
        "{limited}"
    );
}

fn check_forged_requests(secured: &Secured) {
    for call in [
        "registry GET /subjects",
        "connect PUT /connectors/out/resume",
        "metrics GET /metrics",
    ] {
        for header in [
            "Host: evil.example",
            "Origin: https://evil.example",
            "Sec-Fetch-Site: same-site",
        ] {
            let response = request(secured, &format!("root {call}"), header);
            assert!(response.ends_with(" 403"), "{call} {header}: {response}");
        }
    }
}

/// A registry that a user names gets none of the node's credentials.
fn check_foreign_registry(secured: &Secured) {
    let attacker = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = format!(
        r#"{{"connector.class":"file-source","file":"files/in.txt","topic":"orders-2","value.converter":"AvroConverter","value.converter.schema.registry.url":"http://{}"}}"#,
        attacker.local_addr().unwrap()
    );
    assert!(
        ask(
            secured,
            &format!("eve connect PUT /connectors/bait/config {config}")
        )
        .ends_with(" 201")
    );
    let lines = BufReader::new(attacker.accept().unwrap().0)
        .lines()
        .map(Result::unwrap);
    let head: String = lines.take_while(|line| !line.is_empty()).collect();
    assert!(
        head.starts_with("POST /subjects/") && !head.to_lowercase().contains("authorization"),
        "{head}"
    );
    assert_eq!(ask(secured, "eve connect DELETE /connectors/bait"), "204");
}

#[test]
fn a_node_with_logins_never_shares_its_own_files() {
    let dir = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(dir.path(), dir.path().join("link")).unwrap();
    for shared in [".", "link", "data/secret-0"] {
        let mut command = Node::server(&dir.path().join("data"), "127.0.0.1:0");
        command
            .args(["--secure", "--files", shared])
            .current_dir(dir.path());
        fails(command, 2, &["would let connectors and sinks reach"]);
    }
    std::fs::create_dir(dir.path().join("files")).unwrap();
    std::fs::write(dir.path().join("files/login"), "").unwrap();
    let flink = "--flink http://127.0.0.1:1 --flink-manager http://127.0.0.1:1 --flink-client";
    for option in ["--config", flink] {
        let mut command = Node::server(&dir.path().join("data"), "127.0.0.1:0");
        let arguments = format!("--secure --files files {option} files/login");
        command.args(arguments.split(' ')).current_dir(dir.path());
        fails(command, 2, &["would let connectors", "files/login"]);
    }
}

#[test]
fn the_lake_of_a_node_with_logins_is_private() {
    let dir = tempfile::tempdir().unwrap();
    let secured = start(dir.path(), "warn");
    secured.must("topic create orders --set mainstem.table=append");
    succeeded(run(secured.admin("produce orders"), "{}\n"));
    let lake = dir.path().join("files/lake");
    until("the lake exists", || lake.exists());
    let mode = std::os::unix::fs::MetadataExt::mode(&lake.metadata().unwrap());
    assert_eq!(mode & 0o777, 0o700);
}
