//! TLS for connectors whose options name Java's keystores.

use mainstem_plugin::{Context, Error};
use mainstem_security::http::{Trust, uses_tls};
use mainstem_security::tls::{TlsConnector, TlsSettings};
use reqwest::Url;

const PROPERTIES: [&str; 5] = [
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.key.password",
];

/// Whom an HTTP client for these URLs trusts. It reads the stores only if it needs them.
pub fn trust(context: &Context, options: [&str; 5], urls: &[Url]) -> Result<Trust<'static>, Error> {
    match uses_tls(urls) {
        true => connector(context, options).map(Trust::Stores),
        false => Ok(Trust::Nobody),
    }
}

/// Reads the stores. `options` has the connector's name for each of [`PROPERTIES`].
pub fn connector(context: &Context, options: [&str; 5]) -> Result<TlsConnector, Error> {
    let mut given = Vec::new();
    for (property, option) in PROPERTIES.into_iter().zip(options) {
        let value = match context.config.text(option) {
            "" => continue,
            path if property.ends_with(".location") => {
                context.files.permit(option, path)?.display().to_string()
            }
            password => password.to_owned(),
        };
        given.push((property, value));
    }
    let settings = TlsSettings::read(|wanted| {
        let found = given.iter().find(|(property, _)| *property == wanted);
        found.map(|(_, value)| value.clone())
    });
    TlsConnector::new(&settings).map_err(Error::fatal)
}
