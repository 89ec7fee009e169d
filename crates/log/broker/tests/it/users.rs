//! SCRAM users: APIs 50 and 51, the first users, and what a change does to open connections. Also the node's own login and its `Authority`.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use mainstem_access::{Caller, Operation, Resource};
use mainstem_broker::disk::RealDisk;
use mainstem_broker::{NewNode, format};
use mainstem_protocol::ErrorCode::{self, SaslAuthenticationFailed};
use mainstem_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use mainstem_protocol::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest, MetadataRequest,
};
use mainstem_security::sasl::{Credentials, Mechanism, SaltedPassword, ScramHash, ScramUser};
use mainstem_stdx::Secret;

use crate::sasl::{PLAIN, SCRAM_256, SCRAM_512, connect, credentials, sasl_node, set_password};
use crate::serving::behind_a_parked_fetch;
use crate::wire::{Wire, batch, node, produce, request_bytes, topic};

pub(crate) fn upsert(name: &str, hash: ScramHash, password: &str) -> ScramCredentialUpsertion {
    let salted = SaltedPassword::new(hash, &Secret::new(password), 4_096);
    ScramCredentialUpsertion {
        name: name.into(),
        mechanism: hash.code(),
        iterations: 4_096,
        salt: salted.salt.into(),
        salted_password: salted.bytes.into(),
    }
}

/// Returns `NAME=CODE` for each user.
pub(crate) fn alter(
    wire: &mut Wire,
    deleted: &[(&str, i8)],
    upsertions: Vec<ScramCredentialUpsertion>,
) -> String {
    let deletion = |&(name, mechanism): &(&str, i8)| ScramCredentialDeletion {
        name: name.into(),
        mechanism,
    };
    let deletions = deleted.iter().map(deletion).collect();
    let results = wire
        .ask(
            0,
            &AlterUserScramCredentialsRequest {
                deletions,
                upsertions,
            },
        )
        .results;
    let texts = results
        .iter()
        .map(|one| format!("{}={}", one.user, one.error_code));
    texts.collect::<Vec<_>>().join(" ")
}

/// Returns `NAME:MECHANISM:ITERATIONS` for each credential.
fn describe(wire: &mut Wire) -> String {
    let results = wire
        .ask(0, &DescribeUserScramCredentialsRequest { users: None })
        .results;
    let texts = results.iter().flat_map(|one| {
        let infos = one.credential_infos.iter();
        infos.map(|info| format!("{}:{}:{}", one.user, info.mechanism, info.iterations))
    });
    texts.collect::<Vec<_>>().join(" ")
}

#[test]
fn each_user_of_a_request_succeeds_or_fails_by_itself() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    let valid = upsert("", ScramHash::Sha256, "pw");
    let with = |name: &str, mechanism, iterations| ScramCredentialUpsertion {
        name: name.into(),
        mechanism,
        iterations,
        ..valid.clone()
    };
    let upsertions = vec![
        with("", 1, 4_096),
        with("few", 1, 4_095),
        with("many", 1, 16_385),
        with("missing", 1, 4_096),
        with("ok", 1, 16_384),
        with("twice", 1, 4_096),
        with("twice", 2, 4_096),
        with("unknown", 3, 4_096),
    ];
    let results = alter(&mut wire, &[("missing", 1)], upsertions);
    assert_eq!(
        results,
        "=93 few=93 many=93 missing=91 ok=0 twice=92 unknown=33"
    );
    assert_eq!(alter(&mut wire, &[], vec![with("ok", 2, 4_096)]), "ok=0");
    assert_eq!(describe(&mut wire), "ok:1:16384 ok:2:4096");
    assert_eq!(alter(&mut wire, &[("ok", 1), ("ok", 2)], vec![]), "ok=92");
    assert_eq!(alter(&mut wire, &[("ok", 1)], vec![]), "ok=0");
    assert_eq!(describe(&mut wire), "ok:2:4096");
    // This listener has no SASL.
    assert_eq!(wire.handshake(1, "PLAIN"), ErrorCode::IllegalSaslState);
    assert!(node.own_login().is_none() && node.authority().is_none());
    node.stop().unwrap();
}

fn assert_private(path: &Path) {
    let mode = path.metadata().unwrap().permissions().mode();
    // The lock file is empty.
    assert!(
        mode & 0o077 == 0 || path.ends_with(".lock"),
        "{}",
        path.display()
    );
    for entry in path.read_dir().into_iter().flatten() {
        assert_private(&entry.unwrap().path());
    }
}

#[test]
fn a_formatted_user_survives_restarts_in_a_private_directory() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("data");
    let new = NewNode {
        node_id: 1,
        users: vec![ScramUser::parse("SCRAM-SHA-512=[name=admin,password=pw]").unwrap()],
        ..NewNode::default()
    };
    format(&RealDisk, &dir, &new, false).unwrap();
    for _ in 0..2 {
        let node = sasl_node(&dir, &[]);
        let mut wire = connect(node.kafka_address, &credentials(SCRAM_512, "admin", "pw")).unwrap();
        topic(&mut wire, "orders");
        assert!(node.has_user("admin") && !node.has_user("alice"));
        node.stop().unwrap();
    }
    assert_private(&dir);
}

#[test]
fn a_connection_ends_with_its_credential_unless_it_made_the_change() {
    let dir = tempfile::tempdir().unwrap();
    let node = sasl_node(dir.path(), &[]);
    set_password(&node, "alice", "old");
    set_password(&node, "bob", "pw");
    let open = |mechanism, user, password| {
        connect(node.kafka_address, &credentials(mechanism, user, password))
    };
    let thieves =
        Mechanism::WITH_PASSWORD.map(|mechanism| open(mechanism, "alice", "old").unwrap());
    let mut alice = open(SCRAM_256, "alice", "old").unwrap();
    let mut bob = open(PLAIN, "bob", "pw").unwrap();
    for hash in ScramHash::ALL {
        assert_eq!(
            alter(&mut alice, &[], vec![upsert("alice", hash, "new")]),
            "alice=0"
        );
    }
    assert!(alice.is_served() && bob.is_served());
    assert!(thieves.into_iter().all(|mut thief| !thief.is_served()));
    assert_eq!(
        open(PLAIN, "alice", "old").err(),
        Some(SaslAuthenticationFailed)
    );
    assert!(open(PLAIN, "alice", "new").is_ok());
    for deleted in [("bob", 1), ("bob", 2), ("alice", 1), ("alice", 2)] {
        assert!(alter(&mut alice, &[deleted], vec![]).ends_with("=0"));
    }
    assert!(!alice.is_served() && !bob.is_served());
    assert_eq!(
        open(PLAIN, "bob", "pw").err(),
        Some(SaslAuthenticationFailed)
    );
    node.stop().unwrap();
}

#[test]
fn parked_requests_end_with_their_credential() {
    let dir = tempfile::tempdir().unwrap();
    let node = sasl_node(dir.path(), &[]);
    let open = |password| connect(node.kafka_address, &credentials(PLAIN, "admin", password));
    set_password(&node, "admin", "stolen");
    let mut thief = open("stolen").unwrap();
    topic(&mut thief, "orders");
    let backdoor = AlterUserScramCredentialsRequest {
        deletions: Vec::new(),
        upsertions: vec![upsert("backdoor", ScramHash::Sha256, "pw")],
    };
    thief.send(&behind_a_parked_fetch(&request_bytes(0, &backdoor)));
    assert!(thief.frame().is_some());
    set_password(&node, "admin", "new");
    produce(&mut open("new").unwrap(), "orders", batch(b"secret"));
    assert!(thief.is_closed());
    assert!(!node.has_user("backdoor"));
    node.stop().unwrap();
}

#[test]
fn the_own_listener_accepts_only_the_nodes_password_and_is_not_advertised() {
    let dir = tempfile::tempdir().unwrap();
    let node = sasl_node(dir.path(), &[]);
    set_password(&node, "alice", "pw");
    let own = node.own_login().unwrap();
    assert!(own.address.ip().is_loopback());
    let of_node = credentials(PLAIN, &own.user, own.password.reveal());
    let alice = credentials(PLAIN, "alice", "pw");
    let acting = |credentials: &Credentials, caller: &str| Credentials {
        act_as: Some(caller.to_owned()),
        ..credentials.clone()
    };
    let told_ports = |address, credentials: &Credentials| {
        let brokers = connect(address, credentials)?
            .ask(9, &MetadataRequest::default())
            .brokers;
        Ok(brokers.iter().map(|broker| broker.port).collect::<Vec<_>>())
    };
    let only = |address: std::net::SocketAddr| Ok(vec![i32::from(address.port())]);
    let refused = Err(SaslAuthenticationFailed);
    let public = node.kafka_address;
    assert_eq!(told_ports(own.address, &of_node), only(own.address));
    assert_eq!(
        told_ports(own.address, &acting(&of_node, "User:a@b@::1")),
        only(own.address)
    );
    assert_eq!(told_ports(own.address, &acting(&of_node, "alice")), refused);
    assert_eq!(
        told_ports(own.address, &credentials(PLAIN, &own.user, "guess")),
        refused
    );
    assert_eq!(told_ports(own.address, &alice), refused);
    assert_eq!(told_ports(public, &alice), only(public));
    assert_eq!(told_ports(public, &of_node), refused);
    assert_eq!(
        told_ports(public, &acting(&alice, "Mainstem:node@::1")),
        refused
    );
    assert!(!Wire::at(own.address).is_served());
    node.stop().unwrap();
}

#[tokio::test]
async fn the_authority_checks_current_passwords() {
    let dir = tempfile::tempdir().unwrap();
    let node = sasl_node(dir.path(), &[]);
    set_password(&node, "alice", "old");
    let authority = node.authority().unwrap();
    let (old, new) = (Secret::new("old"), Secret::new("new"));
    let login = authority.log_in("alice", &old).await.unwrap();
    assert_eq!(login.principal.as_str(), "User:alice");
    assert!(authority.is_current(&login));
    assert_eq!(authority.log_in("alice", &new).await, None);
    assert_eq!(authority.log_in("bob", &old).await, None);
    set_password(&node, "alice", "new");
    assert!(!authority.is_current(&login));
    assert_eq!(authority.log_in("alice", &old).await, None);
    assert!(authority.log_in("alice", &new).await.is_some());
    node.stop().unwrap();
}

#[test]
fn logins_and_changes_of_users_are_audited_without_secrets() {
    let dir = tempfile::tempdir().unwrap();
    let first = sasl_node(dir.path(), &["audit.enable=true"]);
    set_password(&first, "alice", "s3cret");
    let open = |user| connect(first.kafka_address, &credentials(PLAIN, user, "s3cret"));
    assert!(open("eve\nERROR").is_err());
    let mut wire = open("alice").unwrap();
    for _ in 0..2 {
        alter(
            &mut wire,
            &[],
            vec![upsert("bob", ScramHash::Sha256, "s3cret")],
        );
    }
    alter(&mut wire, &[("bob", 1)], vec![]);
    first.stop().unwrap();
    let node = node(dir.path());
    let events = [0, 1, 2]
        .map(|lane| crate::audit::events(&mut Wire::to(&node), lane))
        .concat();
    assert!(!format!("{events:?}").contains("s3cret"));
    let line = |event: &serde_json::Value| {
        let fields = [&event["type"], &event["data"]["principal"]];
        fields.map(|field| field.as_str().unwrap()).join(" ")
    };
    let mut lines: Vec<String> = events.iter().map(line).collect();
    lines.sort();
    let expected = [
        "mainstem.login User:alice",
        "mainstem.login.failed User:eve\nERROR",
        "mainstem.user.create Mainstem:node",
        "mainstem.user.create Mainstem:node",
        "mainstem.user.create User:alice",
        "mainstem.user.delete User:alice",
        "mainstem.user.password User:alice",
    ];
    assert_eq!(lines, expected);
    node.stop().unwrap();
}

#[test]
fn a_product_that_acts_as_a_caller_has_only_that_callers_permissions() {
    let dir = tempfile::tempdir().unwrap();
    let options = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:admin",
    ];
    let node = sasl_node(dir.path(), &options);
    let (own, authority) = (node.own_login().unwrap(), node.authority().unwrap());
    for (act_as, code) in [
        (None, 0),
        (Some("User:admin@10.0.0.5"), 0),
        (Some("User:eve@::1"), 31),
        (Some("+2,2,13,kafka-clusterUser:eve@::1"), 31),
        (Some("+2,4,13,kafka-clusterUser:eve@::1"), 0),
    ] {
        let credentials = Credentials {
            act_as: act_as.map(str::to_owned),
            ..credentials(PLAIN, &own.user, own.password.reveal())
        };
        let mut wire = connect(own.address, &credentials).unwrap();
        let all = DescribeUserScramCredentialsRequest { users: None };
        assert_eq!(wire.ask(0, &all).error_code, code);
        let new = vec![upsert("bob", ScramHash::Sha256, "pw")];
        assert_eq!(alter(&mut wire, &[], new), format!("bob={code}"));
        if let Some(caller) = act_as
            .filter(|text| !text.starts_with('+'))
            .and_then(Caller::parse)
        {
            assert_eq!(
                authority.allows(&caller, Operation::Alter, Resource::CLUSTER),
                code == 0
            );
        }
    }
    node.stop().unwrap();
}
