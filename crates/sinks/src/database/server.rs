//! Connects to a PostgreSQL server.
//!
//! Invariant: if `sslmode` demands TLS, nothing is sent over TCP without it.

use std::path::PathBuf;
use std::time::Duration;

use pgwire_replication::tls::rustls::maybe_upgrade_to_tls;
use pgwire_replication::{SslMode, TlsConfig};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio_postgres::config::Host;
use tokio_postgres::{Client, Config, NoTls};

use crate::SinkError;

/// Without keepalives, it takes hours to notice that a server has gone.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);

/// How to reach a server.
#[derive(Clone, Debug)]
pub struct PostgresServer {
    config: Config,
    tls: Option<TlsConfig>,
}

impl PostgresServer {
    /// With `tls`, only the first host is used.
    pub fn new(mut config: Config, tls: Option<TlsConfig>) -> Self {
        config.keepalives_idle(KEEPALIVE_IDLE);
        if config.get_application_name().is_none() {
            config.application_name("mainstem");
        }
        Self { config, tls }
    }

    /// Reads a URL such as `postgres://user:password@host:5432/shop?sslmode=require`.
    ///
    /// `roots` is a PEM file with the certificates to trust. It can't be in the URL, because the caller must first permit the path.
    pub fn from_url(url: &str, roots: Option<PathBuf>) -> Result<Self, SinkError> {
        let prefixes = ["postgres://", "postgresql://"];
        if !prefixes.iter().any(|prefix| url.starts_with(prefix)) {
            return Err(SinkError::NoUrl);
        }
        let (url, mode) = take_ssl_mode(url)?;
        let mode = ssl_mode(mode, roots.is_some())?;
        let config: Config = url.parse()?;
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

    pub(super) async fn connect(&self) -> Result<Client, SinkError> {
        let (Some(tls), [Host::Tcp(host), ..]) = (&self.tls, self.config.get_hosts()) else {
            return Ok(spawn(self.config.connect(NoTls).await?));
        };
        let port = self.config.get_ports().first().copied().unwrap_or(5432);
        let socket = open(host, port).await.map_err(|cause| {
            let address = format!("{host}:{port}");
            SinkError::Unreachable { address, cause }
        })?;
        let socket = maybe_upgrade_to_tls(socket, tls, host).await?;
        Ok(spawn(self.config.connect_raw(socket, NoTls).await?))
    }
}

/// Returns the URL without `sslmode`, and that parameter. The driver doesn't know the modes that verify.
fn take_ssl_mode(url: &str) -> Result<(String, Option<&str>), SinkError> {
    // A password may contain a question mark.
    let (login, rest) = url.split_at(url.find('@').unwrap_or(0));
    let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (mut mode, mut others) = (None, Vec::new());
    for parameter in query.split('&') {
        match parameter.split_once('=') {
            Some(("sslmode", value)) => mode = Some(value),
            Some(("sslrootcert", _)) => return Err(SinkError::RootsInUrl),
            _ => others.push(parameter),
        }
    }
    Ok((format!("{login}{place}?{}", others.join("&")), mode))
}

fn ssl_mode(name: Option<&str>, has_roots: bool) -> Result<SslMode, SinkError> {
    Ok(match name {
        None if has_roots => SslMode::VerifyFull,
        None | Some("allow" | "prefer") => SslMode::Prefer,
        Some("disable") => SslMode::Disable,
        // As in libpq.
        Some("require") if has_roots => SslMode::VerifyCa,
        Some("require") => SslMode::Require,
        Some("verify-ca") => SslMode::VerifyCa,
        Some("verify-full") => SslMode::VerifyFull,
        Some(_) => return Err(SinkError::UnknownSslMode),
    })
}

async fn open(host: &str, port: u16) -> std::io::Result<TcpStream> {
    let socket = TcpStream::connect((host, port)).await?;
    socket.set_nodelay(true)?;
    SockRef::from(&socket).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_IDLE))?;
    Ok(socket)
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
            ("db/shop", false, "Some(Prefer)"),
            ("db/shop", true, "Some(VerifyFull)"),
            ("db/shop?sslmode=require", false, "Some(Require)"),
            ("db/shop?sslmode=require", true, "Some(VerifyCa)"),
            (
                "db?user=a&sslmode=verify-full&port=1",
                false,
                "Some(VerifyFull)",
            ),
            ("a:?sslmode=disable&@db", false, "Some(Prefer)"),
            ("/shop?host=/run&sslmode=require", false, "None"),
            ("a,b/shop", false, "None"),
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
