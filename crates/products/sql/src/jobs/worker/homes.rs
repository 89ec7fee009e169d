//! Ties each sink with local files to one machine of a cluster.
//!
//! Invariant: a node opens the files of a sink only after the definition has a home, and only if the node has that home.

use mainstem_client::Cluster;
use mainstem_security::{Home, Site};
use mainstem_syntax::error::SqlError;

use crate::catalog::definitions::{Catalog, Change, Definition, Definitions};

/// The home that this worker must store before it starts a job.
pub(super) fn missing(site: &Site, job: &Definition) -> Option<Home> {
    check(site, job).ok()?;
    site.home_of(job.file().filter(|_| job.home().is_none())?)
}

/// Fails if the files of a job are on another machine.
pub(super) fn check(site: &Site, job: &Definition) -> Result<(), String> {
    let elsewhere = job.home_in(site).filter(|home| !site.has(home));
    elsewhere.map_or(Ok(()), |home| Err(home.absence()))
}

/// Stores a home for each of these sinks, unless another node was faster.
pub(super) async fn store(
    cluster: &Cluster,
    site: &Site,
    sinks: &[String],
) -> Result<(), SqlError> {
    let decide = async |catalog: &Catalog| {
        let changes = sinks.iter().filter_map(|name| settle(site, name, catalog));
        Ok(changes.collect())
    };
    Definitions::new(cluster.clone()).change(decide).await
}

fn settle(site: &Site, name: &str, catalog: &Catalog) -> Option<Change> {
    let sink = catalog.get(name)?;
    let own = missing(site, sink)?;
    // Two tables of one database or lake belong together.
    let shared = catalog
        .jobs()
        .into_iter()
        .find_map(|(_, other)| other.home().filter(|_| other.file() == sink.file()));
    let mut settled = sink.clone();
    settled.sink_mut()?.home = Some(shared.cloned().unwrap_or(own));
    Some((name.to_owned(), Some(settled)))
}
