//! Whom a revocation list keeps out.

use std::time::SystemTime;

use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, date_time_ymd};
use tempfile::NamedTempFile;

use super::super::{CRL_FILE, ClientAuth};
use super::*;

const REVOKED: &str = "is revoked";

fn numbered(serial: u64, mut params: CertificateParams) -> CertificateParams {
    params.serial_number = Some(serial.into());
    params
}

fn user(serial: u64) -> CertificateParams {
    numbered(serial, params("alice", &["node"]))
}

/// A list in DER whose next update is long overdue.
fn list(issuer: &Holder, serials: &[u64]) -> Vec<u8> {
    let entry = |serial: &u64| RevokedCertParams {
        serial_number: (*serial).into(),
        revocation_time: date_time_ymd(2001, 1, 1),
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2001, 1, 1),
        next_update: date_time_ymd(2002, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: serials.iter().map(entry).collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let signed = list.signed_by(&Issuer::from_params(&issuer.params, &issuer.key));
    signed.unwrap().der().to_vec()
}

/// Settings with a file of lists. They are valid while the file exists.
fn with_lists(own: &Holder, trusted: &[&Holder], bytes: &[u8]) -> (TlsSettings, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    let more = [(CRL_FILE, file.path().to_str().unwrap())];
    (settings(&[own], trusted, &more), file)
}

#[tokio::test]
async fn a_list_covers_every_way_to_be_trusted() {
    let (ca, other) = (Holder::authority("ca"), Holder::authority("other"));
    let [middle, bad, bad_listed] =
        [10, 11, 12].map(|at| ca.sign(numbered(at, authority_params(&format!("middle {at}")))));
    let listed = ca.sign(user(2));
    let lists = [
        list(&ca, &[1, 2]),
        list(&ca, &[200, 11, 12]),
        list(&middle, &[5]),
    ];
    let lists = lists.map(|der| pem("X509 CRL", &der)).concat();
    let cases: [(&[&Holder], &str); 11] = [
        (&[&ca.sign(user(5))], "CN=alice"),
        (&[&ca.sign_v1(user(5))], "CN=alice"),
        (&[&other.sign(user(1))], "CN=alice"),
        (&[&middle.sign(user(1)), &middle], "CN=alice"),
        (&[&ca.sign(user(200))], REVOKED),
        (&[&ca.sign_v1(user(1))], REVOKED),
        (&[&listed], REVOKED),
        (&[&middle.sign(user(5)), &middle], REVOKED),
        (&[&bad.sign(user(7)), &bad], REVOKED),
        (&[&bad_listed.sign(user(7))], "isn't signed by a trusted"),
        (&[&bad_listed.sign_v1(user(7))], "isn't in the truststore"),
    ];
    let trusted = [&ca, &other, &listed, &bad_listed];
    let (own, _file) = with_lists(&ca.sign(user(99)), &trusted, lists.as_bytes());
    let server = TlsAcceptor::new(own, ClientAuth::Required).unwrap();
    for (chain, expected) in cases {
        let client = TlsConnector::new(&settings(chain, &[&ca], &[])).unwrap();
        for server in [&server, &server.for_http_with_certificates()] {
            assert_has(&login(&client, server).await, expected);
        }
    }
}

#[tokio::test]
async fn a_new_list_ends_connections_and_sessions_and_a_damaged_one_changes_nothing() {
    let ca = Holder::authority("ca");
    let (own, file) = with_lists(&ca.sign(user(99)), &[&ca], &list(&ca, &[]));
    let server = TlsAcceptor::new(own.clone(), ClientAuth::Required).unwrap();
    let client = TlsConnector::new(&settings(&[&ca.sign(user(1))], &[&ca], &[])).unwrap();
    let mut open = meet(&client, "node", &server)
        .await
        .1
        .unwrap()
        .peer
        .unwrap();
    let new = list(&ca, &[1]);
    std::fs::write(&file, &new).unwrap();
    assert!(server.reload(|| own.clone()).unwrap());
    for damaged in [&new[..new.len() - 1], b"", ca.pem().as_bytes(), &ca.der] {
        std::fs::write(&file, damaged).unwrap();
        let error = server.reload(|| own.clone()).unwrap_err();
        assert_has(&error.to_string(), "isn't a revocation list");
    }
    let error = server.recheck(&mut open, SystemTime::now()).unwrap_err();
    assert_has(&error.to_string(), REVOKED);
    assert_has(&login(&client, &server).await, REVOKED);
}

#[tokio::test]
async fn a_client_rejects_a_revoked_server() {
    let ca = Holder::authority("ca");
    let server = TlsAcceptor::new(settings(&[&ca.sign(user(1))], &[], &[]), ClientAuth::None);
    let (own, _file) = with_lists(&ca, &[&ca], &list(&ca, &[1]));
    let (connected, _) = meet(&TlsConnector::new(&own).unwrap(), "node", &server.unwrap()).await;
    assert_has(&connected.unwrap_err().to_string(), REVOKED);
}
