//! Tests `config.providers` in the files of a node and of a client.

use crate::node::{Node, run};
use crate::secured::{fails, succeeded};

const PROVIDERS: &str = "config.providers=file,env
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
";
const SERVER: &str = r#"listeners=SASL_PLAINTEXT://127.0.0.1:0
sasl.enabled.mechanisms=PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  user_ann="${file:DIR/secrets/users:ann}";
"#;
const CLIENT: &str = r#"security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="ann" password="${env:ANN}";
"#;

#[test]
fn a_node_and_a_client_keep_their_passwords_elsewhere() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    std::fs::create_dir(path("secrets")).unwrap();
    std::fs::write(path("secrets/users"), "ann=HIDDEN\n").unwrap();
    for (name, text) in [("server", SERVER), ("client", CLIENT)] {
        let text = text.replace("DIR", dir.path().to_str().unwrap());
        std::fs::write(path(name), text + PROVIDERS).unwrap();
    }
    let server = || {
        let mut server = Node::server(&path("data"), "127.0.0.1:0");
        server.arg("--config").arg(path("server"));
        server
    };
    let mut sharing = server();
    sharing.arg("--files").arg(path("secrets"));
    fails(sharing, 2, &["would let connectors", "secrets/users"]);

    let node = Node::spawn(server());
    let client = |password: Option<&str>| {
        let mut client = node.command(&["cluster", "--command-config"]);
        client
            .arg(path("client"))
            .envs(password.map(|password| ("ANN", password)));
        client
    };
    succeeded(run(client(Some("HIDDEN")), ""));
    fails(client(Some("wrong")), 3, &["the login of ann failed"]);
    fails(client(None), 2, &["${env:ANN} can't be resolved"]);
    assert!(!node.interrupt().1.contains("HIDDEN"));
}
