//! Product code builds HTTP clients in one place, so that all follow one policy for proxies, trust and addresses.

use super::Finding;

const POLICY: &str = "crates/base/security/src/http.rs";
/// The calls of reqwest that build a client, or that override the policy.
const CALLS: [&str; 10] = [
    "Client::builder(",
    "Client::new()",
    "Client::default(",
    "ClientBuilder::new(",
    "ClientBuilder::default(",
    "reqwest::get(",
    "reqwest::Proxy",
    ".no_proxy(",
    ".dns_resolver(",
    ".use_preconfigured_tls(",
];

pub(super) fn check(path: &str, source: &str) -> Vec<Finding> {
    let is_product =
        path.contains("/src/") && !path.ends_with("tests.rs") && !path.starts_with("crates/xtask/");
    if !is_product || path == POLICY || !source.contains("reqwest") {
        return Vec::new();
    }
    let lines = (1..).zip(source.lines());
    let found = lines.filter(|(_, line)| CALLS.iter().any(|call| line.contains(call)));
    let what = "build an HTTP client with `mainstem_security::http::client`";
    found
        .map(|(number, _)| Finding::new(format!("{path}:{number}"), what))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_policy_and_tests_build_a_client() {
        for (path, count) in [
            ("crates/a/src/b.rs", 1),
            ("crates/a/tests/it/b.rs", 0),
            (POLICY, 0),
        ] {
            let found = check(path, "use reqwest::Client;\nClient::new();");
            assert_eq!(found.len(), count, "{path}");
        }
    }
}
