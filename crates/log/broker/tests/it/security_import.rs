//! A new node takes the SCRAM credentials, ACLs and quotas from the metadata log of another cluster.

use std::path::Path;

use mainstem_access::{Caller, Operation, Principal, Resource};
use mainstem_broker::disk::RealDisk;
use mainstem_broker::{ImportedSecurity, NewNode, STANDARD_AUTHORIZER, format};
use mainstem_metadata::credential_record;
use mainstem_protocol::Uuid;
use mainstem_protocol::batch::batches;
use mainstem_protocol::messages::{
    AbortTransactionRecord, AccessControlEntryRecord, BeginTransactionRecord, ClientQuotaRecord,
    DescribeClientQuotasRequest, EndTransactionRecord, MetadataRecord,
    RemoveAccessControlEntryRecord, RemoveUserScramCredentialRecord, client_quota_record,
};
use mainstem_security::sasl::ScramUser;

use crate::kafka_directory::{ID, directory, feature, metadata, snapshot, topic_records};
use crate::sasl::{SCRAM_256, connect, credentials, sasl_node};

const SNAPSHOT: &str = "00000000000000000010-0000000006.checkpoint";

/// Names and contents.
type Files<'a> = &'a [(&'a str, &'a [u8])];

fn scram(name: &str, password: &str) -> ScramUser {
    ScramUser::parse(&format!("SCRAM-SHA-256=[name={name},password={password}]")).unwrap()
}

fn user(name: &str, password: &str) -> MetadataRecord {
    credential_record(name, &scram(name, password).credential)
}

fn acl_id(number: u128) -> Uuid {
    Uuid((number + 100).to_be_bytes())
}

/// Alice may read the topic `t<number>`.
fn acl(number: u128) -> MetadataRecord {
    AccessControlEntryRecord {
        id: acl_id(number),
        resource_type: 2,
        resource_name: format!("t{number}").as_str().into(),
        pattern_type: 3,
        principal: "User:alice".into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    }
    .into()
}

fn quota(name: &str, remove: bool) -> MetadataRecord {
    let entity = client_quota_record::EntityData {
        entity_type: "user".into(),
        entity_name: Some(name.into()),
    };
    ClientQuotaRecord {
        entity: vec![entity],
        key: "producer_byte_rate".into(),
        value: 1_024.0,
        remove,
    }
    .into()
}

fn version() -> MetadataRecord {
    feature("metadata.version", 21)
}

fn segment(base: i64) -> String {
    format!("{base:020}.log")
}

/// A cluster with three voters. ACLs 0 to 9,999 remain, and the users alice and carol, and alice's quota.
fn old_cluster() -> tempfile::TempDir {
    let mut image = vec![version(), user("alice", "old"), user("bob", "pw")];
    image.extend([
        user("carol", "pw"),
        quota("alice", false),
        quota("bob", false),
    ]);
    image.extend(topic_records("orders", ID));
    image.extend((1..=10_000).map(acl));
    let begin = || BeginTransactionRecord::default().into();
    let bob = RemoveUserScramCredentialRecord {
        name: "bob".into(),
        mechanism: 1,
    };
    let removed = RemoveAccessControlEntryRecord { id: acl_id(10_000) };
    let second = [
        metadata(8, &[acl(20_000)]),
        metadata(9, &[acl(20_001), user("alice", "new")]),
        metadata(11, &[bob.into(), removed.into(), quota("bob", true)]),
        metadata(14, &[begin(), acl(0)]),
    ];
    let third = [
        metadata(16, &[EndTransactionRecord {}.into(), begin(), acl(20_002)]),
        metadata(19, &[AbortTransactionRecord::default().into()]),
        metadata(20, &[begin(), acl(20_003)]),
        metadata(22, &[EndTransactionRecord {}.into()]).slice(..30),
    ];
    directory(&[
        ("00000000000000000005-0000000006.checkpoint", b"older"),
        (SNAPSHOT, &snapshot(&[1, 2, 3], &image)),
        ("00000000000000000020-0000000006.checkpoint.part", b"half"),
        (&segment(0), b"before the snapshot"),
        (&segment(8), &second.concat()),
        (&segment(16), &third.concat()),
    ])
}

fn assert_has_the_old_security(dir: &Path) {
    let authorizer = format!("authorizer.class.name={STANDARD_AUTHORIZER}");
    let node = sasl_node(dir, &[&authorizer, "super.users=User:carol"]);
    let open =
        |name, password| connect(node.kafka_address, &credentials(SCRAM_256, name, password));
    assert!(open("alice", "new").is_ok());
    for (name, password) in [("alice", "old"), ("bob", "pw"), ("carol", "pw")] {
        assert!(open(name, password).is_err(), "{name}");
    }
    let request = DescribeClientQuotasRequest::default();
    let quotas = open("carol", "added").unwrap().ask(1, &request).entries;
    assert_eq!(quotas.unwrap().len(), 1);
    let alice = Caller::new(Principal::user("alice"), [127, 0, 0, 1].into());
    let authority = node.authority().unwrap();
    let may_read = |number: &u32| {
        let topic = format!("t{number}");
        authority.allows(&alice, Operation::Read, Resource::topic(&topic))
    };
    assert!((0..20_004).filter(may_read).eq(0..10_000));
    node.stop().unwrap();
}

#[test]
fn a_new_node_has_the_users_acls_and_quotas_of_the_old_cluster() {
    let old = old_cluster();
    let folder = old.path().join("__cluster_metadata-0");
    let contents = || {
        let entries = folder.read_dir().unwrap();
        let files = entries.map(|entry| std::fs::read(entry.unwrap().path()).unwrap());
        files.collect::<Vec<_>>()
    };
    let before = contents();
    let [imported, _] = [old.path(), &folder].map(|dir| {
        let read = ImportedSecurity::read(dir).unwrap();
        let counts = (read.credentials, read.acls, read.quotas, read.torn_bytes);
        assert_eq!(counts, (2, 10_000, 1, 30));
        read
    });
    assert!(contents() == before);
    let new = NewNode {
        node_id: 1,
        imported: Some(imported),
        users: vec![scram("carol", "added")],
        ..NewNode::default()
    };
    let dir = tempfile::tempdir().unwrap();
    format(&RealDisk, dir.path(), &new, false).unwrap();
    assert_has_the_old_security(dir.path());
    assert!(!dir.path().join("orders-0").exists());

    // The first records take several batches. A node that crashed between two of them writes all of them again.
    let log = Path::new("__cluster_metadata-0").join(segment(0));
    let written = std::fs::read(dir.path().join(&log)).unwrap().into();
    let start: Vec<_> = batches(&written)
        .take(3)
        .map(|one| one.unwrap().1)
        .collect();
    let crashed = tempfile::tempdir().unwrap();
    format(&RealDisk, crashed.path(), &new, false).unwrap();
    std::fs::write(crashed.path().join(&log), start.concat()).unwrap();
    assert_has_the_old_security(crashed.path());
}

#[test]
fn only_a_torn_end_is_skipped() {
    let first = metadata(0, &[version()]);
    let (second, third) = (metadata(1, &[acl(1)]), metadata(2, &[acl(2)]));
    let flipped = |at: usize| {
        let mut bytes = second.to_vec();
        bytes[at] ^= 1;
        bytes
    };
    let (bad_length, bad_data) = (flipped(9), flipped(70));
    let image = snapshot(&[], &[version(), acl(1)]);
    let (zero, two) = (segment(0), segment(2));
    let cases: [(Files<'_>, &str); 12] = [
        (
            &[(&zero, &[&first[..], &second, &[0; 99]].concat())],
            "ACLs: 1",
        ),
        (&[(&zero, &[&first[..], &bad_data].concat())], "ACLs: 0"),
        (&[(SNAPSHOT, &image)], "ACLs: 1"),
        (
            &[(&zero, &[&first[..], &bad_data, &third].concat())],
            "offset 1 is missing",
        ),
        (
            &[(&zero, &[&first[..], &bad_length, &third].concat())],
            "offset 1 is missing",
        ),
        (
            &[(&zero, &[&first[..], &third].concat())],
            "offset 1 is missing",
        ),
        (
            &[(&zero, &[&first[..], &bad_data].concat()), (&two, b"")],
            "offset 1 is missing",
        ),
        (&[(&two, &third)], "offset 0 is missing"),
        (
            &[(SNAPSHOT, &image), (&segment(11), b"")],
            "offset 10 is missing",
        ),
        (&[(SNAPSHOT, &image[..image.len() - 1])], "truncated batch"),
        (
            &[("00000000000000000000-0000000000.checkpoint", &image)],
            "no metadata log",
        ),
        (&[], "no metadata log"),
    ];
    for (number, (files, expected)) in cases.into_iter().enumerate() {
        let outcome = match ImportedSecurity::read(directory(files).path()) {
            Ok(read) => format!("ACLs: {}", read.acls),
            Err(error) => error.to_string(),
        };
        assert!(outcome.contains(expected), "case {number}: {outcome}");
    }
}
