//! The formats of stores, and the errors for wrong ones.

use aws_lc_rs::{digest, hmac};
use p12_keystore::{KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};

use super::super::pkcs12::{items, list};
use super::super::{ClientAuth, jks};
use super::*;

const PASSWORD: &str = "störe-HIDDEN";
const KEY_PASSWORD: &str = "key-HIDDEN";

fn jks(own: &Holder, trusted: &Holder) -> Vec<u8> {
    let sized = |bytes: &[u8]| [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat();
    let entry = |kind: u8| [&[0, 0, 0, kind, 0, 1, b'a' + kind][..], &[0; 8]].concat();
    let certificate = |holder: &Holder| [b"\0\x05X.509", &sized(&holder.der)[..]].concat();
    let (key, salt) = (own.key.serialize_der(), [7; 20]);
    let pads = std::iter::successors(Some(salt.to_vec()), |pad| {
        Some(jks::sha1(KEY_PASSWORD, pad).as_ref().to_vec())
    });
    let encrypted: Vec<u8> = key
        .iter()
        .zip(pads.skip(1).flatten())
        .map(|(byte, pad)| byte ^ pad)
        .collect();
    let protected = element(
        0x04,
        &[&salt, &encrypted, jks::sha1(KEY_PASSWORD, &key).as_ref()],
    );
    let protected = element(SEQUENCE, &[&element(SEQUENCE, &[]), &protected]);
    let head = [jks::MAGIC, [0, 0, 0, 2], [0, 0, 0, 2]].concat();
    let data = [
        head,
        entry(2),
        certificate(trusted),
        entry(1),
        sized(&protected),
        vec![0, 0, 0, 1],
        certificate(own),
    ]
    .concat();
    let digest = jks::sha1(PASSWORD, &[b"Mighty Aphrodite", &data[..]].concat());
    [&data, digest.as_ref()].concat()
}

fn pkcs12(own: &Holder, trusted: &Holder) -> Vec<u8> {
    pkcs12_with(own, trusted, PASSWORD)
}

/// As Java's `KeyStore` writes it. The library can't, so this joins the certificates of one file and the key of another.
fn pkcs12_with_key_password(own: &Holder, trusted: &Holder) -> Vec<u8> {
    let safe = |password, is_encrypted: bool| {
        let file = pkcs12_with(own, trusted, password);
        let mut safes = items(Element::read(&file).unwrap().children().unwrap()[1]).unwrap();
        safes.retain(|safe| items(*safe).is_none() == is_encrypted);
        safes[0].whole.to_vec()
    };
    let safes = [safe(PASSWORD, true), safe(KEY_PASSWORD, false)].concat();
    // The checksum's key, after one iteration (RFC 7292, B.2).
    let units = PASSWORD.encode_utf16().chain([0]);
    let password: Vec<u8> = units.flat_map(u16::to_be_bytes).cycle().take(64).collect();
    let key = digest::digest(
        &digest::SHA256,
        &[&[3; 64], &[7; 64], &password[..]].concat(),
    );
    let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_ref());
    let sum = hmac::sign(&key, &element(SEQUENCE, &[&safes]));
    let sha256 = element(SEQUENCE, &[&[6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 1]]);
    let sum = element(SEQUENCE, &[&sha256, &element(0x04, &[sum.as_ref()])]);
    let checksum = element(SEQUENCE, &[&sum, &element(0x04, &[&[7; 8]])]);
    element(SEQUENCE, &[&[2, 1, 3], &list(&safes), &checksum])
}

fn pkcs12_with(own: &Holder, trusted: &Holder, password: &str) -> Vec<u8> {
    let certificate = |holder: &Holder| p12_keystore::Certificate::from_der(&holder.der).unwrap();
    let key = PrivateKey::from_der(&own.key.serialize_der()).unwrap();
    let mut store = KeyStore::new();
    store.add_entry(
        "own",
        KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new("own", key, [certificate(own)])),
    );
    store.add_entry("ca", KeyStoreEntry::Certificate(certificate(trusted)));
    store
        .writer(password)
        .encryption_iterations(2)
        .mac_iterations(2)
        .write()
        .unwrap()
}

/// Uses one file as keystore and truststore, and declares no type.
fn open(file: &[u8], more: &[(&str, &str)]) -> Result<TlsAcceptor, String> {
    let stored = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&stored, file).unwrap();
    let path = stored.path().to_str().unwrap();
    let stores = [
        ("ssl.keystore.location", path),
        ("ssl.keystore.password", PASSWORD),
        ("ssl.key.password", KEY_PASSWORD),
        ("ssl.truststore.location", path),
        ("ssl.truststore.password", PASSWORD),
    ];
    let settings = TlsSettings::of(&[&stores, more].concat());
    TlsAcceptor::new(settings, ClientAuth::Required).map_err(|error| error.to_string())
}

#[tokio::test]
async fn the_first_bytes_decide_the_format() {
    let ca = Holder::authority("ca");
    let (node, alice) = (
        ca.sign(params("node", &["node"])),
        ca.sign(params("alice", &[])),
    );
    let client = TlsConnector::new(&settings(&[&alice], &[&ca], &[])).unwrap();
    let pem = format!(
        "Bag Attributes\r\n{}\r\n{}{}",
        ca.pem(),
        node.key.serialize_pem(),
        node.pem()
    );
    for file in [
        jks(&node, &ca),
        pkcs12(&node, &ca),
        pkcs12_with_key_password(&node, &ca),
        pem.into_bytes(),
    ] {
        assert_eq!(login(&client, &open(&file, &[]).unwrap()).await, "CN=alice");
    }
}

#[test]
fn errors_name_the_cause_and_no_password() {
    let ca = Holder::authority("ca");
    let node = ca.sign(params("node", &["node"]));
    let (jks, pkcs12, key) = (
        jks(&node, &ca),
        pkcs12(&node, &ca),
        node.key.serialize_pem(),
    );
    let (mismatch, lone) = (format!("{key}{}", ca.pem()), node.pem());
    let old =
        "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n-----END RSA PRIVATE KEY-----";
    let (none, wrong) = (("", ""), "wrong-HIDDEN");
    let cases: [(&[u8], (&str, &str), &str); 15] = [
        (
            &jks,
            ("ssl.keystore.password", wrong),
            "password is missing or wrong",
        ),
        (
            &pkcs12,
            ("ssl.keystore.password", wrong),
            "password is missing or wrong",
        ),
        (
            &jks,
            ("ssl.truststore.password", wrong),
            "ssl.truststore.location = ",
        ),
        (&jks, ("ssl.key.password", wrong), "check ssl.key.password"),
        (
            &jks,
            ("ssl.truststore.location", ""),
            "set ssl.truststore.location",
        ),
        (
            &jks,
            ("ssl.keystore.location", ""),
            "set ssl.keystore.location",
        ),
        (
            &jks,
            ("ssl.keystore.location", "/dev/zero"),
            "isn't a regular file",
        ),
        (&jks, ("ssl.keystore.key", wrong), "are both set"),
        (
            &jks,
            ("ssl.keystore.certificate.chain", &lone),
            "needs ssl.keystore.type=PEM",
        ),
        (
            &jks,
            ("ssl.engine.factory.class", "org.example.Engine"),
            "Java plug-ins",
        ),
        (b"text", none, "isn't JKS, PKCS#12 or PEM"),
        (key.as_bytes(), none, "there is no certificate"),
        (lone.as_bytes(), none, "there is no private key"),
        (
            mismatch.as_bytes(),
            none,
            "no certificate belongs to the private key",
        ),
        (old.as_bytes(), none, "openssl pkcs8 -topk8"),
    ];
    for (file, property, expected) in cases {
        let error = open(file, &[property]).unwrap_err();
        assert_has(&error, expected);
        assert!(!error.contains("HIDDEN"), "{error}");
    }
    assert!(!format!("{:?}", TlsSettings::of(&[("ssl.key.password", wrong)])).contains("HIDDEN"));
}

#[test]
fn each_password_of_a_pkcs12_file_is_checked() {
    let ca = Holder::authority("ca");
    let file = pkcs12_with_key_password(&ca, &ca);
    let cases = [
        (("ssl.key.password", "wrong"), "check ssl.key.password"),
        (("ssl.key.password", ""), "check ssl.key.password"),
        (
            ("ssl.keystore.password", KEY_PASSWORD),
            "password is missing or wrong",
        ),
    ];
    for (property, expected) in cases {
        assert_has(&open(&file, &[property]).unwrap_err(), expected);
    }
}

#[test]
fn a_damaged_jks_file_is_an_error() {
    let ca = Holder::authority("ca");
    let file = jks(&ca, &ca);
    for at in 0..file.len() {
        assert!(jks::read(&file[..at], None).is_err(), "cut at {at}");
        let mut changed = file.clone();
        changed[at] ^= 0xff;
        assert!(
            jks::read(&changed, Some(PASSWORD)).is_err(),
            "changed at {at}"
        );
    }
}
