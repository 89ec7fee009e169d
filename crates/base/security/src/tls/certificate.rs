//! What a certificate states about its holder. Nothing here verifies it.

use std::net::IpAddr;

use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::subject;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// As Java prints it: `CN=alice,O=Example`.
    pub subject: String,
    /// Host names in lower case, and addresses.
    pub alternative_names: Vec<String>,
    /// The end of its validity, in seconds since 1970.
    pub not_after: i64,
    common_name: Option<String>,
}

impl Certificate {
    /// Reads a certificate in DER.
    pub fn parse(der: &[u8]) -> Option<Self> {
        let parsed = x509(der)?;
        let names = parsed.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|names| &names.value.general_names);
        let common_name = parsed.subject().iter_common_name().last();
        Some(Self {
            subject: subject::print(parsed.subject().as_raw())?,
            alternative_names: names.filter_map(host).collect(),
            not_after: parsed.validity().not_after.timestamp(),
            common_name: common_name
                .and_then(|name| name.as_str().ok())
                .map(str::to_ascii_lowercase),
        })
    }

    /// Whether a Java client accepts this certificate for a host. Without any host name among the alternative names, the common name counts.
    pub fn covers(&self, host: &str) -> bool {
        if let Ok(address) = host.parse::<IpAddr>() {
            return self.alternative_names.contains(&address.to_string());
        }
        let host = host.to_ascii_lowercase();
        let matches = |name: &String| match name.strip_prefix("*.") {
            Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest == domain),
            None => *name == host,
        };
        let names = self.alternative_names.iter();
        let mut names = names
            .filter(|name| name.parse::<IpAddr>().is_err())
            .peekable();
        match names.peek() {
            Some(_) => names.any(matches),
            None => self.common_name.as_ref().is_some_and(matches),
        }
    }
}

pub(super) fn x509(der: &[u8]) -> Option<X509Certificate<'_>> {
    match X509Certificate::from_der(der) {
        Ok(([], parsed)) => Some(parsed),
        _ => None,
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress(bytes) => {
            let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}
