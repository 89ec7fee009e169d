//! Learns the URLs of a cluster's services from any one of its nodes, and its Kafka address from a console.
//!
//! Members store their URLs in a topic. For the other nodes, we ask the consoles that the user named, or else those at the usual port.
//!
//! Invariants:
//! - A URL that the user chose always wins, unless its file asks for failover.
//! - A learned URL is on a host that the cluster lists as a node, and has TLS if the connection to the cluster has.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use mainstem_monitor::connect::ConnectClient;
use mainstem_monitor::directory::NodeUrls;
use mainstem_monitor::split_urls;
use mainstem_schema::client::{HttpSecurity, RegistryClient};
use mainstem_security::http::{is_confidential, is_loopback_host};
use reqwest::{Method, Url};
use serde_json::Value;
use tokio::time::timeout;

use super::alert;
use crate::cli::Global;
use crate::failure::Failure;
use crate::limits::{DISCOVERY_GRACE, DISCOVERY_TIME};
use crate::output::{say, warn};
use crate::profile::http::Service;

const CONSOLE_PORT: u16 = 8080;

/// A service that a command needs, and the value of its option.
pub(super) type Need<'a> = (Service, Option<&'a str>);

/// Runs a command that needs one service, and no cluster unless the user chose one.
pub(super) async fn using(
    global: &Global,
    need: Need<'_>,
    command: impl AsyncFnOnce(&Global) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let is_local = global.has_default_bootstrap()
        && global.profile.security.is_plaintext()
        && named_console(global, &[]).is_none();
    if is_local || is_chosen(global, need) {
        return command(global).await;
    }
    let global = learn(global, &[need]).await;
    let is_default = global.profile.http().chosen(need.0, need.1).is_none();
    let is_unknown = is_default && global.profile.learned.is_some();
    let host = global
        .bootstrap
        .split(',')
        .next()
        .and_then(|it| it.rsplit_once(':'));
    if is_default && host.is_some_and(|(host, _)| !is_loopback_host(host)) {
        let (option, url) = (need.0.option(), need.0.default_url());
        warn(&format!(
            "the cluster names no {option} now, so this uses {url}, which may belong to another one"
        ));
    }
    command(&global).await.map_err(|failure| match failure {
        Failure::Unreachable { message, .. } if is_unknown => Failure::Unreachable {
            address: None,
            message,
            hint: unknown(need.0),
        },
        other => other,
    })
}

/// What to do if the cluster names no URL of a service.
pub(super) fn unknown(service: Service) -> String {
    format!(
        "The cluster doesn't name its address to this machine and user. A single node, or one of release 0.3, names it only through a console on port {CONSOLE_PORT}. If the service runs, add {} URL.",
        service.option()
    )
}

/// The same options, with what the cluster tells about the services that the user hasn't named. The command reports any failure itself.
pub(super) async fn learn(global: &Global, needs: &[Need<'_>]) -> Global {
    let mut global = global.clone();
    if let Some(console) = named_console(&global, needs) {
        adopt_cluster(&mut global, &console).await;
    }
    learn_urls(&global, needs).await
}

/// Like [`learn`], for a command that has connected already.
pub(super) async fn learn_urls(global: &Global, needs: &[Need<'_>]) -> Global {
    let (mut global, console) = (global.clone(), named_console(global, needs));
    let missing = needs.iter().filter(|need| !is_chosen(&global, **need));
    let missing: Vec<Service> = missing.map(|need| need.0).collect();
    if !missing.is_empty() && global.profile.learned.is_none() {
        let hasty = hasty(&global);
        global.profile.learned = Box::pin(find(&hasty, console.as_deref(), &missing)).await;
    }
    global
}

/// Takes the Kafka address from a console, unless the user chose one. A variable or a file never leads away from a node at the default.
pub(super) async fn adopt_cluster(global: &mut Global, console: &str) {
    let is_confidential = |url: &&str| Url::parse(url).is_ok_and(|it| is_confidential(&it));
    // Otherwise anybody on the network could choose who gets the login.
    let is_trusted =
        global.profile.security.is_plaintext() || split_urls(console).iter().all(is_confidential);
    if !global.has_default_bootstrap() || !is_trusted {
        return;
    }
    let (mut hasty, is_typed) = (hasty(global), global.typed("--console-url").is_some());
    if !is_typed && super::connect(&hasty).await.is_ok() {
        return;
    }
    let me = introduce(&hasty, console).await.unwrap_or_default();
    let Some(address) = me["bootstrap"].as_str() else {
        return;
    };
    address.clone_into(&mut hasty.bootstrap);
    // Behind a tunnel, the console's own address for it may lead nowhere.
    if super::connect(&hasty).await.is_ok() {
        if !is_typed {
            say(
                global,
                &format!("using the console's cluster at {address:?}"),
            );
        }
        address.clone_into(&mut global.bootstrap);
    }
}

/// Where the console that the user named has its node's metrics, if it serves the cluster with this id.
pub(super) async fn console_metrics(
    global: &Global,
    needs: &[Need<'_>],
    id: &str,
) -> Option<String> {
    let (global, mut http) = (&hasty(global), global.profile.http());
    for url in split_urls(&named_console(global, needs)?) {
        http.log_in(url);
        let found = cluster_id(global, &http.security, Service::Console, url).await;
        if found.is_ok_and(|found| found == id) {
            return Some(format!("{}/metrics", url.trim_end_matches('/')));
        }
    }
    None
}

fn hasty(global: &Global) -> Global {
    Global {
        timeout: global.timeout.min(DISCOVERY_TIME),
        ..global.clone()
    }
}

fn is_chosen(global: &Global, (service, option): Need<'_>) -> bool {
    let must_ask =
        option.is_none() && global.profile.fails_over() && global.profile.learned.is_none();
    !must_ask && global.profile.http().chosen(service, option).is_some()
}

fn named_console(global: &Global, needs: &[Need<'_>]) -> Option<String> {
    let option = needs.iter().find(|need| need.0 == Service::Console);
    let variable = std::env::var("MAINSTEM_CONSOLE_URL").ok();
    let option = option.and_then(|need| need.1).or(variable.as_deref());
    global.profile.http().chosen(Service::Console, option)
}

/// `None` if the cluster doesn't respond.
async fn find(
    global: &Global,
    console: Option<&str>,
    services: &[Service],
) -> Option<BTreeMap<Service, String>> {
    let cluster = super::connect(global).await.ok()?;
    let detail = cluster.describe().await.ok()?;
    let nodes = detail.all_nodes().into_iter().filter_map(|(node, _)| {
        let (host, _) = node.address.rsplit_once(':')?;
        Some((node.id, host.trim_matches(['[', ']']).to_owned()))
    });
    let hosts = Hosts {
        by_node: nodes.collect(),
        has_tls: global.profile.security.tls().is_some(),
    };
    let mut stored = BTreeMap::new();
    if !detail.is_lone()
        && let Ok(Ok(read)) = timeout(global.timeout, NodeUrls::read(&cluster)).await
    {
        stored = read;
    }
    stored.retain(|node, _| hosts.by_node.contains_key(node));
    let consoles = match console {
        Some(list) => Vec::from_iter(split_urls(list).into_iter().map(str::to_owned)),
        None => hosts.usual_consoles(&stored),
    };
    let told = consoles.iter().map(|url| urls_of_console(global, url));
    let told = gather(told, Option::is_some, !stored.is_empty()).await;
    let found = services.iter().map(async |&service| {
        let urls = hosts.urls(service, stored.values(), told.iter().flatten());
        Some((service, serving(global, service, urls, &detail.id).await?))
    });
    Some(join_all(found).await.into_iter().flatten().collect())
}

async fn introduce(global: &Global, console: &str) -> Result<Value, Failure> {
    let mut http = global.profile.http();
    http.chosen(Service::Console, Some(console));
    alert::read(global, &http.security, console, "/api/me").await
}

async fn urls_of_console(global: &Global, console: &str) -> Option<NodeUrls> {
    let me = introduce(global, console).await.ok()?;
    let text = |key: &str| me[key].as_str().map(str::to_owned);
    Some(NodeUrls {
        console: Some(console.to_owned()),
        registry: text("registry_url"),
        connect: text("connect_url"),
    })
}

/// The URLs that serve this cluster now, as a list. If none does, those that failed, so that the command's error is about them.
async fn serving(global: &Global, service: Service, urls: Vec<String>, id: &str) -> Option<String> {
    let probes = urls.iter().map(async |url| {
        let mut http = global.profile.http();
        http.log_in(url);
        let found = cluster_id(global, &http.security, service, url).await;
        (url.as_str(), found.ok().map(|found| found == id))
    });
    let probed = gather(probes, |(_, is_ours)| *is_ours == Some(true), false).await;
    let lists = [Some(true), None].map(|wanted| {
        let chosen = probed.iter().filter(|(_, is_ours)| *is_ours == wanted);
        Vec::from_iter(chosen.map(|(url, _)| *url)).join(",")
    });
    lists.into_iter().find(|list| !list.is_empty())
}

async fn cluster_id(
    global: &Global,
    security: &HttpSecurity,
    service: Service,
    url: &str,
) -> Result<String, Failure> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Ok(match service {
        Service::Registry => {
            let client = RegistryClient::secured(url, security)?.with_timeout(global.timeout);
            client.cluster_id().await?.unwrap_or_default()
        }
        Service::Connect => {
            let client = ConnectClient::secured(url, global.timeout, security)?;
            text(&client.call(Method::GET, &[], "", None).await?["kafka_cluster_id"])
        }
        Service::Console | Service::Metrics => {
            text(&alert::read(global, security, url, "/api/cluster").await?["id"])
        }
    })
}

/// The results, fastest first. Once there is a good one, a node that hangs gets only a moment more.
async fn gather<T>(
    requests: impl Iterator<Item: Future<Output = T>>,
    is_good: impl Fn(&T) -> bool,
    mut has_good: bool,
) -> Vec<T> {
    let (mut requests, mut results) = (FuturesUnordered::from_iter(requests), Vec::new());
    loop {
        let max_wait = if has_good {
            DISCOVERY_GRACE
        } else {
            Duration::MAX
        };
        let Ok(Some(result)) = timeout(max_wait, requests.next()).await else {
            return results;
        };
        has_good |= is_good(&result);
        results.push(result);
    }
}

/// The hosts of a cluster's nodes. They decide which URLs may get the login.
struct Hosts {
    by_node: BTreeMap<i32, String>,
    has_tls: bool,
}

impl Hosts {
    /// Where the nodes without stored URLs probably have their consoles.
    fn usual_consoles(&self, stored: &BTreeMap<i32, NodeUrls>) -> Vec<String> {
        let scheme = if self.has_tls { "https" } else { "http" };
        let silent = (self.by_node.iter()).filter(|(node, _)| !stored.contains_key(node));
        // On this machine, any program may listen there, and only a certificate tells them apart.
        let silent = silent.filter(|(_, host)| self.has_tls || !is_loopback_host(host));
        let urls = silent.map(|(_, host)| match host.contains(':') {
            true => format!("{scheme}://[{host}]:{CONSOLE_PORT}"),
            false => format!("{scheme}://{host}:{CONSOLE_PORT}"),
        });
        distinct(urls)
    }

    fn urls<'a>(
        &self,
        service: Service,
        stored: impl Iterator<Item = &'a NodeUrls>,
        told: impl Iterator<Item = &'a NodeUrls>,
    ) -> Vec<String> {
        distinct(stored.chain(told).filter_map(|urls| {
            self.admit(match service {
                Service::Registry => urls.registry.as_deref()?,
                Service::Connect => urls.connect.as_deref()?,
                Service::Console | Service::Metrics => urls.console.as_deref()?,
            })
        }))
    }

    /// The origin of a URL, if it may be used. The rest could hide a second URL after a comma.
    fn admit(&self, url: &str) -> Option<String> {
        let url = Url::parse(url).ok()?;
        let host = url.host_str()?.trim_matches(['[', ']']);
        let is_node = self.by_node.values().any(|node| {
            node.eq_ignore_ascii_case(host) || (is_loopback_host(node) && is_loopback_host(host))
        });
        let is_safe = url.scheme() == "https" || (url.scheme() == "http" && !self.has_tls);
        (is_node && is_safe).then(|| url.origin().ascii_serialization())
    }
}

fn distinct(urls: impl Iterator<Item = String>) -> Vec<String> {
    Vec::from_iter(std::collections::BTreeSet::from_iter(urls))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(names: &[&str], has_tls: bool) -> Hosts {
        let by_node = (1..).zip(names.iter().map(|name| (*name).to_owned()));
        Hosts {
            by_node: by_node.collect(),
            has_tls,
        }
    }

    #[test]
    fn a_learned_url_is_on_a_node_and_keeps_tls() {
        for (node, has_tls, url, expected) in [
            ("a", true, "https://A:81", Some("https://a:81")),
            (
                "a",
                true,
                "https://u:p@a:81/,http://b",
                Some("https://a:81"),
            ),
            ("a", true, "http://a:81", None),
            ("a", true, "https://b:81", None),
            ("a", true, "https://a@b:81", None),
            ("a", false, "http://a:81", Some("http://a:81")),
            ("a", false, "ftp://a:81", None),
            ("a", false, "http://127.0.0.1:81", None),
            (
                "localhost",
                false,
                "http://[::1]:81",
                Some("http://[::1]:81"),
            ),
            ("localhost", true, "http://127.0.0.1:81", None),
        ] {
            let found = hosts(&[node], has_tls).admit(url);
            assert_eq!(found.as_deref(), expected, "{url}");
        }
    }

    #[test]
    fn only_nodes_without_stored_urls_get_a_guess() {
        let stored = BTreeMap::from([(1, NodeUrls::default())]);
        let guess = |has_tls| hosts(&["a", "b", "::1"], has_tls).usual_consoles(&stored);
        assert_eq!(guess(true), ["https://[::1]:8080", "https://b:8080"]);
        assert_eq!(guess(false), ["http://b:8080"]);
    }
}
