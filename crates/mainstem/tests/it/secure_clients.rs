//! Tests how commands connect to a secured node, and what they say when they can't.

use std::time::{Duration, Instant};

use mainstem_client::{Cluster, ClusterOptions, Security};
use tokio::task::JoinSet;

use crate::node::{Node, run};
use crate::secured::{PASSWORD, Secured, fails, succeeded};
use crate::terminal::Terminal;

#[test]
fn each_mistake_has_its_own_error() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let listeners = "listeners=SASL_SSL://:0,PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,MUTUAL://127.0.0.1:0,FAR://127.0.0.2:0";
    let options = [
        listeners,
        "listener.security.protocol.map=SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL,MUTUAL:SSL,FAR:SASL_SSL",
        "listener.name.far.sasl.enabled.mechanisms=SCRAM-SHA-256",
        "listener.name.mutual.ssl.client.auth=required",
        &format!(
            "listener.name.mutual.ssl.truststore.location={}/ca.pem",
            dir.path().display()
        ),
    ];
    let secured = Secured::start(dir.path(), &options);
    drop(Secured::start(other.path(), &[]));
    secured.add_user("alice");
    let lines = secured
        .node
        .banner
        .lines()
        .filter(|line| line.starts_with("  kafka "));
    let addresses: Vec<&str> = lines
        .filter_map(|line| line.split_whitespace().nth(1))
        .collect();
    let [both, plain, sasl, tls, mutual, far] = addresses[..] else {
        panic!("{}", secured.node.banner);
    };
    let ca = format!("--ca {}/ca.pem", dir.path().display());
    let command = |address: &str, options: &str| {
        let line = format!("cluster --bootstrap {address} {options}");
        let mut command = secured
            .node
            .command(&line.split_whitespace().collect::<Vec<_>>());
        command.env("MAINSTEM_PASSWORD", PASSWORD);
        command
    };
    let check =
        |address, options: &str, words: [&str; 2]| fails(command(address, options), 3, &words);
    let alice = format!("--user alice {ca}");
    succeeded(run(command(both, &alice), ""));
    // This listener has only SCRAM-SHA-256, and an address that the certificate got from `listeners`.
    succeeded(run(command(far, &alice), ""));
    check(both, "", ["the port expects TLS", "--user NAME --ca FILE"]);
    check(both, &ca, ["authentication with SCRAM", "--user NAME"]);
    check(sasl, "", ["authentication with SCRAM", "--user NAME"]);
    check(plain, &alice, ["doesn't use TLS", "leave out --user"]);
    check(tls, &alice, ["no authentication", "leave out --user"]);
    check(mutual, &ca, ["client certificate", "ssl.keystore.location"]);
    check(
        both,
        &format!("--user bob {ca}"),
        ["login of bob failed", "58]"],
    );
    let foreign = format!("--user alice --ca {}/ca.pem", other.path().display());
    check(
        both,
        &foreign,
        ["isn't signed by an authority", "--ca FILE"],
    );
    let mapped = both.replace("127.0.0.1", "[::ffff:127.0.0.1]");
    if std::net::TcpStream::connect(&mapped).is_ok() {
        check(
            &mapped,
            &alice,
            ["not valid for", "one of the certificate's names"],
        );
    }
    let mut without_password = command(both, &alice);
    without_password.env_remove("MAINSTEM_PASSWORD");
    fails(without_password, 2, &["no terminal", "MAINSTEM_PASSWORD"]);
}

#[test]
fn a_prompt_hides_the_password() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("alice");
    for (keys, code) in [(format!("{PASSWORD}\r"), 0), ("horse\x03".to_owned(), 130)] {
        let mut command = secured.user("alice", "topic list");
        command.env_remove("MAINSTEM_PASSWORD");
        let mut terminal = Terminal::new();
        let mut child = terminal.run(&command).spawn().unwrap();
        terminal.wait_for("Password of alice: ");
        terminal.press(&keys);
        assert_eq!(child.wait().unwrap().code(), Some(code));
        assert!(!terminal.rest().contains("rse"));
    }
}

#[tokio::test]
async fn no_request_fails_when_sessions_expire() {
    const SESSION: Duration = Duration::from_secs(2);
    let dir = tempfile::tempdir().unwrap();
    let option = format!("connections.max.reauth.ms={}", SESSION.as_millis());
    let secured = Secured::start(dir.path(), &[&option]);
    let text = std::fs::read_to_string(dir.path().join("admin.librdkafka.properties")).unwrap();
    let pairs = || text.lines().filter_map(|line| line.split_once('='));
    let security = Security::from_properties(&|name| Some(pairs().find(|pair| pair.0 == name)?.1));
    let options = ClusterOptions {
        bootstrap: secured.node.address.clone(),
        security: security.unwrap(),
        ..ClusterOptions::default()
    };
    let cluster = Cluster::connect(options).await.unwrap();
    let (end, mut callers) = (Instant::now() + SESSION * 5 / 4, JoinSet::new());
    for cluster in [cluster.clone(), cluster.clone(), cluster] {
        // `topics` doesn't retry.
        callers.spawn(async move {
            while Instant::now() < end {
                cluster.topics().await.unwrap();
            }
        });
    }
    callers.join_all().await;
}

#[cfg(feature = "products")]
#[test]
fn one_login_serves_every_product() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("alice --role operator");
    let alice = |arguments, input| succeeded(run(secured.user("alice", arguments), input));
    let schema = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}"#;
    alice("topic create orders", "");
    alice("schema register orders-value -", schema);
    alice("produce orders --schema", "{\"id\":7}\n");
    let read = alice("consume orders --from-beginning --until-end", "");
    assert_eq!(read.out, "{\"id\":7}\n");
    assert_eq!(
        succeeded(run(
            secured.admin("sql"),
            "CREATE SOURCE orders WITH (format = 'avro'); SELECT id FROM orders;"
        ))
        .lines()
        .last(),
        Some(&"7")
    );
    alice("connector list", "");
    for command in [
        "schema list",
        "connector list",
        "alert rules",
        "pipeline status",
    ] {
        secured.must(command);
    }
    let doctor = run(secured.admin("doctor --watch 1ms"), "");
    assert!(!format!("{doctor:?}").contains("401"), "{doctor:?}");
    assert!(!doctor.err.contains("skipped"), "{doctor:?}");
    fails(
        secured.user("nobody", "connector list"),
        1,
        &["check the credentials"],
    );
    fails(
        secured.node.command(&["schema", "list"]),
        3,
        &["certificate", "--ca FILE"],
    );
}

#[test]
fn credentials_in_the_environment_stay_away_from_own_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for line in [
        &["verify", "--duration", "1"][..],
        &["storage", "random-uuid"],
    ] {
        let mut command = node.command(line);
        command.envs([
            ("MAINSTEM_USER", "alice"),
            ("MAINSTEM_COMMAND_CONFIG", "/none"),
        ]);
        succeeded(run(command, ""));
    }
}
