//! Whether a connection to a database verifies the server's certificate, if its URL doesn't say.

use mainstem_security::is_this_machine;

/// The `sslmode` for a host, by a name that PostgreSQL and MySQL accept. `verifies` is false for a connection that was stored before
/// verification became the default, until [`crate::DatabaseServer::has_trusted_certificate`] was true.
pub fn default_ssl_mode(host: &str, verifies: bool) -> &'static str {
    match verifies && !is_this_machine(host) {
        true => "verify-full",
        false => "prefer",
    }
}
