//! Whom an HTTP client trusts, and where it logs in. The clients of registries, Connect, consoles and `/metrics` share this.
//!
//! Invariant: a password goes only to the servers that it was given for, and never unencrypted to another machine.

use std::net::IpAddr;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Certificate, ClientBuilder, Url, redirect};
use rustls::client::ResolvesClientCert;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};

/// By default, a client trusts the system's certificate authorities and doesn't log in.
#[derive(Clone, Debug, Default)]
pub struct HttpSecurity {
    /// Trusted in addition to those of the system.
    authorities: Vec<CertificateDer<'static>>,
    /// Servers with their `Authorization` headers.
    logins: Vec<(Url, HeaderValue)>,
    /// The client certificate and its key.
    keystore: Option<Arc<dyn ResolvesClientCert>>,
}

impl HttpSecurity {
    /// Also trusts a certificate authority, given as DER.
    pub fn trust(&mut self, der: &[u8]) {
        self.authorities.push(der.to_vec().into());
    }

    /// Logs in with a client certificate, if the keystore has one, at servers that get no password.
    pub fn present(&mut self, keystore: Arc<dyn ResolvesClientCert>) {
        self.keystore = keystore.has_certs().then_some(keystore);
    }

    /// Logs in at these servers with `user:password`. `urls` has one URL, or several with commas. The first login for a server counts.
    pub fn log_in(&mut self, urls: &str, user_info: &str) {
        let urls = urls
            .split(',')
            .filter_map(|url| Url::parse(url.trim()).ok());
        let logins = urls.filter(is_private).map(|url| (url, basic(user_info)));
        self.logins.extend(logins);
    }

    /// Starts a client that sends requests only to these URLs.
    pub fn client(&self, urls: &[Url]) -> ClientBuilder {
        let mut builder = reqwest::Client::builder()
            // Loading the system's certificates takes longer than a request.
            .tls_built_in_root_certs(urls.iter().any(|url| url.scheme() == "https"))
            .no_proxy();
        if let Some(keystore) = self.keystore_for(urls) {
            let tls = self.tls_with(keystore.clone());
            return builder
                .use_preconfigured_tls(tls)
                .redirect(redirect::Policy::none());
        }
        // With rustls, this only copies the bytes. A damaged certificate fails when the client is built.
        for authority in self
            .authorities
            .iter()
            .flat_map(|der| Certificate::from_der(der))
        {
            builder = builder.add_root_certificate(authority);
        }
        match self.login_for(urls) {
            Some(login) => builder
                .default_headers(HeaderMap::from_iter([(AUTHORIZATION, login.clone())]))
                .redirect(redirect::Policy::none()),
            None => builder,
        }
    }

    /// A server with passwords may not know the certificate's authority, and would then fail the handshake.
    fn keystore_for(&self, urls: &[Url]) -> Option<&Arc<dyn ResolvesClientCert>> {
        let has_password =
            self.login_for(urls).is_some() || urls.iter().any(|url| url.password().is_some());
        let has_tls = urls.iter().any(|url| url.scheme() == "https");
        self.keystore.as_ref().filter(|_| has_tls && !has_password)
    }

    /// Trusts the same servers as a client without a certificate. reqwest's own identities can't use a key that is already loaded.
    fn tls_with(&self, keystore: Arc<dyn ResolvesClientCert>) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots.add_parsable_certificates(self.authorities.iter().cloned());
        ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .expect("the default provider has the default versions")
            .with_root_certificates(roots)
            .with_client_cert_resolver(keystore)
    }

    /// The login, if all URLs have the same one.
    fn login_for(&self, urls: &[Url]) -> Option<&HeaderValue> {
        let mut logins = urls.iter().map(|url| {
            let mut known = self.logins.iter();
            let found = known.find(|(server, _)| server.origin() == url.origin());
            found.map(|(_, login)| login)
        });
        let first = logins.next()??;
        logins.all(|login| login == Some(first)).then_some(first)
    }
}

/// True if nobody on the network can read a request to this URL.
fn is_private(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    url.scheme() == "https" || host == "localhost" || address.is_ok_and(|ip| ip.is_loopback())
}

pub(super) fn basic(user_info: &str) -> HeaderValue {
    let text = format!("Basic {}", BASE64_STANDARD.encode(user_info));
    let mut value = HeaderValue::try_from(text).expect("Base64 is valid in a header");
    value.set_sensitive(true);
    value
}

/// The innermost cause of an error. The outer ones only say "error sending request".
pub fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_goes_only_where_it_belongs() {
        let check = |given: &str, used: &str, is_sent: bool| {
            let mut security = HttpSecurity::default();
            security.log_in(given, "ann:secret");
            let urls: Vec<Url> = used.split(',').map(|url| url.parse().unwrap()).collect();
            assert_eq!(
                security.login_for(&urls).is_some(),
                is_sent,
                "{given} {used}"
            );
            assert!(!format!("{security:?}").contains("Basic"));
        };
        check("https://one:8081", "https://one:8081/subjects", true);
        check("https://one, https://two", "https://two,https://one", true);
        check("http://127.0.0.1:8081", "http://127.0.0.1:8081", true);
        check("http://[::1]:8081", "http://[::1]:8081", true);
        check("http://localhost:8081", "http://localhost:8081", true);
        check("http://one:8081", "http://one:8081", false);
        check(
            "http://localhost.evil.org",
            "http://localhost.evil.org",
            false,
        );
        check("https://one:8081", "http://one:8081", false);
        check("https://one:8081", "https://one:8083", false);
        check("https://one:8081", "http://127.0.0.1:8081", false);
        check("https://one,http://two", "https://one,http://two", false);
    }
}
