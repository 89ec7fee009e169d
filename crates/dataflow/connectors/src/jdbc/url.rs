//! Reads JDBC URLs. They may contain passwords, so no message repeats a value.

mod mysql;

use mainstem_plugin::{Config, Files, InvalidOption, Properties};
use mainstem_sinks::{PostgresServer, ssl_mode};
use percent_encoding::percent_decode_str;
use pgwire_replication::{SslMode, TlsConfig};
use tokio_postgres::config::Host;

use mysql::MysqlUrl;

pub(super) const OPTION: &str = "connection.url";

/// Parameters and `connection.*` options that only tune the Java code.
const IGNORED: &[&str] = &[
    "attempts",
    "backoff.ms",
    "connectTimeout",
    "loginTimeout",
    "prepareThreshold",
    "reWriteBatchedInserts",
    "socketTimeout",
    "stringtype",
    "tcpKeepAlive",
];

pub(super) enum Url {
    Postgres(Box<PostgresUrl>),
    Mysql(Box<MysqlUrl>),
    Sqlite(String),
}

pub(super) struct PostgresUrl {
    server: tokio_postgres::Config,
    host: String,
    mode: SslMode,
    /// The root certificates, and the client's certificate and key.
    files: [Option<String>; 3],
}

impl Url {
    pub(super) fn read(config: &Config) -> Result<Self, InvalidOption> {
        let url = config.text(OPTION).strip_prefix("jdbc:");
        match url.and_then(|url| url.split_once(':')) {
            Some(("postgresql", rest)) => {
                let (address, parameters) = split(rest, config);
                Ok(Self::Postgres(
                    PostgresUrl::read(address, parameters, config.verifies_tls)?.into(),
                ))
            }
            Some((scheme @ ("mysql" | "mariadb"), rest)) => {
                let (address, parameters) = split(rest, config);
                Ok(Self::Mysql(
                    MysqlUrl::read(scheme, address, parameters, config.verifies_tls)?.into(),
                ))
            }
            Some(("sqlite", file)) => Ok(Self::Sqlite(crate::sqlite_file::read(OPTION, file)?)),
            _ => Err(problem(
                "only jdbc:postgresql://HOST:PORT/DATABASE, jdbc:mysql://..., jdbc:mariadb://... and jdbc:sqlite:FILE are supported",
            )),
        }
    }
}

impl PostgresUrl {
    fn read(
        address: &str,
        mut parameters: Properties,
        verifies_tls: bool,
    ) -> Result<Self, InvalidOption> {
        let host = if address.starts_with("//") {
            ""
        } else {
            "//localhost/"
        };
        let mut server: tokio_postgres::Config = format!("postgresql:{host}{address}")
            .parse()
            .map_err(|_| problem("expected jdbc:postgresql://HOST:PORT/DATABASE"))?;
        let host = match server.get_hosts() {
            [Host::Tcp(host)] => host.clone(),
            _ => return Err(problem("the URL must name one host")),
        };
        let default = match parameters.remove("ssl") {
            Some(ssl) if !ssl.eq_ignore_ascii_case("false") => "verify-full",
            Some(_) => "prefer",
            None => mainstem_sinks::default_ssl_mode(&host, verifies_tls),
        };
        let mode = ssl_mode(parameters.remove("sslmode").as_deref().unwrap_or(default));
        let mode = mode.map_err(|error| problem(&error.to_string()))?;
        let files = ["sslrootcert", "sslcert", "sslkey"].map(|name| parameters.remove(name));
        for (name, value) in parameters {
            let options = server.get_options().unwrap_or_default().to_owned();
            match &*name {
                "user" => server.user(value),
                "password" => server.password(value),
                "ApplicationName" => server.application_name(value),
                "options" => server.options(format!("{options} {value}")),
                "currentSchema" => server.options(format!(
                    "{options} -c search_path={}",
                    value.replace(' ', "\\ ")
                )),
                // The name could be the rest of a password that contains `&`.
                _ => {
                    return Err(problem(
                        "a parameter or connection.* option isn't supported; use only user, password, ssl, sslmode, sslrootcert, sslcert, sslkey, currentSchema, options and ApplicationName",
                    ));
                }
            };
        }
        Ok(Self {
            server,
            host,
            mode,
            files,
        })
    }

    pub(super) fn permit(self, files: &Files) -> Result<PostgresServer, InvalidOption> {
        let permit = |path: Option<String>| path.map(|path| files.permit(OPTION, &path));
        let [roots, certificate, key] = self.files.map(permit);
        let tls = TlsConfig {
            mode: self.mode,
            // Without this, `verify-full` refuses IP addresses.
            sni_hostname: Some(self.host),
            ca_pem_path: roots.transpose()?,
            client_cert_pem_path: certificate.transpose()?,
            client_key_pem_path: key.transpose()?,
        };
        Ok(PostgresServer::new(self.server, Some(tls)))
    }
}

/// The address of a URL, and its parameters together with the `connection.*` options.
fn split<'a>(url: &'a str, config: &Config) -> (&'a str, Properties) {
    let (address, query) = url.split_once('?').unwrap_or((url, ""));
    let mut parameters = config.with_prefix("connection.");
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, "true"));
        let value = value.replace('+', " ");
        parameters.insert(
            name.to_owned(),
            percent_decode_str(&value).decode_utf8_lossy().into_owned(),
        );
    }
    parameters.retain(|name, _| name != "url" && !IGNORED.contains(&name.as_str()));
    (address, parameters)
}

fn problem(message: &str) -> InvalidOption {
    InvalidOption::new(OPTION, message)
}
