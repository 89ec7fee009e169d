//! Reads properties, and checks what a connection would log in with.

use super::*;

fn read(text: &str) -> Result<Security, SettingsError> {
    let pairs = || text.lines().filter_map(|line| line.split_once('='));
    Security::from_properties(&|name| Some(pairs().find(|pair| pair.0 == name)?.1))
}

const LOGIN: &str = "security.protocol=sasl_plaintext\nsasl.username=ann\nsasl.password=s3cret";

#[test]
fn the_properties_of_java_and_librdkafka_work() {
    let check = |text: &str, expected: &str| {
        let found = match read(text) {
            Ok(security) => {
                assert!(!format!("{security:?}").contains("s3cret"));
                let login = security.credentials(None).unwrap();
                let words = |it: Credentials| {
                    format!("{} {} {}", it.mechanism, it.user, it.password.reveal())
                };
                login.map_or("none".to_owned(), words)
            }
            Err(error) => error.to_string(),
        };
        assert!(found.starts_with(expected), "{text}: {found}");
    };
    let java = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=Module required username=\"bo\"";
    check("", "none");
    check("sasl.username=ann\nsasl.password=s3cret", "none");
    check(LOGIN, "SCRAM-SHA-512 ann s3cret");
    check(
        &format!("{LOGIN}\nsasl.mechanisms=SCRAM-SHA-256"),
        "SCRAM-SHA-256 ann s3cret",
    );
    check(&format!("{java} password=\"s3cret\";"), "PLAIN bo s3cret");
    check(
        &format!("{java} password=\"s3cret\""),
        "sasl.jaas.config: it must end",
    );
    check(&format!("{java};"), "the login needs");
    check(
        &format!("{LOGIN}\nsasl.mechanism=GSSAPI"),
        "sasl.mechanism = \"GSSAPI\"",
    );
    check("security.protocol=TLS", "security.protocol = \"TLS\"");
    check(
        "security.protocol=SSL\nssl.ca.location=/none",
        "ssl.ca.location",
    );
}

#[test]
fn only_the_own_login_acts_as_a_caller() {
    let caller = Delegation::parse("User:alice@10.0.0.5");
    for other in [Security::default(), read(LOGIN).unwrap()] {
        let refused = other.credentials(caller.as_ref());
        assert!(matches!(refused, Err(SecurityError::NotOwnLogin)));
    }
    let own = Security::own_login("node", Secret::new("s3cret"), None);
    let credentials = own.credentials(caller.as_ref()).unwrap().unwrap();
    assert_eq!(credentials.act_as.as_deref(), Some("User:alice@10.0.0.5"));
    assert!(own.user_and_password().is_none());
}

#[test]
fn a_broker_cannot_talk_the_client_into_plain_without_tls() {
    let check = |text: &str, offered: &[&str], expected: Option<&str>| {
        let security = read(text).unwrap();
        let offered: Vec<String> = offered.iter().map(|name| (*name).to_owned()).collect();
        let retries = security.choose_mechanism(&offered);
        let chosen = security.login().unwrap().mechanism().name();
        assert_eq!(retries.then_some(chosen), expected, "{offered:?}");
    };
    check(LOGIN, &["PLAIN"], None);
    check(LOGIN, &["PLAIN", "SCRAM-SHA-256"], Some("SCRAM-SHA-256"));
    check(
        &format!("{LOGIN}\nsasl.mechanism=SCRAM-SHA-512"),
        &["SCRAM-SHA-256"],
        None,
    );
}

#[tokio::test]
async fn a_token_comes_from_a_file_or_over_an_encrypted_connection() {
    const BEARER: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER";
    let with =
        |url: &str| format!("{BEARER}\n{TOKEN_URL}={url}\nsasl.oauthbearer.extensions=pool=a");
    let refusal = |text: &str| read(text).unwrap_err().to_string();
    assert!(refusal(BEARER).starts_with("OAUTHBEARER needs"));
    assert!(refusal(&with("https://idp/token")).starts_with("OAUTHBEARER needs"));
    assert!(refusal(&with("http://idp/token")).contains("must start with https://"));

    let file = tempfile::NamedTempFile::new().unwrap();
    let security = read(&with(&format!("file://{}", file.path().display()))).unwrap();
    assert!(security.user_and_password().is_none());
    let cases = [
        ("one\r\n", Some("one\x01pool=a")),
        ("\u{feff}two", Some("two\x01pool=a")),
        ("", None),
        ("a\x01admin=true", None),
    ];
    for (content, expected) in cases {
        std::fs::write(&file, content).unwrap();
        let token = security.token(Duration::ZERO).await.ok().flatten();
        assert_eq!(token.as_ref().map(Secret::reveal), expected);
    }
}
