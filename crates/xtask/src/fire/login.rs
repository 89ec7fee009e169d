//! How each kind of client reaches the nodes, with TLS and a login if the cluster is secured.

use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::network;
use super::sandbox::{DIR, tool};
use super::schedule::Host;
use crate::bench::lean::Connection;
use crate::bench::wire;

const USER: &str = "admin";
/// API keys with their versions.
const SASL_HANDSHAKE: (i16, i16) = (17, 1);
const SASL_AUTHENTICATE: (i16, i16) = (36, 1);

/// The default is for a cluster without security.
#[derive(Debug, Default, Clone)]
pub struct Login(Option<Secret>);

#[derive(Debug, Clone)]
struct Secret {
    password: String,
    tls: Arc<ClientConfig>,
}

impl Login {
    /// Copies what the first node has written into its data directory, because a fault may wipe that.
    pub fn of_admin(data: &str) -> Result<Self> {
        let file = "admin.librdkafka.properties";
        tool(&format!("cp {data}/ca.pem {data}/{file} {DIR}"))?;
        let text = std::fs::read_to_string(format!("{DIR}/{file}"))?;
        let mut lines = text.lines();
        let password = lines.find_map(|it| it.strip_prefix("sasl.password="));
        let password = password.context("admin has a password")?.to_owned();
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(
            &std::fs::read(authority())?,
        )?)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth()
            .into();
        Ok(Self(Some(Secret { password, tls })))
    }

    /// For a command of `mainstem`.
    pub fn apply(&self, command: &mut Command) {
        if let Some(Secret { password, .. }) = &self.0 {
            command.env("MAINSTEM_USER", USER);
            command.env("MAINSTEM_PASSWORD", password);
            command.env("MAINSTEM_CA", authority());
        }
    }

    /// For librdkafka.
    pub fn properties(&self) -> String {
        let lines = self.0.as_ref().map(|Secret { password, .. }| {
            format!(
                "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.username={USER}\nsasl.password={password}\nssl.ca.location={}\n",
                authority()
            )
        });
        lines.unwrap_or_default()
    }

    /// For the probe. If the login fails, the node closes the connection.
    pub fn open(&self, socket: TcpStream) -> Result<Connection> {
        let Some(Secret { password, tls }) = &self.0 else {
            return Ok(socket.into());
        };
        let tls = ClientConnection::new(tls.clone(), socket.peer_addr()?.ip().into())?;
        let mut connection = Connection::from(StreamOwned::new(tls, socket));
        connection.ask(&wire::frame(SASL_HANDSHAKE, |it| wire::string(it, "PLAIN")))?;
        let token = format!("\0{USER}\0{password}");
        connection.ask(&wire::frame(SASL_AUTHENTICATE, |frame| {
            frame.extend((token.len() as i32).to_be_bytes());
            frame.extend(token.as_bytes());
        }))?;
        Ok(connection)
    }

    /// Returns the status of a node's page, and its text. Without a response, the status is 0.
    pub fn get(&self, host: Host, path: &str) -> Result<(u16, String)> {
        self.call(network::for_http(host), path, &["-m", "2"])
    }

    /// As [`Self::get`], for any service. `options` are curl's.
    pub fn call(&self, address: SocketAddr, path: &str, options: &[&str]) -> Result<(u16, String)> {
        let mut curl = Command::new("curl");
        curl.args(["-qs", "--noproxy", "*", "-w", "%{http_code}"])
            .args(options);
        if let Some(Secret { password, .. }) = &self.0 {
            curl.args([
                "--cacert",
                &authority(),
                "-u",
                &format!("{USER}:{password}"),
            ]);
        }
        let scheme = if self.0.is_some() { "https" } else { "http" };
        curl.arg(format!("{scheme}://{address}{path}"));
        let mut text = String::from_utf8(curl.output().context("install curl")?.stdout)?;
        let status = text.split_off(text.len().saturating_sub(3)).parse()?;
        Ok((status, text))
    }

    /// Returns a metric of a node, if the node responds and has it.
    pub fn gauge(&self, host: Host, name: &str) -> Result<Option<f64>> {
        let (_, page) = self.get(host, "/metrics")?;
        let mut lines = page.lines();
        Ok(lines.find_map(|it| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()))
    }
}

fn authority() -> String {
    format!("{DIR}/ca.pem")
}
