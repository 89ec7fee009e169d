//! Hostile requests, and credentials that end while they are in use. Time is paused, except in the tests with sockets.

mod connections;
mod providers;

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Request};
use axum::routing::get;
use base64::prelude::{BASE64_STANDARD, Engine};
use futures::future::join_all;
use mainstem_access::{
    AuditAction, AuditEvent, Login, LoginFuture, Operation, Principal, Resource,
};
use mainstem_security::sasl::limits::{
    FAILURE_WINDOW, FAILURES_PER_ADDRESS_MAX, FAILURES_PER_USER_MAX,
};
use mainstem_security::tls::{ClientAuth, TlsConnector, TlsSettings};
use mainstem_stdx::Secret;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, advance, timeout};

use super::*;
use crate::limits::*;
use crate::listener::Connection;
use crate::{ApiEndpoint, ApiPolicy, HttpCaller, admit, serve};

const SERVER: &str = "10.0.0.1:8080";
const REMOTE: &str = "10.0.0.2";
const HOST: &str = "Host: node.example";

/// Every user has the same password.
#[derive(Debug)]
struct Users {
    password: Mutex<&'static str>,
    checks: AtomicUsize,
    events: Mutex<Vec<AuditEvent>>,
}

impl Users {
    fn stamp(&self) -> [u8; 32] {
        [self.password.lock().unwrap().as_bytes()[0]; 32]
    }
}

impl Authority for Users {
    fn log_in<'a>(&'a self, user: &'a str, password: &'a Secret) -> LoginFuture<'a> {
        Box::pin(async move {
            self.checks.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(Duration::from_millis(3)).await;
            let (principal, stamp) = (Principal::user(user), self.stamp());
            (password.reveal() == *self.password.lock().unwrap())
                .then_some(Login { principal, stamp })
        })
    }

    fn is_current(&self, login: &Login) -> bool {
        login.stamp == self.stamp()
    }

    fn allows(&self, _: &Caller, _: Operation, _: Resource<'_>) -> bool {
        true
    }

    fn audit(&self, event: AuditEvent) {
        self.events.lock().unwrap().push(event);
    }
}

struct Site {
    gate: HttpAuthenticator,
    users: Arc<Users>,
    certificate: String,
}

impl Site {
    fn new() -> Self {
        let made = rcgen::generate_simple_self_signed(["node.example".to_owned()]).unwrap();
        let (certificate, key) = (made.cert.pem(), made.signing_key.serialize_pem());
        let settings = TlsSettings::of(&[
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.key", &key),
            ("ssl.keystore.certificate.chain", &certificate),
        ]);
        let tls = TlsAcceptor::new(settings, ClientAuth::None).unwrap();
        let users = Arc::new(Users {
            password: Mutex::new("right"),
            checks: AtomicUsize::new(0),
            events: Mutex::default(),
        });
        let gate = HttpAuthenticator::new(Some(users.clone()), Some(tls.for_http()));
        Self {
            gate,
            users,
            certificate,
        }
    }

    /// `from` is an address, with the prefix `plain ` for a request without TLS. `head` has the request line and the headers, separated by `|`.
    async fn send(
        &self,
        surface: Surface,
        from: &str,
        head: &str,
        body: Body,
    ) -> Result<HttpCaller, u16> {
        let address = from.trim_start_matches("plain ").parse().unwrap();
        let connection = Connection::new(
            self.gate.clone(),
            SocketAddr::new(address, 1),
            SERVER.parse().unwrap(),
        );
        if !from.starts_with("plain") {
            connection.encryption.get_or_init(|| None);
        }
        let mut lines = head.split('|');
        let (method, path) = lines.next().unwrap().split_once(' ').unwrap();
        let request = Request::builder()
            .method(method)
            .uri(path)
            .extension(ConnectInfo(connection));
        let headers = lines.map(|line| line.split_once(": ").unwrap());
        let request = headers.fold(request, |request, (name, value)| {
            request.header(name, value.as_bytes())
        });
        let api_policy = ApiPolicy {
            is_public: |_, path| path == "/login",
            ..ApiPolicy::private(surface, 1 << 20)
        };
        let admitted = admit(request.body(body).unwrap(), api_policy).await;
        let admitted = admitted.map_err(|error| error.status.as_u16())?;
        Ok(admitted.extensions().get::<HttpCaller>().unwrap().clone())
    }

    async fn get(&self, from: &str, credential: &str) -> Result<HttpCaller, u16> {
        self.send(
            Surface::Console,
            from,
            &format!("GET /|{HOST}|{credential}"),
            Body::empty(),
        )
        .await
    }

    async fn status(&self, from: &str, credential: &str) -> u16 {
        self.get(from, credential).await.err().unwrap_or(200)
    }

    /// Logs in, and returns the header with the cookie.
    async fn cookie(&self, user: &str) -> String {
        let head = format!("POST /login|{HOST}");
        let stranger = self
            .send(Surface::Console, REMOTE, &head, Body::empty())
            .await
            .unwrap();
        assert!(stranger.rights().is_none());
        let (_, cookie) = stranger.log_in(user, &Secret::new("right")).await.unwrap();
        let (pair, flags) = cookie.to_str().unwrap().split_once("; ").unwrap();
        assert_eq!(
            flags,
            "Path=/; Max-Age=43200; Secure; HttpOnly; SameSite=Strict"
        );
        format!("Cookie: ä=ö; {pair}")
    }

    async fn token(&self, lifetime: Duration) -> String {
        let http_caller = self.get(REMOTE, &basic("ann:right")).await.unwrap();
        format!(
            "Authorization: Bearer {}",
            http_caller.issue_token(lifetime).await.unwrap().reveal()
        )
    }

    /// The header that a client makes from the URL of one of the process's own sockets.
    fn pass(&self, socket: &str) -> String {
        let rights = self.gate.rights_of(
            Caller::parse("User:ann@10.0.0.9").unwrap(),
            Surface::Console,
        );
        let url = ApiEndpoint::own(&self.gate, socket.parse().unwrap()).url_for(&rights);
        basic(
            url.reveal()
                .strip_prefix("http://")
                .unwrap()
                .split_once('@')
                .unwrap()
                .0,
        )
    }
}

fn basic(user_info: &str) -> String {
    format!("Authorization: Basic {}", BASE64_STANDARD.encode(user_info))
}

#[tokio::test(start_paused = true)]
async fn hostile_requests_are_refused_on_every_surface() {
    let site = Site::new();
    let (cookie, token) = (
        site.cookie("ann").await,
        site.token(TOKEN_LIFETIME_MAX).await,
    );
    let as_cookie = token.replace("Authorization: Bearer ", "Cookie: __Host-mainstem=");
    let as_token = format!(
        "Authorization: Bearer {}",
        cookie.rsplit_once('=').unwrap().1
    );
    let (password, huge) = (basic("ann:right"), "A".repeat(100_000));
    // The status for the console, then for the others.
    #[rustfmt::skip]
    let cases = [
        (REMOTE, format!("POST /|{HOST}|{password}"), 200, 200),
        (REMOTE, format!("POST /|Host: NODE.example:1|Origin: https://NODE.example:1|{token}"), 200, 200),
        (REMOTE, format!("GET /|{HOST}|Sec-Fetch-Site: none|{cookie}"), 200, 401),
        (REMOTE, format!("POST /|{HOST}|X-Mainstem: 1|{cookie}"), 200, 401),
        (REMOTE, format!("POST /|{HOST}|{cookie}"), 403, 401),
        (REMOTE, format!("GET /|{HOST}"), 401, 401),
        ("127.0.0.1", "GET /|Host: localhost".to_owned(), 401, 401),
        (REMOTE, format!("GET /login/../x|{HOST}"), 401, 401),
        ("plain 127.0.0.1", format!("GET /|Host: localhost|{password}"), 200, 200),
        ("plain 10.0.0.2", format!("GET /|Host: localhost|X-Forwarded-Proto: https|{password}"), 403, 403),
        ("plain 10.0.0.2", format!("GET /login|{HOST}"), 403, 403),
        (REMOTE, format!("GET /|{password}"), 403, 403),
        (REMOTE, format!("GET /|Host: evil.example|{password}"), 403, 403),
        (REMOTE, format!("GET /|Host: node.example.evil.example|{password}"), 403, 403),
        (REMOTE, format!("GET /|Host: evil.example@node.example|{password}"), 403, 403),
        (REMOTE, format!("GET /|{HOST}|Host: evil.example|{password}"), 403, 403),
        (REMOTE, format!("POST /|{HOST}|Origin: null|{password}"), 403, 403),
        (REMOTE, format!("POST /|{HOST}|Origin: http://node.example|{password}"), 403, 403),
        (REMOTE, format!("POST /|{HOST}|Origin: https://node.example:444|{password}"), 403, 403),
        (REMOTE, format!("POST /login|{HOST}|Origin: https://evil.example"), 403, 403),
        (REMOTE, format!("GET /|{HOST}|Sec-Fetch-Site: cross-site|{password}"), 403, 403),
        (REMOTE, format!("GET /|{HOST}|Sec-Fetch-Site: same-site|{cookie}"), 403, 403),
        (REMOTE, format!("GET /|{HOST}|{as_cookie}"), 401, 401),
        (REMOTE, format!("GET /|{HOST}|{as_token}"), 401, 401),
        (REMOTE, format!("GET /|{HOST}|{token}x|{cookie}"), 401, 401),
        (REMOTE, format!("GET /|{HOST}|{token}|{password}"), 401, 401),
        (REMOTE, format!("GET /|{HOST}|Authorization: Bearer {huge}"), 401, 401),
        (REMOTE, format!("GET /|{HOST}|Authorization: Basic {huge}"), 401, 401),
        (REMOTE, format!("GET /|{HOST}|Cookie: __Host-mainstem={huge}"), 401, 401),
        (REMOTE, format!("GET /|{HOST}|Authorization: Basic !"), 401, 401),
        (REMOTE, format!("GET /|{HOST}|{}", basic(&format!("{}:right", "ä".repeat(600)))), 401, 401),
        ("plain 10.0.0.1", format!("GET /|Host: {SERVER}|{}", site.pass(SERVER)), 200, 200),
        ("plain 10.0.0.1", format!("GET /|Host: {SERVER}|{}", site.pass("10.0.0.1:8081")), 401, 401),
        (REMOTE, format!("GET /|{HOST}|{}", site.pass(SERVER)), 401, 401),
    ];
    for (from, head, on_console, on_others) in cases {
        for surface in [Surface::Console, Surface::Registry, Surface::Connect] {
            let status = site.send(surface, from, &head, Body::empty()).await.err();
            let expected = if surface == Surface::Console {
                on_console
            } else {
                on_others
            };
            assert_eq!(
                status.unwrap_or(200),
                expected,
                "{surface:?} {from} {head:.200}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_pass_names_one_caller() {
    let site = Site::new();
    let rights = site
        .get("127.0.0.1", &site.pass(SERVER))
        .await
        .unwrap()
        .rights()
        .unwrap();
    assert_eq!(rights.caller().unwrap().to_string(), "User:ann@10.0.0.9");
    let endpoint = ApiEndpoint::own(&site.gate, SERVER.parse().unwrap());
    let [ann, node] = [endpoint.url_for(&rights), endpoint.url_for_node()];
    let [ann, node] =
        [&ann, &node].map(|url| url.reveal().split([':', '/', '@']).collect::<Vec<_>>());
    assert_eq!(
        site.status("127.0.0.1", &basic(&format!("{}:{}", node[3], node[4])))
            .await,
        200
    );
    assert_eq!(
        site.status("127.0.0.1", &basic(&format!("{}:{}", node[3], ann[4])))
            .await,
        401
    );
    assert_eq!(endpoint.url(), "https://10.0.0.1:8080");
    assert_eq!(
        endpoint.url_for(&Permissions::UNRESTRICTED).reveal(),
        "http://10.0.0.1:8080"
    );
}

#[tokio::test(start_paused = true)]
async fn a_large_body_is_read_only_after_the_login() {
    let site = Site::new();
    let endless = Body::from_stream(futures::stream::pending::<std::io::Result<String>>());
    let head = format!("POST /|{HOST}");
    let refused = timeout(
        FAILURE_DELAY,
        site.send(Surface::Connect, REMOTE, &head, endless),
    )
    .await;
    assert_eq!(refused.unwrap().err(), Some(401));
    let (head, large) = (
        format!("POST /login|{HOST}"),
        "x".repeat(ANONYMOUS_BODY_BYTES_MAX + 1),
    );
    assert_eq!(
        site.send(Surface::Console, REMOTE, &head, large.into())
            .await
            .err(),
        Some(413)
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_password_ends_every_credential_and_its_streams() {
    let site = Site::new();
    let credentials = [
        site.cookie("ann").await,
        site.token(TOKEN_LIFETIME_MAX).await,
        basic("ann:right"),
    ];
    let http_callers = join_all(
        credentials
            .iter()
            .map(|credential| site.get(REMOTE, credential)),
    )
    .await;
    let http_callers: Vec<HttpCaller> = http_callers.into_iter().map(Result::unwrap).collect();
    assert!(http_callers.iter().all(HttpCaller::is_current));
    assert!(
        http_callers[1]
            .issue_token(TOKEN_LIFETIME_MAX)
            .await
            .is_err()
    );
    *site.users.password.lock().unwrap() = "new";
    for (credential, http_caller) in credentials.iter().zip(http_callers) {
        assert_eq!(site.status(REMOTE, credential).await, 401, "{credential}");
        timeout(SESSION_CHECK, http_caller.ended()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn sessions_and_tokens_end() {
    let site = Site::new();
    let [idle, busy, closed] = [
        site.cookie("ann").await,
        site.cookie("ann").await,
        site.cookie("ann").await,
    ];
    let (token, began) = (site.token(2 * SESSION_LIFETIME).await, Instant::now());
    site.get(REMOTE, &closed)
        .await
        .unwrap()
        .log_out()
        .await
        .unwrap();
    assert_eq!(site.status(REMOTE, &closed).await, 401);
    let stream = site.get(REMOTE, &idle).await.unwrap();
    while site.status(REMOTE, &busy).await == 200 {
        assert_eq!(stream.is_current(), began.elapsed() < SESSION_IDLE_MAX);
        assert!(began.elapsed() < SESSION_LIFETIME);
        advance(SESSION_IDLE_MAX / 2).await;
    }
    assert_eq!(began.elapsed(), SESSION_LIFETIME);
    assert_eq!(site.status(REMOTE, &token).await, 200);
    advance(SESSION_LIFETIME).await;
    assert_eq!(site.status(REMOTE, &token).await, 401);
}

#[tokio::test(start_paused = true)]
async fn a_user_with_many_sessions_evicts_only_their_own() {
    let site = Site::new();
    let (other, first) = (site.cookie("bob").await, site.cookie("ann").await);
    advance(Duration::from_secs(1)).await;
    for _ in 0..SESSIONS_PER_USER_MAX {
        site.cookie("ann").await;
    }
    assert_eq!(
        (
            site.status(REMOTE, &first).await,
            site.status(REMOTE, &other).await
        ),
        (401, 200)
    );
}

#[tokio::test(start_paused = true)]
async fn guessing_is_limited_and_locks_nobody_else_out() {
    let site = Site::new();
    let checks = || site.users.checks.swap(0, Ordering::Relaxed);
    let (ann, bob) = (basic("ann:right"), basic("bob:right"));
    let parallel =
        join_all((0..100).flat_map(|_| [site.status(REMOTE, &ann), site.status(REMOTE, &bob)]))
            .await;
    assert!(parallel.iter().all(|status| *status == 200));
    assert!(checks() <= 2 * PASSWORD_CHECKS_MAX);

    let guesses: Vec<_> = (0..1000)
        .map(|guess| basic(&format!("ann:{guess}")))
        .collect();
    let began = Instant::now();
    join_all(guesses.iter().map(|guess| site.status(REMOTE, guess))).await;
    assert!(began.elapsed() >= FAILURE_DELAY);
    assert_eq!(checks(), FAILURES_PER_USER_MAX as usize);
    assert_eq!(
        site.status(REMOTE, &ann).await,
        429,
        "the cache would reveal the right guess"
    );

    let names: Vec<_> = (0..1000)
        .map(|name| basic(&format!("{name}:guess")))
        .collect();
    join_all(names.iter().map(|name| site.status(REMOTE, name))).await;
    assert!(checks() <= FAILURES_PER_ADDRESS_MAX as usize);
    assert_eq!(site.status(REMOTE, &bob).await, 200);
    assert_eq!(site.status("10.0.0.3", &ann).await, 200);
    advance(FAILURE_WINDOW).await;
    assert_eq!(site.status(REMOTE, &ann).await, 200);

    let events = site.users.events.lock().unwrap();
    let failures = events
        .iter()
        .filter(|event| matches!(event.action, AuditAction::LoginFailed { .. }));
    assert_eq!(failures.count(), 2001);
}

#[tokio::test]
async fn unfinished_handshakes_are_closed_to_make_room() {
    let site = Site::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let limits = Limits {
        connections_max: 3,
        timeout: Duration::from_secs(1),
        ..Limits::default()
    };
    let router = Router::new().route("/", get(async || "x".repeat(1 << 20)));
    tokio::spawn(serve(
        listener,
        router,
        limits,
        site.gate.clone(),
        Surface::Registry,
    ));
    let mut attackers = Vec::new();
    // A silent peer, one that sends a single byte, and one that announces a long record.
    for sends in [&[][..], &[0x16], &[0x16, 3, 1, 0x20, 0, 1]] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(sends).await.unwrap();
        attackers.push(stream);
    }
    let trust = [
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", &site.certificate),
    ];
    let connector = TlsConnector::new(&TlsSettings::of(&trust)).unwrap();
    let mut client = connector
        .connect("node.example", TcpStream::connect(address).await.unwrap())
        .await
        .unwrap();
    let request = format!(
        "GET / HTTP/1.0\r\n{HOST}\r\nOrigin: https://node.example\r\n{}\r\n\r\n",
        basic("ann:right")
    );
    client.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert!(
        response.starts_with("HTTP/1.0 200") && response.len() > 1 << 20,
        "{response:.300}"
    );
    for mut attacker in attackers {
        let closed = timeout(Duration::from_secs(60), attacker.read(&mut [0]))
            .await
            .unwrap();
        assert!(!matches!(closed, Ok(1)));
    }
}

#[test]
fn only_a_test_container_serves_other_machines_without_tls() {
    let peer = super::Peer {
        address: [192, 0, 2, 1].into(),
        server: ([192, 0, 2, 2], 9432).into(),
        is_local: false,
        is_encrypted: false,
    };
    let gate = HttpAuthenticator::default();
    let clone = gate.clone();
    assert!(!clone.is_private_enough(peer) && !clone.is_named("docker", peer));
    gate.serve_other_machines(vec!["docker".to_owned()]);
    assert!(clone.is_private_enough(peer) && clone.is_named("docker", peer));
    assert!(!clone.is_named("other", peer));
    assert!(!HttpAuthenticator::default().is_private_enough(peer));
}
