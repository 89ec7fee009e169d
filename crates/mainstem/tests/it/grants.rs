//! The grants of a connection to a node's own listener.

use mainstem_access::{Caller, Delegation, Grant, Operation, Resource};
use mainstem_broker::NodeConfig;
use mainstem_client::{Cluster, ClusterOptions};

const LIMIT: usize = 4 << 20;

/// A delegation of exactly so many bytes. One of its grants is for the topic `granted`.
fn delegation(bytes: usize) -> Delegation {
    let grant = |name: &str| Grant::new(Operation::All, Resource::topic(name));
    let mut grants = Vec::from_iter((0..bytes / 100 - 3).map(|at| grant(&format!("{at:092}"))));
    grants.insert(grants.len() / 2, grant("granted"));
    let caller = Caller::parse("User:ann@10.0.0.5").unwrap();
    let mut delegation = Delegation { caller, grants };
    let name = "x".repeat(bytes - delegation.to_string().len() - "+2,2,999,".len());
    delegation.grants.push(grant(&name));
    assert_eq!(delegation.to_string().len(), bytes);
    delegation
}

#[test]
fn grants_work_up_to_their_limit_and_cover_only_their_names() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = NodeConfig::for_tests(dir.path().join("node"));
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    config.properties.set(authorizer).unwrap();
    let node = mainstem_broker::start(config).unwrap();
    let own = node.own_login().unwrap();
    let options = ClusterOptions::own_login(own.address, &own.user, own.password, own.tls);
    let connect = |bytes| {
        Cluster::connect(ClusterOptions {
            on_behalf_of: Some(delegation(bytes)),
            ..options.clone()
        })
    };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let admin = Cluster::connect(options.clone()).await.unwrap();
        for topic in ["granted", "granted2"] {
            mainstem_client::LogTable::create(&admin, topic, &[])
                .await
                .unwrap();
        }
        // The first sizes surround the largest that fits into a login.
        for bytes in (8080..8190).chain([LIMIT]) {
            let cluster = connect(bytes).await.unwrap();
            let topics = cluster.topics().await.unwrap();
            assert_eq!(
                Vec::from_iter(topics.iter().map(|it| &it.name)),
                ["granted"],
                "{bytes}"
            );
        }
        let refusal = connect(LIMIT + 1).await.unwrap_err().to_string();
        assert!(refusal.contains("the limit is 4194304"), "{refusal}");
    });
    node.stop().unwrap();
}
