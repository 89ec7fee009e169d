//! Connects to MySQL or MariaDB.
//!
//! Invariant: if the mode demands TLS, the login is never sent without it.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::BoxFuture;
use mysql_async::{ClientIdentity, Conn, DriverError, OptsBuilder, SslOpts};
use percent_encoding::percent_decode_str;

use super::{SYSTEM, response};
use crate::SinkError;
use crate::limits::{CONNECT_MAX_WAIT, KEEPALIVE_IDLE, STATEMENT_MAX_WAIT};

const DEFAULT_PORT: u16 = 3306;

/// Whether a connection uses TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MysqlSslMode {
    Disabled,
    /// TLS if the server has it, with any certificate.
    Preferred,
    /// TLS with any certificate.
    Required,
    /// TLS with a trusted certificate that names the host.
    Verified,
}

impl MysqlSslMode {
    /// See [`crate::default_ssl_mode`].
    pub fn default_for(host: &str, verifies: bool) -> Self {
        Self::parse(crate::database::tls::default_ssl_mode(host, verifies))
            .unwrap_or(Self::Verified)
    }

    /// Reads the names of MySQL's drivers, and those of MariaDB's.
    pub fn parse(name: &str) -> Result<Self, SinkError> {
        Ok(match &*name.to_ascii_lowercase().replace('-', "_") {
            "disabled" | "disable" => Self::Disabled,
            "preferred" | "prefer" => Self::Preferred,
            "required" | "require" | "trust" => Self::Required,
            // `verify_ca` also checks the host name. Otherwise any certificate of a public authority would pass.
            "verify_ca" | "verify_identity" | "verify_full" => Self::Verified,
            _ => return Err(SinkError::UnknownMysqlSslMode),
        })
    }
}

/// How to reach a server.
#[derive(Clone)]
pub struct MysqlServer {
    pub host: String,
    pub port: u16,
    pub user: String,
    pub password: Option<String>,
    pub database: Option<String>,
    pub ssl_mode: MysqlSslMode,
    /// A PEM file with the only certificates to trust. With it, every mode but `Disabled` means `Verified`.
    pub roots: Option<PathBuf>,
    /// PEM files with the client's certificate and key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// How long a sink's statement may wait for a lock, and how long its transaction may stay open without a statement.
    pub max_wait: Duration,
}

impl MysqlServer {
    pub fn new(host: &str, port: u16) -> Self {
        Self {
            host: host.trim_matches(['[', ']']).to_owned(),
            port,
            user: String::new(),
            password: None,
            database: None,
            ssl_mode: MysqlSslMode::default_for(host, true),
            roots: None,
            identity: None,
            max_wait: STATEMENT_MAX_WAIT,
        }
    }

    /// Reads a URL such as `mysql://user:password@host:3306/shop?sslmode=required`.
    ///
    /// `roots` can't be in the URL, because the caller must first permit the path.
    pub fn from_url(url: &str, roots: Option<PathBuf>) -> Result<Self, SinkError> {
        let url = reqwest::Url::parse(url).map_err(|_| SinkError::NoMysqlUrl)?;
        let host = url.host_str().unwrap_or_default();
        let database = url.path().trim_start_matches('/');
        let is_complete = !host.is_empty() && !database.is_empty();
        // An `@` in the path is the end of a password with a `/`.
        let is_odd = host.contains(',') || database.contains('@') || url.fragment().is_some();
        if !matches!(url.scheme(), "mysql" | "mariadb") || !is_complete || is_odd {
            return Err(SinkError::NoMysqlUrl);
        }
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let mut server = Self {
            user: decode(url.username()),
            password: url.password().map(decode),
            database: Some(decode(database)),
            roots,
            ..Self::new(host, url.port().unwrap_or(DEFAULT_PORT))
        };
        for (name, value) in url.query_pairs() {
            server.ssl_mode = match &*name.to_ascii_lowercase() {
                "sslmode" | "ssl-mode" => MysqlSslMode::parse(&value)?,
                "sslrootcert" | "ssl-ca" => return Err(SinkError::RootsInUrl),
                _ => return Err(SinkError::NoMysqlUrl),
            };
        }
        Ok(server)
    }

    pub async fn connect(&self) -> Result<Conn, SinkError> {
        self.connect_with(|options| options).await
    }

    /// Connects with more options of the driver.
    pub fn connect_with(
        &self,
        more: fn(OptsBuilder) -> OptsBuilder,
    ) -> BoxFuture<'_, Result<Conn, SinkError>> {
        Box::pin(async move {
            // The program has two providers, so the driver panics unless one is the default. This fails only if one is already.
            #[allow(deprecated, reason = "all connectors use ring")]
            let _ = rustls::crypto::ring::default_provider().install_default();
            let plain = more(self.options());
            let may_be_plain = self.ssl_mode == MysqlSslMode::Preferred && self.roots.is_none();
            let connect = async {
                let connected = match Conn::new(plain.clone().ssl_opts(self.tls())).await {
                    Err(mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer))
                        if may_be_plain =>
                    {
                        Conn::new(plain).await
                    }
                    connected => connected,
                };
                connected.map_err(|error| match error {
                    mysql_async::Error::Io(mysql_async::IoError::Io(cause)) => {
                        SinkError::Unreachable {
                            system: SYSTEM,
                            address: format!("{}:{}", self.host, self.port),
                            cause,
                        }
                    }
                    mysql_async::Error::Io(mysql_async::IoError::Tls(_))
                    | mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer) => {
                        SinkError::MysqlTls(error)
                    }
                    other => other.into(),
                })
            };
            response(CONNECT_MAX_WAIT, connect).await
        })
    }

    fn options(&self) -> OptsBuilder {
        OptsBuilder::default()
            .ip_or_hostname(self.host.clone())
            .tcp_port(self.port)
            .user(Some(self.user.clone()))
            .pass(self.password.clone())
            .db_name(self.database.clone())
            .tcp_keepalive(Some(KEEPALIVE_IDLE))
            // Otherwise the driver moves to whatever local socket the server names.
            .prefer_socket(false)
            .init(vec!["SET NAMES utf8mb4"])
    }

    fn tls(&self) -> Option<SslOpts> {
        let is_verified = self.ssl_mode == MysqlSslMode::Verified || self.roots.is_some();
        let identity = self.identity.clone();
        let identity = identity.map(|(chain, key)| ClientIdentity::new(chain.into(), key.into()));
        let tls = SslOpts::default()
            .with_root_certs(self.roots.iter().cloned().map(Into::into).collect())
            .with_disable_built_in_roots(self.roots.is_some())
            .with_danger_accept_invalid_certs(!is_verified)
            .with_client_identity(identity);
        (self.ssl_mode != MysqlSslMode::Disabled).then_some(tls)
    }
}

/// Names the database without the login, such as `mysql://db:3306/shop`.
impl fmt::Display for MysqlServer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let database = self.database.as_deref().unwrap_or_default();
        write!(out, "mysql://{}:{}/{database}", self.host, self.port)
    }
}

impl fmt::Debug for MysqlServer {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}
