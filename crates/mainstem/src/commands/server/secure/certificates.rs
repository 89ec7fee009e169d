//! The authority and the certificate of a node with `--secure`.
//!
//! Invariant: the authority never changes by itself, because every client has a copy. The node's certificate may change at any time: the listeners
//! notice the new file.

use std::collections::BTreeSet;
use std::net::{IpAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use mainstem_security::sasl::random_bytes;
use mainstem_security::tls::{GenerateError, Generated};
use mainstem_stdx::Secret;

use super::files::{self, AUTHORITY, AUTHORITY_KEY, KEYSTORE};
use crate::failure::Failure;
use crate::limits::RENEWAL_INTERVAL;

pub(super) struct Certificates {
    pub(super) dir: PathBuf,
    /// True if this start created the authority.
    pub(super) is_new: bool,
    authority: Generated,
    /// From the configuration. The machine's own names are added.
    hosts: Vec<String>,
}

impl Certificates {
    pub(super) fn open(dir: PathBuf, hosts: Vec<String>) -> Result<Self, Failure> {
        files::make_private(&dir)?;
        let stored = files::read(&dir, AUTHORITY_KEY)?;
        let authority = match stored.as_deref().and_then(split) {
            Some(authority) => authority,
            None if stored.is_none() && !dir.join(AUTHORITY).exists() => new_authority(&dir)?,
            None => {
                return Err(Failure::with_hint(
                    format!(
                        "{} is missing or damaged",
                        dir.join(AUTHORITY_KEY).display()
                    ),
                    format!(
                        "restore it   ·   or delete {AUTHORITY_KEY} and {AUTHORITY}; then every client needs the new {AUTHORITY}"
                    ),
                ));
            }
        };
        files::write(&dir, AUTHORITY, &authority.certificate)?;
        let is_new = stored.is_none();
        let certificates = Self {
            dir,
            is_new,
            authority,
            hosts,
        };
        certificates.renew(SystemTime::now())?;
        Ok(certificates)
    }

    /// The host names and addresses for the certificate.
    pub(super) fn names(&self) -> Vec<String> {
        let machine = rustix::system::uname();
        let machine = machine.nodename().to_string_lossy();
        let hosts = ["localhost", "127.0.0.1", "::1", &machine].into_iter();
        let hosts = hosts.chain(self.hosts.iter().map(String::as_str));
        let mut names: BTreeSet<String> = hosts.filter_map(normal).collect();
        names.extend(routed_addresses().map(|address| address.to_string()));
        names.into_iter().collect()
    }

    /// Returns true if the certificate was replaced.
    fn renew(&self, now: SystemTime) -> Result<bool, Failure> {
        let names = self.names();
        let stored = files::read(&self.dir, KEYSTORE)?;
        let stored = stored.as_deref().and_then(split);
        if stored.is_some_and(|stored| self.authority.covers(&stored.certificate, &names, now)) {
            return Ok(false);
        }
        let issued = self.authority.issue(&names, now).map_err(failed)?;
        files::write(&self.dir, KEYSTORE, &joined(&issued))?;
        Ok(true)
    }

    pub(super) fn renew_in_background(self) -> std::io::Result<()> {
        let keep_fresh = move || loop {
            std::thread::sleep(RENEWAL_INTERVAL);
            match self.renew(SystemTime::now()) {
                Ok(false) => {}
                Ok(true) => tracing::info!("renewed the node's certificate"),
                Err(failure) => tracing::error!(
                    cause = failure.parts().0,
                    "can't renew the node's certificate; clients fail once it expires"
                ),
            }
        };
        let thread = std::thread::Builder::new().name("renewal".to_owned());
        thread.spawn(keep_fresh).map(drop)
    }
}

fn new_authority(dir: &Path) -> Result<Generated, Failure> {
    // A client may trust several nodes, and finds their authorities by name.
    let name = format!("Mainstem CA {:08x}", u32::from_be_bytes(random_bytes()));
    let authority = Generated::authority(&name, SystemTime::now()).map_err(failed)?;
    files::write(dir, AUTHORITY_KEY, &joined(&authority))?;
    Ok(authority)
}

fn joined(generated: &Generated) -> String {
    format!("{}{}", generated.key.reveal(), generated.certificate)
}

fn split(text: &str) -> Option<Generated> {
    let (key, certificate) = text.split_at(text.find("-----BEGIN CERTIFICATE")?);
    key.contains("PRIVATE KEY").then(|| Generated {
        certificate: certificate.to_owned(),
        key: Secret::new(key),
    })
}

/// A host as a certificate spells it. `None` if no client can connect to it.
fn normal(host: &str) -> Option<String> {
    let is_letter = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    match host.parse::<IpAddr>() {
        Ok(address) => (!address.is_unspecified()).then(|| address.to_string()),
        Err(_) => (!host.is_empty() && host.chars().all(is_letter)).then(|| host.to_lowercase()),
    }
}

/// The addresses from which this machine reaches other networks. Connecting a UDP socket only looks up the route; it sends nothing.
fn routed_addresses() -> impl Iterator<Item = IpAddr> {
    let routes = [("0.0.0.0:0", "192.0.2.1:9"), ("[::]:0", "[2001:db8::1]:9")];
    routes.into_iter().filter_map(|(any, far)| {
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(far).ok()?;
        Some(socket.local_addr().ok()?.ip())
    })
}

fn failed(error: GenerateError) -> Failure {
    Failure::no(error.to_string())
}

#[cfg(test)]
mod tests;
