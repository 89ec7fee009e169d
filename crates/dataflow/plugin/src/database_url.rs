//! Turns the URL of a database, as a hosting service prints it, into the options of a source or of the JDBC sink.
//!
//! A part that refers to a secret stays as it is. A URL that is one such reference is read by the worker, after it has resolved it.

use percent_encoding::percent_decode_str;

use crate::Properties;

/// The option with a URL that only the worker can read.
pub const DATABASE_URL: &str = "mainstem.sql.url";

/// Parameters that only tune another driver or its pool, as [`plain`] spells them.
const IGNORED: &str = "allowpublickeyretrieval applicationname charset connectionlimit connecttimeout gssencmode keepalives keepalivescount \
    keepalivesidle keepalivesinterval pgbouncer pooltimeout reconnect sockettimeout sslnegotiation statementcachesize supa targetsessionattrs \
    uselibpqcompat";

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    #[error("the url needs a user, a host and a database")]
    Incomplete,
    /// The name could be the rest of a password, so the message lacks it.
    #[error(
        "the url has an unknown parameter; use sslmode, sslrootcert, sslcert or sslkey, and encode special characters of the password"
    )]
    Parameter,
}

struct Url {
    is_postgres: bool,
    user: String,
    password: String,
    host: String,
    port: String,
    database: String,
    parameters: Vec<(String, String)>,
}

/// `class` is `postgres-source`, `mysql-source` or `jdbc-sink`.
pub fn url_options(text: &str, class: &str) -> Result<Properties, UrlError> {
    let mut url = Url::parse(text.trim()).ok_or(UrlError::Incomplete)?;
    url.normalize();
    match (class, url.is_postgres) {
        _ if [&url.user, &url.host, &url.database].contains(&&String::new()) => {
            Err(UrlError::Incomplete)
        }
        ("postgres-source", true) | ("mysql-source", false) => url.of_source(),
        ("jdbc-sink", _) => Ok(url.of_sink()),
        _ => Err(UrlError::Incomplete),
    }
}

impl Url {
    fn parse(text: &str) -> Option<Self> {
        let decoded = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let (scheme, rest) = text.trim_start_matches("jdbc:").split_once("://")?;
        // SQLAlchemy adds its driver, as in `postgresql+psycopg`.
        let (is_postgres, usual_port) = match split_outside(scheme, '+').0 {
            "postgres" | "postgresql" => (true, "5432"),
            "mysql" | "mysql2" | "mariadb" => (false, "3306"),
            _ => return None,
        };
        let (login, rest) = match text.starts_with("jdbc:") {
            true => ("", rest),
            false => rest.rsplit_once('@').unwrap_or(("", rest)),
        };
        let (user, password) = split_outside(login, ':');
        let (rest, query) = split_outside(rest, '?');
        let (address, database) = split_outside(rest, '/');
        let (host, port) = match address.strip_prefix('[') {
            Some(rest) => rest
                .split_once(']')
                .map(|it| (it.0, it.1.trim_start_matches(':')))?,
            None => split_outside(address, ':'),
        };
        let pairs = query.split_terminator('&').map(|it| split_outside(it, '='));
        Some(Self {
            is_postgres,
            user: decoded(user),
            password: decoded(password),
            host: decoded(host),
            port: if port.is_empty() { usual_port } else { port }.to_owned(),
            database: decoded(database),
            parameters: pairs.map(|it| (decoded(it.0), decoded(it.1))).collect(),
        })
    }

    /// Gives the parameters of other drivers our names. No demand for security is dropped.
    fn normalize(&mut self) {
        let (mut mode, mut implied, mut verifies) = (None, None, false);
        for (name, value) in std::mem::take(&mut self.parameters) {
            match (&*plain(&name), &*value) {
                ("user", _) => self.user = value,
                ("password", _) => self.password = value,
                ("sslmode", "allow") => mode = Some("prefer".to_owned()),
                ("sslmode", "no-verify") => mode = Some("require".to_owned()),
                ("sslmode", _) => mode = Some(value),
                // We can't bind a login to its channel. A verified certificate also rules out a man in the middle.
                ("channelbinding", "require")
                | ("sslrootcert", "system")
                | ("sslaccept", "strict") => {
                    verifies = true;
                }
                ("ssl", "true" | "1" | r#"{"rejectUnauthorized":true}"#) => {
                    implied = Some("verify-full");
                }
                ("sslaccept", "accept_invalid_certs") => implied = Some("require"),
                ("channelbinding", "prefer" | "disable") => {}
                ("schema", _) => self.parameters.push(("currentSchema".to_owned(), value)),
                ("sslca", _) => self.parameters.push(("sslrootcert".to_owned(), value)),
                (plain, _) if IGNORED.split(' ').any(|it| it == plain) => {}
                _ => self.parameters.push((name, value)),
            }
        }
        let mode = verifies.then(|| "verify-full".to_owned()).or(mode);
        let mode = mode.or(implied.map(str::to_owned));
        (self.parameters).extend(mode.map(|it| ("sslmode".to_owned(), it)));
    }

    fn of_source(self) -> Result<Properties, UrlError> {
        let only = format!("^{}$", self.database.replace('$', "[$]"));
        let mut options = properties([
            ("database.hostname", self.host),
            ("database.port", self.port),
            ("database.user", self.user),
            ("database.password", self.password),
        ]);
        options.extend(match self.is_postgres {
            true => properties([("database.dbname", self.database)]),
            false => properties([
                ("database.include.list", only),
                ("topic.default.schema", self.database),
            ]),
        });
        for (name, value) in self.parameters {
            let (name, value) = match (&*plain(&name), self.is_postgres) {
                ("sslmode", false) if value == "require" => {
                    ("ssl.mode".to_owned(), "required".to_owned())
                }
                ("sslmode", false) if value == "prefer" => {
                    ("ssl.mode".to_owned(), "preferred".to_owned())
                }
                ("sslmode", false) => ("ssl.mode".to_owned(), value),
                (name @ ("sslmode" | "sslrootcert" | "sslcert" | "sslkey"), _) => {
                    (name.to_owned(), value)
                }
                // A source captures every schema, and has its own settings for its sessions.
                ("currentschema" | "options", true) => continue,
                _ => return Err(UrlError::Parameter),
            };
            options.insert(format!("database.{name}"), value);
        }
        Ok(options)
    }

    fn of_sink(self) -> Properties {
        let scheme = match self.is_postgres {
            true => "postgresql",
            false => "mysql",
        };
        let host = match self.host.contains("::") {
            true => format!("[{}]", self.host),
            false => self.host,
        };
        let url = format!("jdbc:{scheme}://{host}:{}/{}", self.port, self.database);
        let mut options = properties([
            ("connection.url", url),
            ("connection.user", self.user),
            ("connection.password", self.password),
        ]);
        let parameters = self.parameters.into_iter();
        options.extend(parameters.map(|(name, value)| (format!("connection.{name}"), value)));
        options
    }
}

fn properties<const N: usize>(pairs: [(&str, String); N]) -> Properties {
    Properties::from(pairs.map(|(name, value)| (name.to_owned(), value)))
}

/// `ssl-mode`, `ssl_mode` and `sslMode` are the same parameter.
fn plain(name: &str) -> String {
    name.to_lowercase().replace(['-', '_'], "")
}

/// Splits at the first separator that isn't inside a reference such as `${env:NAME}`.
fn split_outside(text: &str, separator: char) -> (&str, &str) {
    let is_outside = |(at, _): &(usize, &str)| text[..*at].rfind("${") <= text[..*at].rfind('}');
    let found = text.match_indices(separator).find(is_outside);
    found.map_or((text, ""), |(at, _)| (&text[..at], &text[at + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_urls_of_hosted_databases_become_options() {
        // The values are in the order of the options' names.
        for (class, text, wanted) in [
            ("postgres-source", "postgres://a@h/d", "d|h||5432|a"),
            (
                "postgres-source",
                "postgresql://a%40b:p%2F@ss@[::1]:7/d",
                "d|::1|p/@ss|7|a@b",
            ),
            (
                "postgres-source",
                "postgres://${env:U}:${file:/a/b:k}@${env:H}:${env:P}/d",
                "d|${env:H}|${file:/a/b:k}|${env:P}|${env:U}",
            ),
            (
                "postgres-source",
                "postgresql://a:p@h/d?sslmode=require&channel_binding=require",
                "d|h|p|5432|verify-full|a",
            ),
            (
                "postgres-source",
                "postgresql+psycopg://a:p@h/d?schema=public&connect_timeout=9&application_name=x&options=endpoint%3De",
                "d|h|p|5432|a",
            ),
            (
                "postgres-source",
                "jdbc:postgresql://h/d?user=a@b&password=p&sslmode=require",
                "d|h|p|5432|require|a@b",
            ),
            (
                "mysql-source",
                "mysql://a:p@h/d?ssl-mode=REQUIRED",
                "h|^d$|p|3306|REQUIRED|a|d",
            ),
            (
                "mysql-source",
                "mysql://a:p@h/d?sslaccept=strict",
                "h|^d$|p|3306|verify-full|a|d",
            ),
            (
                "jdbc-sink",
                "postgres://a:p@h/d?schema=s&channel_binding=require",
                "s|p|verify-full|jdbc:postgresql://h:5432/d|a",
            ),
            (
                "postgres-source",
                "postgres://a@h/d?sslmod=require",
                "Parameter",
            ),
            ("postgres-source", "postgres://h/d", "Incomplete"),
            ("postgres-source", "postgres://a@h", "Incomplete"),
            ("postgres-source", "mysql://a@h/d", "Incomplete"),
        ] {
            let found = match url_options(text, class) {
                Ok(options) => Vec::from_iter(options.into_values()).join("|"),
                Err(error) => format!("{error:?}"),
            };
            assert_eq!(found, wanted, "{text}");
        }
    }
}
