//! Connects to a PostgreSQL server.
//!
//! Invariant: if `sslmode` demands TLS, nothing is sent over TCP without it.

use std::os::fd::AsFd;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::BoxFuture;
use pgwire_replication::tls::rustls::maybe_upgrade_to_tls;
use pgwire_replication::{SslMode, TlsConfig};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_postgres::config::{ChannelBinding, Host};
use tokio_postgres::{Client, Config, NoTls};

use crate::SinkError;
use crate::limits::{CONNECT_MAX_WAIT, KEEPALIVE_IDLE, STATEMENT_MAX_WAIT};

pub(super) const SYSTEM: &str = "PostgreSQL";
const DEFAULT_PORT: u16 = 5432;

/// How to reach a server.
#[derive(Clone, Debug)]
pub struct PostgresServer {
    config: Config,
    tls: Option<TlsConfig>,
    /// How long a statement may take, and how long a transaction may stay open without one.
    pub max_wait: Duration,
}

impl PostgresServer {
    /// With `tls`, only the first host is used.
    pub fn new(mut config: Config, tls: Option<TlsConfig>) -> Self {
        config.keepalives_idle(KEEPALIVE_IDLE);
        if config.get_application_name().is_none() {
            config.application_name("mainstem");
        }
        Self {
            config,
            tls,
            max_wait: STATEMENT_MAX_WAIT,
        }
    }

    /// Reads a URL such as `postgres://user:password@host:5432/shop?sslmode=require`.
    ///
    /// `roots` is a PEM file with the certificates to trust. It can't be in the URL, because the caller must first permit the path.
    pub fn from_url(url: &str, roots: Option<PathBuf>) -> Result<Self, SinkError> {
        let prefixes = ["postgres://", "postgresql://"];
        if !prefixes.iter().any(|prefix| url.starts_with(prefix)) {
            return Err(SinkError::NoUrl);
        }
        // The driver ends the login at its first `@`, and would then print the rest of a password as the host.
        let url = &url.replacen(
            '@',
            "%40",
            split_query(url).0.matches('@').count().saturating_sub(1),
        );
        if parameter(url, "sslrootcert").is_some() {
            return Err(SinkError::RootsInUrl);
        }
        // The driver doesn't know the modes that verify.
        let mut config: Config = without_ssl_mode(url).parse()?;
        let addresses = config.get_hostaddrs().iter().map(ToString::to_string);
        let names = config.get_hosts().iter().filter_map(|it| match it {
            Host::Tcp(name) => Some(name.clone()),
            Host::Unix(_) => None,
        });
        // One host on another machine is enough, because `verify-full` sorts after `prefer`.
        let default = names
            .chain(addresses)
            .map(|it| super::tls::default_ssl_mode(&it, true))
            .max();
        let mode = match ssl_mode(parameter(url, "sslmode").or(default).unwrap_or("prefer"))? {
            // We can't bind a login to its channel. A verified certificate also rules out a man in the middle.
            _ if config.get_channel_binding() == ChannelBinding::Require => {
                config.channel_binding(ChannelBinding::Disable);
                SslMode::VerifyFull
            }
            SslMode::Disable => SslMode::Disable,
            mode @ (SslMode::Prefer | SslMode::Require) if roots.is_none() => mode,
            // Unlike in libpq, `verify-ca` also checks the host name. Otherwise any certificate of a public authority would pass.
            _ => SslMode::VerifyFull,
        };
        let is_optional = matches!(mode, SslMode::Disable | SslMode::Prefer);
        let tls = match (config.get_hosts(), config.get_hostaddrs()) {
            ([Host::Tcp(host)], []) => Some(TlsConfig {
                mode,
                // Without this, `verify-full` refuses IP addresses.
                sni_hostname: Some(host.clone()),
                ca_pem_path: roots,
                client_cert_pem_path: None,
                client_key_pem_path: None,
            }),
            // As in libpq, a Unix socket ignores `sslmode`.
            ([Host::Unix(_)], []) => None,
            _ if is_optional => None,
            _ => return Err(SinkError::TlsNeedsOneHost),
        };
        Ok(Self::new(config, tls))
    }

    /// Names the database, such as `postgres://db:5432/shop`. It leaves out the login and the settings of the connection.
    pub fn database(&self) -> String {
        let (config, ports) = (&self.config, self.config.get_ports());
        let hosts = config.get_hosts().iter().map(|host| match host {
            Host::Tcp(name) => name.clone(),
            Host::Unix(directory) => directory.display().to_string(),
        });
        let addresses = config.get_hostaddrs().iter().map(ToString::to_string);
        // As in libpq, `hostaddr` wins over `host`.
        let hosts: Vec<String> = match config.get_hostaddrs() {
            [] => hosts.collect(),
            _ => addresses.collect(),
        };
        let servers = hosts.iter().enumerate().map(|(at, host)| {
            let port = ports.get(at).or(ports.first()).unwrap_or(&DEFAULT_PORT);
            format!("{host}:{port}")
        });
        let servers = Vec::from_iter(servers).join(",");
        let name = config.get_dbname().or(config.get_user()).unwrap_or("");
        match config.get_options() {
            // They may set `search_path`, which chooses the table.
            Some(options) => format!("postgres://{servers}/{name}?options={options}"),
            None => format!("postgres://{servers}/{name}"),
        }
    }

    /// True if both have the same address, login and settings, so that they can share connections.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        // `TlsConfig` has no comparison.
        let tls = |it: &Self| format!("{:?}", it.tls);
        self.config == other.config && self.max_wait == other.max_wait && tls(self) == tls(other)
    }

    pub(super) fn connect(&self) -> BoxFuture<'_, Result<Client, SinkError>> {
        Box::pin(async move {
            let (Some(tls), [Host::Tcp(host), ..]) = (&self.tls, self.config.get_hosts()) else {
                return Ok(spawn(self.config.connect(NoTls).await?));
            };
            let port = self
                .config
                .get_ports()
                .first()
                .copied()
                .unwrap_or(DEFAULT_PORT);
            let socket = self.open(host, port).await.map_err(|cause| {
                let address = format!("{host}:{port}");
                SinkError::Unreachable {
                    system: SYSTEM,
                    address,
                    cause,
                }
            })?;
            let socket = maybe_upgrade_to_tls(socket, tls, host).await?;
            Ok(spawn(self.config.connect_raw(socket, NoTls).await?))
        })
    }

    /// Opens a socket as the driver would. The driver itself can't start our TLS.
    async fn open(&self, host: &str, port: u16) -> std::io::Result<TcpStream> {
        let limit = self.config.get_connect_timeout().copied();
        let connecting = TcpStream::connect((host, port));
        let socket = timeout(limit.unwrap_or(CONNECT_MAX_WAIT), connecting).await??;
        socket.set_nodelay(true)?;
        if self.config.get_keepalives() {
            let mut probes = TcpKeepalive::new().with_time(KEEPALIVE_IDLE);
            if let Some(interval) = self.config.get_keepalives_interval() {
                probes = probes.with_interval(interval);
            }
            if let Some(retries) = self.config.get_keepalives_retries() {
                probes = probes.with_retries(retries);
            }
            SockRef::from(&socket).set_tcp_keepalive(&probes)?;
        }
        let max_wait = self.config.get_tcp_user_timeout().copied();
        mainstem_os::system().set_ack_timeout(socket.as_fd(), max_wait)?;
        Ok(socket)
    }
}

/// Adds `sslmode=prefer` to a URL of PostgreSQL or MySQL that names no mode.
pub fn with_optional_tls(url: &str) -> String {
    let query = split_query(url).1.to_ascii_lowercase();
    match (
        query.contains("sslmode=") || query.contains("ssl-mode="),
        query.is_empty(),
    ) {
        (true, _) => url.to_owned(),
        (false, true) => format!("{}?sslmode=prefer", url.trim_end_matches('?')),
        (false, false) => format!("{url}&sslmode=prefer"),
    }
}

/// Removes `sslmode` from a URL.
pub fn without_ssl_mode(url: &str) -> String {
    let (place, query) = split_query(url);
    let is_kept = |pair: &&str| !pair.is_empty() && !pair.starts_with("sslmode=");
    match Vec::from_iter(query.split('&').filter(is_kept)).join("&") {
        query if query.is_empty() => place.to_owned(),
        query => format!("{place}?{query}"),
    }
}

/// If a parameter appears twice, the last one wins, as in libpq.
fn parameter<'a>(url: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = split_query(url).1.rsplit('&');
    pairs.find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

fn split_query(url: &str) -> (&str, &str) {
    // A password may contain a question mark.
    let (_, after_login) = url.split_once('@').unwrap_or(("", url));
    match after_login.split_once('?') {
        Some((_, query)) => (url.split_at(url.len() - query.len() - 1).0, query),
        None => (url, ""),
    }
}

/// Reads a value of libpq's `sslmode`.
pub fn ssl_mode(name: &str) -> Result<SslMode, SinkError> {
    Ok(match name {
        "disable" => SslMode::Disable,
        "allow" | "prefer" => SslMode::Prefer,
        "require" => SslMode::Require,
        "verify-ca" => SslMode::VerifyCa,
        "verify-full" => SslMode::VerifyFull,
        _ => return Err(SinkError::UnknownSslMode),
    })
}

/// The connection ends with the client, which also reports its errors.
fn spawn((client, connection): (Client, impl Future<Output: Send> + Send + 'static)) -> Client {
    tokio::spawn(connection);
    client
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_and_the_roots_choose_the_mode() {
        for (url, has_roots, wanted) in [
            ("db/shop", false, "Some(VerifyFull)"),
            ("db/shop", true, "Some(VerifyFull)"),
            ("db/shop?sslmode=require", false, "Some(Require)"),
            ("db/shop?sslmode=require", true, "Some(VerifyFull)"),
            ("db?sslmode=disable&sslmode=require", false, "Some(Require)"),
            ("db?sslmode=verify-ca", false, "Some(VerifyFull)"),
            ("db?sslmode=disable", true, "Some(Disable)"),
            ("db?channel_binding=require", false, "Some(VerifyFull)"),
            (
                "db?user=a&sslmode=verify-full&port=1",
                false,
                "Some(VerifyFull)",
            ),
            ("a:?sslmode=disable&@db", false, "Some(VerifyFull)"),
            ("localhost/shop", false, "Some(Prefer)"),
            ("[::1]/shop", false, "Some(Prefer)"),
            ("db/shop?sslmode=prefer", false, "Some(Prefer)"),
            ("/shop?host=/run&sslmode=require", false, "None"),
            ("a,b/shop", false, "TlsNeedsOneHost"),
            ("a,b/shop?sslmode=prefer", false, "None"),
            ("a,b/shop?sslmode=require", false, "TlsNeedsOneHost"),
            ("db?hostaddr=10.0.0.1", true, "TlsNeedsOneHost"),
            ("db?sslmode=on", false, "UnknownSslMode"),
            ("db?sslrootcert=/etc/shadow", false, "RootsInUrl"),
        ] {
            let roots = has_roots.then(|| "ca.pem".into());
            let found = match PostgresServer::from_url(&format!("postgres://{url}"), roots) {
                Ok(server) => format!("{:?}", server.tls.map(|tls| tls.mode)),
                Err(error) => format!("{error:?}"),
            };
            assert_eq!(found, wanted, "{url}");
        }
    }

    #[test]
    fn a_password_may_have_an_at_sign() {
        let server =
            PostgresServer::from_url("postgres://u:a@b/c@db/shop?application_name=me@home", None)
                .unwrap();
        assert_eq!(server.database(), "postgres://db:5432/shop");
        assert_eq!(server.config.get_password(), Some(&b"a@b/c"[..]));
    }

    #[test]
    fn only_the_ssl_mode_is_removed() {
        for (url, wanted) in [
            ("db/shop?sslmode=require", "db/shop"),
            ("db?user=a&sslmode=require&port=1", "db?user=a&port=1"),
            ("a:?sslmode=b@db", "a:?sslmode=b@db"),
        ] {
            assert_eq!(without_ssl_mode(url), wanted);
        }
    }

    #[tokio::test]
    async fn the_socket_has_the_keepalives_of_the_url() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let open = async |query: &str| {
            let server = PostgresServer::from_url(&format!("postgres://db?{query}"), None);
            server.unwrap().open("127.0.0.1", port).await.unwrap()
        };
        let socket = open("keepalives_interval=7&keepalives_retries=2").await;
        let socket = SockRef::from(&socket);
        assert_eq!(socket.tcp_keepalive_time().unwrap(), KEEPALIVE_IDLE);
        assert_eq!(socket.tcp_keepalive_interval().unwrap().as_secs(), 7);
        assert_eq!(socket.tcp_keepalive_retries().unwrap(), 2);
        let socket = open("keepalives=0").await;
        assert!(!SockRef::from(&socket).keepalive().unwrap());
    }

    #[tokio::test]
    async fn the_error_names_an_unreachable_server() {
        let server = PostgresServer::from_url("postgres://a@127.0.0.1:1/shop", None).unwrap();
        let error = server.connect().await.unwrap_err().to_string();
        assert!(
            error.starts_with("cannot reach PostgreSQL at 127.0.0.1:1: "),
            "{error}"
        );
    }
}
