//! The URLs of MySQL's and MariaDB's JDBC drivers.

use mainstem_plugin::{Files, InvalidOption, Properties};
use mainstem_sinks::{MysqlServer, MysqlSslMode};

use super::{OPTION, problem};

/// Parameters that only tune the Java drivers, or that concern reading.
const IGNORED: &[&str] = &[
    "allowMultiQueries",
    "allowPublicKeyRetrieval",
    "autoReconnect",
    "cachePrepStmts",
    "characterEncoding",
    "nullCatalogMeansCurrent",
    "nullDatabaseMeansCurrent",
    "permitMysqlScheme",
    "prepStmtCacheSize",
    "prepStmtCacheSqlLimit",
    "rewriteBatchedStatements",
    "tinyInt1isBit",
    "useBulkStmts",
    "useLegacyDatetimeCode",
    "useServerPrepStmts",
    "useUnicode",
    "zeroDateTimeBehavior",
];

pub(crate) struct MysqlUrl {
    server: MysqlServer,
    roots: Option<String>,
    /// The client's certificate and key.
    identity: Option<(String, String)>,
}

impl MysqlUrl {
    pub(super) fn read(
        scheme: &str,
        address: &str,
        mut parameters: Properties,
        verifies_tls: bool,
    ) -> Result<Self, InvalidOption> {
        let expected = format!("expected jdbc:{scheme}://HOST:PORT/DATABASE, with one host");
        let server = MysqlServer::from_url(&format!("{scheme}:{address}"), None);
        let mut server = server.map_err(|_| problem(&expected))?;
        server.ssl_mode = mode_of_flags(scheme, &mut parameters)
            .unwrap_or(MysqlSslMode::default_for(&server.host, verifies_tls));
        let identity = match ["sslcert", "sslkey"].map(|name| parameters.remove(name)) {
            [Some(certificate), Some(key)] => Some((certificate, key)),
            [None, None] => None,
            _ => return Err(problem("sslcert and sslkey need each other")),
        };
        let mut roots = None;
        for (name, value) in parameters {
            match &*name {
                "user" => server.user = value,
                "password" => server.password = Some(value),
                "sslMode" | "sslmode" => {
                    let mode = MysqlSslMode::parse(&value);
                    server.ssl_mode = mode.map_err(|error| problem(&error.to_string()))?;
                }
                "sslrootcert" | "serverSslCert" => roots = Some(value),
                "serverTimezone" | "connectionTimeZone" if value == "UTC" => {}
                name if IGNORED.contains(&name) => {}
                // The name could be the rest of a password that contains `&`.
                _ => {
                    return Err(problem(
                        "a parameter or connection.* option isn't supported; use only user, password, sslMode, sslrootcert, sslcert, sslkey and serverTimezone=UTC",
                    ));
                }
            }
        }
        Ok(Self {
            server,
            roots,
            identity,
        })
    }

    pub(crate) fn permit(mut self, files: &Files) -> Result<MysqlServer, InvalidOption> {
        let permit = |path: String| files.permit(OPTION, &path);
        self.server.roots = self.roots.map(permit).transpose()?;
        if let Some((certificate, key)) = self.identity {
            self.server.identity = Some((permit(certificate)?, permit(key)?));
        }
        Ok(self.server)
    }
}

/// The mode that the older parameters ask for. `sslMode` wins over them.
fn mode_of_flags(scheme: &str, parameters: &mut Properties) -> Option<MysqlSslMode> {
    let mut flag = |name: &str| {
        let value = parameters.remove(name)?.to_ascii_lowercase();
        Some(!matches!(&*value, "false" | "no" | "0"))
    };
    let uses = flag("useSSL").or(flag("useSsl"));
    let [requires, verifies, trusts] = [
        "requireSSL",
        "verifyServerCertificate",
        "trustServerCertificate",
    ]
    .map(|name| flag(name) == Some(true));
    // To MySQL's driver, `useSSL=true` is only a preference.
    let is_demanded = scheme == "mariadb" && uses == Some(true);
    match uses {
        Some(false) => Some(MysqlSslMode::Disabled),
        _ if verifies || (is_demanded && !trusts) => Some(MysqlSslMode::Verified),
        _ if requires || is_demanded => Some(MysqlSslMode::Required),
        _ if trusts => Some(MysqlSslMode::Preferred),
        _ => None,
    }
}
