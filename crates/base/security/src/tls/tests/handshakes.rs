//! Who gets in, and what strangers can't do.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{GeneralSubtree, NameConstraints, date_time_ymd};
use rustls::HandshakeKind;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::super::ClientAuth;
use super::*;

const UNTRUSTED: &str = "isn't signed by a trusted authority";
const OLD: &str = "sign the certificate again as version 3 (openssl x509 -req -extfile FILE)";
const VERSIONS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];

fn node(authority: &Holder) -> Holder {
    authority.sign(params("node", &["node"]))
}

fn server(node: &Holder, trusted: &[&Holder], client_auth: ClientAuth) -> TlsAcceptor {
    TlsAcceptor::new(settings(&[node], trusted, &[]), client_auth).unwrap()
}

pub(super) fn client(chain: &[&Holder], trusted: &Holder, more: &[(&str, &str)]) -> TlsConnector {
    TlsConnector::new(&settings(chain, &[trusted], more)).unwrap()
}

fn alice_until(year: i32) -> CertificateParams {
    let mut params = params("alice", &[]);
    params.not_after = date_time_ymd(year, 1, 1);
    params
}

#[tokio::test]
async fn a_client_needs_a_valid_certificate_from_the_truststore() {
    let (ca, forged) = (Holder::authority("ca"), Holder::authority("ca"));
    let middle = ca.sign(authority_params("middle"));
    let listed = Holder::self_signed(params("listed", &[]));
    let mut constrained = authority_params("constrained");
    constrained.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("example".to_owned())],
        excluded_subtrees: Vec::new(),
    });
    let constrained = Holder::self_signed(constrained);
    let (alice, admin) = (|| alice_until(3000), || params("admin", &[]));
    let (user, old_user) = (ca.sign(alice()), ca.sign_v1(alice()));
    let cases: [(&[&Holder], &str); 17] = [
        (&[&user], "CN=alice"),
        (&[&old_user], "CN=alice"),
        (&[&middle.sign(alice()), &middle], "CN=alice"),
        (&[&listed], "CN=listed"),
        (&[], "sent no certificate"),
        (&[&ca.sign(alice_until(2001))], "has expired"),
        (&[&ca.sign_v1(alice_until(2001))], "has expired"),
        (&[&forged.sign(admin())], UNTRUSTED),
        (&[&forged.sign_v1(admin())], OLD),
        (&[&middle.sign_v1(alice()), &middle], OLD),
        (&[&constrained.sign_v1(admin())], OLD),
        // A client can't act as an authority.
        (&[&listed.sign(admin())], UNTRUSTED),
        (&[&listed.sign(admin()), &listed], "is invalid"),
        (&[&listed.sign_v1(admin()), &listed], OLD),
        (&[&user.sign(admin()), &user], "is invalid"),
        (&[&old_user.sign(admin()), &old_user], "is invalid"),
        (&[&old_user.sign_v1(admin()), &old_user], OLD),
    ];
    let server = server(
        &node(&ca),
        &[&ca, &listed, &constrained],
        ClientAuth::Required,
    );
    for (chain, expected) in cases {
        for version in VERSIONS {
            let client = client(chain, &ca, &[("ssl.enabled.protocols", version)]);
            assert_has(&login(&client, &server).await, expected);
        }
    }
}

#[tokio::test]
async fn a_copied_certificate_is_useless_without_its_key() {
    let ca = Holder::authority("ca");
    let server = server(&node(&ca), &[&ca], ClientAuth::Required);
    let thief = rustls::pki_types::PrivateKeyDer::Pkcs8(
        KeyPair::generate().unwrap().serialize_der().into(),
    );
    let thief = default_provider()
        .key_provider
        .load_private_key(thief)
        .unwrap();
    for copied in [ca.sign(alice_until(3000)), ca.sign_v1(alice_until(3000))] {
        for version in VERSIONS {
            let mut config = client(&[], &ca, &[("ssl.enabled.protocols", version)]).config();
            let key = CertifiedKey::new(vec![copied.der.clone().into()], thief.clone());
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(key));
            let (outgoing, incoming) = sockets().await;
            let connect = tokio_rustls::TlsConnector::from(Arc::new(config))
                .connect("node".try_into().unwrap(), outgoing);
            let (_, accepted) = tokio::join!(connect, server.accept(incoming));
            assert!(accepted.unwrap_err().is_about_certificate(), "{version}");
        }
    }
}

#[tokio::test]
async fn a_requested_certificate_may_be_missing_but_not_wrong() {
    let ca = Holder::authority("ca");
    let server = server(&node(&ca), &[&ca], ClientAuth::Requested);
    let stranger = client(&[&Holder::authority("stranger")], &ca, &[]);
    assert_has(&login(&client(&[], &ca, &[]), &server).await, "anonymous");
    assert_has(&login(&stranger, &server).await, "invalid");
    assert_has(&login(&stranger, &server.for_http()).await, "anonymous");
}

#[tokio::test]
async fn a_client_checks_the_issuer_and_the_host_of_its_server() {
    let (ca, forged) = (Holder::authority("ca"), Holder::authority("ca"));
    let named = ca.sign(params("common", &["*.example", "127.0.0.1"]));
    let old = ca.sign_v1(params("common", &[]));
    let cases = [
        (&named, "a.example", "https", true),
        (&named, "127.0.0.1", "https", true),
        (&named, "a.b.example", "https", false),
        (&named, "common", "https", false),
        (&named, "other", "", true),
        (&old, "common", "https", true),
        (&old, "other", "https", false),
        (&node(&forged), "node", "https", false),
        (&node(&forged), "node", "", false),
    ];
    for (node, host, check, is_trusted) in cases {
        let client = client(
            &[],
            &ca,
            &[("ssl.endpoint.identification.algorithm", check)],
        );
        let (connected, _) = meet(&client, host, &server(node, &[], ClientAuth::None)).await;
        assert_eq!(
            connected.is_ok(),
            is_trusted,
            "{host} {check:?}: {connected:?}"
        );
    }
}

#[tokio::test]
async fn a_removed_authority_loses_its_sessions_and_its_connections() {
    let (ca, removed) = (Holder::authority("ca"), Holder::authority("removed"));
    let node = node(&ca);
    for version in VERSIONS {
        let server = server(&node, &[&ca, &removed], ClientAuth::Required);
        let version = [("ssl.enabled.protocols", version)];
        let [kept, gone] =
            [&ca, &removed].map(|issuer| client(&[&issuer.sign(alice_until(3000))], &ca, &version));
        let mut kept = meet(&kept, "node", &server).await.1.unwrap().peer.unwrap();
        assert_has(&login(&gone, &server).await, "CN=alice");
        let resumed = meet(&gone, "node", &server).await.1.unwrap();
        assert_eq!(
            resumed.stream.get_ref().1.handshake_kind(),
            Some(HandshakeKind::Resumed)
        );
        assert!(server.reload(|| settings(&[&node], &[&ca], &[])).unwrap());
        assert_has(&login(&gone, &server).await, UNTRUSTED);
        let now = SystemTime::now();
        server.recheck(&mut resumed.peer.unwrap(), now).unwrap_err();
        server.recheck(&mut kept, now).unwrap();
        let after_expiry = now + Duration::from_secs(1_000 * 366 * 24 * 3_600);
        assert_has(
            &server
                .recheck(&mut kept, after_expiry)
                .unwrap_err()
                .to_string(),
            "has expired",
        );
    }
}

#[test]
fn a_new_certificate_must_keep_the_subject_and_the_names() {
    let ca = Holder::authority("ca");
    let cases = [
        ("node", &["node", "more"][..], "", "true"),
        ("other", &["node"], "", "set ssl.allow.dn.changes=true"),
        ("other", &["node"], "ssl.allow.dn.changes", "true"),
        ("node", &["more"], "", "lacks the name \"node\""),
        ("node", &["more"], "ssl.allow.san.changes", "true"),
    ];
    for (name, hosts, allowed, expected) in cases {
        let server = server(&node(&ca), &[], ClientAuth::None);
        let (old, new) = (
            server.certificate(),
            settings(&[&ca.sign(params(name, hosts))], &[], &[(allowed, "true")]),
        );
        let reload = || {
            server
                .reload(|| new.clone())
                .map_or_else(|error| error.to_string(), |done| done.to_string())
        };
        assert_has(&reload(), expected);
        assert_eq!(server.for_http().certificate() != old, expected == "true");
        assert_eq!(reload(), "false", "nothing has changed since");
    }
}

#[tokio::test]
async fn versions_and_suites_have_the_names_of_java() {
    let ca = Holder::authority("ca");
    let (node, client) = (node(&ca), client(&[], &ca, &[]));
    let old_suite = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    let cases = [
        (
            "",
            "TLS_CHACHA20_POLY1305_SHA256",
            "TLS13_CHACHA20_POLY1305_SHA256",
        ),
        ("", old_suite, old_suite),
        ("TLSv1.2,TLSv1.1,TLSv1", "", "TLS_ECDHE_ECDSA"),
        ("TLSv1.1", "", "neither TLSv1.2 nor TLSv1.3"),
        ("TLSv1.3", old_suite, "no suite for the versions"),
        (
            "",
            "TLS_RSA_WITH_AES_128_CBC_SHA",
            "TLS_RSA_WITH_AES_128_CBC_SHA isn't supported",
        ),
    ];
    for (versions, suites, expected) in cases {
        let more = [
            ("ssl.enabled.protocols", versions),
            ("ssl.cipher.suites", suites),
        ];
        let found = match TlsAcceptor::new(settings(&[&node], &[], &more), ClientAuth::None) {
            Ok(server) => {
                let accepted = meet(&client, "node", &server).await.1.unwrap();
                format!(
                    "{:?}",
                    accepted.stream.get_ref().1.negotiated_cipher_suite()
                )
            }
            Err(error) => error.to_string(),
        };
        assert_has(&found, expected);
    }
}
