//! Tests `mainstem server --secure`: its files, its restarts, and where the admin's password goes.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::node::{Node, run};
use crate::secured::{Secured, fails, succeeded};
use crate::terminal::Terminal;

fn password(dir: &Path) -> String {
    let text = std::fs::read_to_string(dir.join("admin.librdkafka.properties")).unwrap();
    let found = text
        .lines()
        .find_map(|line| line.strip_prefix("sasl.password="));
    found.unwrap().to_owned()
}

#[test]
fn an_existing_directory_is_secured_and_stays_so() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = &temporary.path().join("dätä \\dir");
    let open = Node::start(dir);
    open.run_with(&["produce", "orders"], "old\n");
    open.interrupt();

    let secured = Secured::start(dir, &[]);
    let (first, authority) = (password(dir), std::fs::read(dir.join("ca.pem")).unwrap());
    assert!(!secured.node.banner.contains(&first));
    assert_eq!(
        secured
            .must("consume orders --from-beginning --until-end")
            .out,
        "old\n"
    );
    let mode = |name: &str| dir.join(name).metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(""), 0o700);
    for name in [
        "ca.key",
        "node.pem",
        "admin.properties",
        "admin.librdkafka.properties",
    ] {
        assert_eq!(mode(name), 0o600, "{name}");
    }
    let mut as_librdkafka = secured.admin("cluster --command-config");
    as_librdkafka.arg(dir.join("admin.librdkafka.properties"));
    succeeded(run(as_librdkafka, ""));
    assert!(!secured.node.interrupt().1.contains(&first));

    fails(
        Node::server(dir, "127.0.0.1:0"),
        2,
        &["was secured", "--secure", "--insecure"],
    );

    // The port is another one, and the file follows it.
    let again = Secured::start(dir, &[]);
    assert!(!again.node.banner.contains("kcat"), "{}", again.node.banner);
    again.must("topic describe orders");
    assert_eq!(password(dir), first);
    drop(again);

    let mut reset = Node::server(dir, "127.0.0.1:0");
    reset.args(["--secure", "--reset-admin"]);
    let reset = Secured::spawn(dir, reset);
    reset.must("cluster");
    let mut stale = reset.user("admin", "cluster");
    stale.env("MAINSTEM_PASSWORD", first);
    fails(stale, 3, &["the login of admin failed"]);
    assert_eq!(std::fs::read(dir.join("ca.pem")).unwrap(), authority);
}

#[test]
fn a_terminal_shows_the_password() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Node::server(dir.path(), "127.0.0.1:0");
    server.arg("--secure");
    let mut terminal = Terminal::new();
    let mut node = terminal.run(&server).spawn().unwrap();
    let shown = terminal.read_until(|shown| shown.contains("try: "));
    node.kill().unwrap();
    node.wait().unwrap();
    assert_eq!(shown.matches(&password(dir.path())).count(), 1, "{shown}");
}

#[test]
fn settings_that_contradict_it_are_refused() {
    let check = |option: &str, words: &str| {
        let dir = tempfile::tempdir().unwrap();
        let mut server = Node::server(dir.path(), "127.0.0.1:0");
        server.args(["--secure", option]);
        fails(server, 2, &[words]);
    };
    check(
        "--connect-topics=native",
        "--connect-topics mainstem.native",
    );
    check("--insecure", "cannot be used with");
    check("-olisteners=PLAINTEXT://127.0.0.1:0", "must use SASL_SSL");
    check(
        "-ossl.keystore.location=mine.jks",
        "makes its own certificate",
    );
}
