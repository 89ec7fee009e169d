//! Names of hosts, in headers and URLs.

use std::net::IpAddr;

use axum::http::uri::Authority;

/// The name or address in a `Host` header, in lower case.
pub(crate) fn host_name(host: &str) -> Option<String> {
    let authority: Authority = host.parse().ok().filter(|_| !host.contains('@'))?;
    Some(
        authority
            .host()
            .trim_matches(['[', ']'])
            .to_ascii_lowercase(),
    )
}

pub(crate) fn is_local(name: &str) -> bool {
    name == "localhost" || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
