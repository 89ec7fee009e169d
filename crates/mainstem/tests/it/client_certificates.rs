//! Commands of users who have a keystore and no password.

use std::path::{Path, PathBuf};
use std::process::Command;

use mainstem_broker::STANDARD_AUTHORIZER;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::connect::until;
use crate::node::{BINARY, Node, run};
use crate::secured::{fails, succeeded};

type Issuer = CertifiedIssuer<'static, KeyPair>;

fn issuer() -> Issuer {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Writes a key and its certificate into one file.
fn keystore(dir: &Path, issuer: &Issuer, name: &str) -> String {
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    let (key, file) = (
        KeyPair::generate().unwrap(),
        dir.join(format!("{name}.pem")),
    );
    let pem = key.serialize_pem() + &params.signed_by(&key, issuer).unwrap().pem();
    std::fs::write(&file, pem).unwrap();
    file.display().to_string()
}

/// A node that takes the certificates of one issuer, and no passwords. `root` is a super user.
fn start(dir: &Path, issuer: &Issuer) -> Node {
    std::fs::write(dir.join("ca.pem"), issuer.pem()).unwrap();
    let mut command = Node::server(&dir.join("data"), "127.0.0.1:0");
    for option in [
        "listeners=SSL://127.0.0.1:0",
        "ssl.client.auth=required",
        "ssl.keystore.type=PEM",
        "ssl.truststore.type=PEM",
        &format!("ssl.keystore.location={}", keystore(dir, issuer, "node")),
        &format!("ssl.truststore.location={}/ca.pem", dir.display()),
        "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/",
        &format!("authorizer.class.name={STANDARD_AUTHORIZER}"),
        "super.users=User:root",
    ] {
        command.args(["-o", option]);
    }
    Node::spawn(command)
}

/// Writes a user's file for `--command-config`.
fn profile(dir: &Path, node: &Node, issuer: &Issuer, user: &str) -> PathBuf {
    let url = |name| node.url(name).unwrap();
    let properties = [
        ("bootstrap.servers", node.address.as_str()),
        ("security.protocol", "SSL"),
        ("ssl.keystore.location", &keystore(dir, issuer, user)),
        (
            "ssl.truststore.location",
            &format!("{}/ca.pem", dir.display()),
        ),
        ("schema.registry.url", url("registry")),
        ("mainstem.connect.url", url("connect")),
        ("mainstem.console.url", url("console")),
    ];
    let lines = properties.map(|(name, value)| format!("{name}={value}\n"));
    let file = dir.join(format!("{user}.properties"));
    std::fs::write(&file, lines.concat()).unwrap();
    file
}

fn command(profile: &Path, arguments: &str) -> Command {
    let mut command = Command::new(BINARY);
    command.args(arguments.split_whitespace());
    command.env("MAINSTEM_COMMAND_CONFIG", profile);
    command
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_keystore_logs_in_at_every_product_and_a_foreign_one_is_audited() {
    let (dir, trusted) = (tempfile::tempdir().unwrap(), issuer());
    let node = start(dir.path(), &trusted);
    let [root, ann] = ["root", "ann"].map(|user| profile(dir.path(), &node, &trusted, user));
    let must = |user: &Path, arguments, input| succeeded(run(command(user, arguments), input));
    must(&root, "produce orders", "{\"n\":7}\n");
    must(&root, "schema register other-value -", r#""int""#);
    must(&root, "sql", "CREATE SOURCE orders (n BIGINT)");
    must(&root, "connector list", "");
    must(&root, "alert rules", "");
    let status = run(command(&root, "status"), "");
    assert!(status.out.contains("1 subject"), "{status:?}");

    // Her statements go to the console, because she may not read the definitions.
    must(&root, "acl allow ann read orders", "");
    let rows = must(&ann, "sql", "SELECT n FROM orders");
    assert_eq!(rows.lines().last(), Some(&"7"));
    fails(command(&ann, "connector list"), 1, &["User:ann lacks"]);

    const ATTEMPTS: usize = 8;
    let eve = profile(dir.path(), &node, &issuer(), "eve");
    for _ in 0..ATTEMPTS {
        fails(command(&eve, "schema list"), 3, &[]);
    }
    fails(command(&eve, "connector list"), 3, &[]);
    let failures = |surface: &str| {
        let audit = must(&root, "consume __mainstem_audit --until-end", "").out;
        let surface = format!(r#""surface":"{surface}""#);
        let words = ["login.failed", "certificate", &surface];
        let lines = audit.lines();
        lines
            .filter(|line| words.iter().all(|word| line.contains(word)))
            .count()
    };
    until("the audit log", || failures("connect") > 0);
    assert!(
        (1..ATTEMPTS).contains(&failures("registry")),
        "repeats are summed up"
    );
}
