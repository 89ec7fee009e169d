//! Renews the certificate of a node with `--secure`, also while it runs.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use clap::{Args, FromArgMatches};
use mainstem_security::tls::{Certificate, ClientStream, TlsConnector, TlsSettings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::cli::ServerOptions;
use crate::commands::server::{configure, secure};

#[test]
fn the_certificate_changes_but_the_authority_stays() {
    let dir = tempfile::tempdir().unwrap();
    let open = |host: &str| Certificates::open(dir.path().to_owned(), vec![host.to_owned()], None);
    let file = |name| files::read(dir.path(), name).unwrap().unwrap();
    assert!(open("One.example").unwrap().is_new);
    let (authority, first) = (file(AUTHORITY), file(KEYSTORE));
    assert!(!open("one.example").unwrap().is_new);
    assert_eq!(file(KEYSTORE), first);
    let renamed = open("two.example").unwrap();
    assert_ne!(file(KEYSTORE), first);
    let later = SystemTime::now() + Duration::from_secs(70 * 24 * 60 * 60);
    assert!(renamed.renew(later).unwrap());
    assert!(!renamed.renew(later).unwrap());
    assert_eq!(file(AUTHORITY), authority);
    std::fs::remove_file(dir.path().join(AUTHORITY_KEY)).unwrap();
    assert!(open("two.example").is_err());
}

/// Also returns when the server's certificate expires.
async fn connect(client: &TlsSettings, address: SocketAddr) -> (ClientStream, i64) {
    let socket = TcpStream::connect(address).await.unwrap();
    let client = TlsConnector::new(client).unwrap();
    let stream = client.connect("localhost", socket).await.unwrap();
    let certificate = Certificate::parse(&stream.get_ref().1.peer_certificates().unwrap()[0]);
    (stream, certificate.unwrap().not_after)
}

#[test]
fn a_running_node_serves_the_renewed_certificate_and_keeps_its_connections() {
    const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];
    let dir = tempfile::tempdir().unwrap();
    let line = "server --secure --listen 127.0.0.1:0 --http 127.0.0.1:0 --data-dir";
    let words = line.split(' ').chain(dir.path().to_str());
    let matches = ServerOptions::augment_args(clap::Command::new("server")).get_matches_from(words);
    let mut options = ServerOptions::from_arg_matches(&matches).unwrap();
    secure::expand(&mut options).unwrap();
    let config = configure(&options).unwrap();
    let certificates = secure::Secure::prepare(&config).unwrap().certificates;
    // The node has run for 70 days, and the machine has lost an address.
    let names = [certificates.names(), vec!["192.0.2.77".to_owned()]].concat();
    let then = SystemTime::now() - Duration::from_hours(70 * 24);
    let old = certificates.authorities()[0].issue(&names, then).unwrap();
    files::write(dir.path(), KEYSTORE, &old.pem()).unwrap();
    let node = mainstem_broker::start(config).unwrap();

    let authority = dir.path().join(AUTHORITY);
    let client = TlsSettings::of(&[("ssl.ca.location", authority.to_str().unwrap())]);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().unwrap().block_on(async {
        let (mut open, old_end) = connect(&client, node.kafka_address).await;
        assert!(certificates.renew(SystemTime::now()).unwrap());
        let began = Instant::now();
        while connect(&client, node.kafka_address).await.1 == old_end {
            assert!(began.elapsed() < Duration::from_mins(1), "no reload");
        }
        assert!(connect(&client, node.http_address.unwrap()).await.1 > old_end);
        open.write_all(&API_VERSIONS).await.unwrap();
        open.flush().await.unwrap();
        assert!(open.read_u32().await.unwrap() > 0);
    });
    node.stop().unwrap();
}
