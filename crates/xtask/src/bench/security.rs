//! `cargo xtask bench security`: the price of TLS and of ACLs per GB and per request, and that of handshakes and logins.
//!
//! Each node has an authorizer with many ACLs, and four listeners. The same loads run in three ways: in plaintext as a super user, with TLS as a super
//! user, and in plaintext as a user whose requests are checked against the ACLs. So the difference from the first way is the price of one feature.

mod accounts;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use rustls::client::Resumption;
use rustls::{ClientConfig, RootCertStore};

use super::lean::{self, Connection, Load, Outcome, Shape, Target};
use super::loads::{LARGE, SINGLE};
use super::node::{Contender, Node, owned};
use super::report::Report;
use super::{Beside, Run, wire};
use crate::interop::{TempDir, Which, free_port};
use accounts::{ACLS, add_acls, add_user, log_in};

/// Neither waits for the disk, which would only add noise.
const CONTENDERS: &[Contender] = &[
    Contender {
        name: "mainstem",
        which: Which::Mainstem,
        binary: None,
        properties: &[("durability", "page-cache")],
        durable: None,
    },
    Contender {
        name: "kafka",
        which: Which::Kafka,
        binary: None,
        properties: &[("log.segment.delete.delay.ms", "0")],
        durable: None,
    },
];

const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
const PROPERTIES: &[(&str, &str)] = &[
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
    ),
    ("super.users", "User:ANONYMOUS"),
    ("sasl.enabled.mechanisms", accounts::MECHANISM),
    (
        "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config",
        SCRAM_MODULE,
    ),
    (
        "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config",
        SCRAM_MODULE,
    ),
    ("ssl.keystore.type", "PEM"),
];
/// The listeners besides PLAINTEXT.
const LISTENERS: [&str; 3] = ["SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// Bytes in large batches, for each way and round.
const LARGE_BYTES: f64 = 6e8;
/// Requests with one record, for each way and round.
const REQUESTS: f64 = 50_000.0;
/// How long new connections are opened in each round, and by how many threads.
const CONNECTING: Duration = Duration::from_millis(1_500);
const CONNECTING_THREADS: i32 = 4;
/// How long Apache Kafka runs all loads before any figure counts.
const WARM_UP: Duration = Duration::from_secs(80);

/// The loads of one round.
struct Round {
    tls: Arc<ClientConfig>,
    /// 1, or less for a quick run.
    share: f64,
}

pub(super) fn run(beside: &Beside) -> Result<Run> {
    let dir = TempDir::new("certificate")?;
    let keystore = dir.path().join("node.pem");
    let tls = certificate(&keystore)?;
    let mut run = Run::start_with(beside, CONTENDERS, |contender, dir| {
        start(contender, dir, &keystore)
    })?;
    let round = Round {
        tls,
        share: run.bytes(1.0),
    };
    for node in run.nodes.iter_mut().filter(|_| !beside.quick) {
        let began = Instant::now();
        eprintln!("warming up {}", node.contender.name);
        round.run(node, &mut Report::new(1))?;
        while node.contender.which == Which::Kafka && began.elapsed() < WARM_UP {
            round.run(node, &mut Report::new(1))?;
        }
    }
    for number in 1..=run.rounds {
        eprintln!("round {number}");
        for node in &mut run.nodes {
            round.run(node, &mut run.report)?;
        }
    }
    Ok(run)
}

/// Writes a P-256 key and its certificate. Returns the settings of a client that trusts it, and never resumes a session.
pub(super) fn certificate(keystore: &Path) -> Result<Arc<ClientConfig>> {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    std::fs::write(
        keystore,
        made.signing_key.serialize_pem() + &made.cert.pem(),
    )?;
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone())?;
    // Both systems get the same work: TLS 1.3 with X25519 and AES-256-GCM.
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    provider.cipher_suites =
        vec![rustls::crypto::aws_lc_rs::cipher_suite::TLS13_AES_256_GCM_SHA384];
    provider.kx_groups = vec![rustls::crypto::aws_lc_rs::kx_group::X25519];
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(&[&rustls::version::TLS13])?;
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

fn start(contender: Contender, dir: PathBuf, keystore: &Path) -> Result<Node> {
    let listeners = LISTENERS.into_iter().map(|name| Ok((name, free_port()?)));
    let listeners = listeners.collect::<Result<_>>()?;
    let node = Node::start_with(contender, dir, |settings| {
        settings.listeners = listeners;
        settings.properties.extend(owned(PROPERTIES));
        settings.properties.push((
            "ssl.keystore.location".to_owned(),
            keystore.display().to_string(),
        ));
    })?;
    let mut admin = Connection::open(&node.system.bootstrap())?;
    add_acls(&mut admin)?;
    add_user(&mut admin)?;
    Ok(node)
}

impl Round {
    fn run(&self, node: &mut Node, report: &mut Report) -> Result<()> {
        let plain = node.system.bootstrap();
        let [ssl, sasl, sasl_ssl] = LISTENERS.map(|name| node.system.address_of(name));
        let (ssl, sasl, sasl_ssl) = (ssl?, sasl?, sasl_ssl?);
        let (tls, login) = (Some(&self.tls), Some(log_in as lean::Login));
        let encrypted = Target {
            address: &ssl,
            tls,
            login: None,
        };
        let ways = [
            ("plaintext".to_owned(), Target::from(&plain)),
            ("TLS".to_owned(), encrypted),
            (
                format!("{ACLS} ACLs"),
                Target {
                    address: &sasl,
                    tls: None,
                    login,
                },
            ),
        ];
        for (way, target) in ways {
            self.records(node, report, &way, target)?;
        }
        self.connections(node, report, "TLS handshakes", encrypted)?;
        self.connections(
            node,
            report,
            "TLS handshakes with a SCRAM login",
            Target {
                address: &sasl_ssl,
                tls,
                login,
            },
        )
    }

    fn records(
        &self,
        node: &mut Node,
        report: &mut Report,
        way: &str,
        target: Target<'_>,
    ) -> Result<()> {
        let (topic, name) = (
            node.create_topic(LARGE.partitions, &[])?,
            node.contender.name,
        );
        lean::wait_until_led(&node.system.bootstrap(), &topic, LARGE.partitions)?;
        let load = |shape: Shape, bytes: f64| Load {
            target,
            topic: &topic,
            shape,
            requests: shape.requests(bytes * self.share),
        };
        let mut note = |what: &str, unit, usage: super::node::Usage, count: f64| {
            let row = (&*format!("{way}: {what}"), unit);
            report.note_cpu(row, name, (usage.user / count, usage.system / count));
        };
        let large = load(LARGE, LARGE_BYTES);
        let (usage, written) = node.measure(|| lean::produce(large))?;
        note(
            "128 KiB batches in",
            "CPU-s/GB",
            usage,
            written.bytes as f64 / 1e9,
        );
        let (usage, read) = node.measure(|| lean::fetch(large, written.bytes))?;
        note(
            "1 MiB fetches out",
            "CPU-s/GB",
            usage,
            read.bytes as f64 / 1e9,
        );
        let single = load(SINGLE, REQUESTS * SINGLE.value_bytes as f64);
        let (usage, sent) = node.measure(|| lean::produce(single))?;
        note(
            "requests with one 1 KB record",
            "CPU-µs each",
            usage,
            sent.latencies.len() as f64 / 1e6,
        );
        Ok(())
    }

    /// Each connection sends one request, so the node has finished its handshake.
    fn connections(
        &self,
        node: &mut Node,
        report: &mut Report,
        what: &str,
        target: Target<'_>,
    ) -> Result<()> {
        let request = wire::api_versions();
        let connect = |_| {
            let (mut outcome, deadline) = (
                Outcome::default(),
                Instant::now() + CONNECTING.mul_f64(self.share),
            );
            while Instant::now() < deadline {
                let began = Instant::now();
                Connection::open(target)?.ask(&request)?;
                outcome.latencies.push(began.elapsed());
            }
            Ok(outcome)
        };
        let (usage, outcome) = node.measure(|| lean::on_each(CONNECTING_THREADS, connect))?;
        let (name, count) = (node.contender.name, outcome.latencies.len() as f64);
        report.note_cpu(
            (what, "CPU-µs each"),
            name,
            (usage.user * 1e6 / count, usage.system * 1e6 / count),
        );
        report.note_rate((what, "per second"), name, count / outcome.seconds);
        Ok(())
    }
}
