//! Checks whether a database has a certificate that passes verification.

use std::path::PathBuf;

use mainstem_security::is_this_machine;
use pgwire_replication::{SslMode, TlsConfig};

use super::mysql::server::{MysqlServer, MysqlSslMode};
use crate::SinkError;
use crate::limits::CONNECT_MAX_WAIT;

/// What a check of a certificate needs.
#[derive(Clone, Debug)]
pub struct DatabaseServer {
    pub is_postgres: bool,
    pub host: String,
    pub port: u16,
    /// A PEM file with the certificates to trust.
    pub roots: Option<PathBuf>,
}

impl DatabaseServer {
    /// Reads a URL of PostgreSQL, MySQL or MariaDB, with or without `jdbc:`.
    pub fn of_url(url: &str, roots: Option<PathBuf>) -> Option<Self> {
        let url = reqwest::Url::parse(url.trim_start_matches("jdbc:")).ok()?;
        let is_postgres = url.scheme().starts_with("postgres");
        Some(Self {
            is_postgres,
            host: url.host_str()?.trim_matches(['[', ']']).to_owned(),
            port: url.port().unwrap_or(if is_postgres { 5432 } else { 3306 }),
            roots,
        })
    }

    /// False for a server on this machine, whose connections don't change. It sends no credentials.
    pub async fn has_trusted_certificate(self) -> bool {
        if is_this_machine(&self.host) {
            return false;
        }
        if !self.is_postgres {
            let server = MysqlServer {
                ssl_mode: MysqlSslMode::Verified,
                roots: self.roots,
                ..MysqlServer::new(&self.host, self.port)
            };
            // The driver can't stop after the handshake. Only a server that has passed it gets to refuse the empty user.
            return match server.connect().await {
                Err(SinkError::Mysql(mysql_async::Error::Server(error))) => {
                    matches!(error.code, 1045 | 1698)
                }
                connected => connected.is_ok(),
            };
        }
        let tls = TlsConfig {
            mode: SslMode::VerifyFull,
            sni_hostname: Some(self.host.clone()),
            ca_pem_path: self.roots,
            client_cert_pem_path: None,
            client_key_pem_path: None,
        };
        let handshake = async {
            let socket = tokio::net::TcpStream::connect((&*self.host, self.port))
                .await
                .ok()?;
            pgwire_replication::tls::rustls::maybe_upgrade_to_tls(socket, &tls, &self.host)
                .await
                .ok()
        };
        matches!(
            tokio::time::timeout(CONNECT_MAX_WAIT, handshake).await,
            Ok(Some(_))
        )
    }
}
