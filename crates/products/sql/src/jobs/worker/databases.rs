//! Lets a session follow the databases whose tables views or sinks read. Without one, that costs nothing.

use std::collections::BTreeSet;
use std::convert::Infallible;

use futures::future::LocalBoxFuture;
use mainstem_client::ClusterOptions;
use mainstem_syntax::error::SqlError;
use tokio::sync::watch;

use crate::catalog::definitions::Catalog;
use crate::limits::MIGRATION_LOOK;

/// The names of their sources.
pub(super) type ReadDatabases = watch::Sender<BTreeSet<String>>;
pub(crate) type Follow =
    fn(ClusterOptions, BTreeSet<String>) -> LocalBoxFuture<'static, Result<Infallible, SqlError>>;

/// During a rolling upgrade, it names none, because a worker of release 0.5 couldn't run their views with the new types.
pub(super) fn announce(databases: &ReadDatabases, catalog: &Catalog) {
    let tables = catalog
        .all()
        .filter(|it| it.1.is_inferred() && catalog.is_migrated());
    let now =
        BTreeSet::from_iter(tables.filter_map(|it| Some(catalog.database_of(it.0)?.to_owned())));
    if *databases.borrow() != now {
        databases.send_replace(now);
    }
}

pub(super) async fn follow(
    options: ClusterOptions,
    mut databases: watch::Receiver<BTreeSet<String>>,
    follow: Follow,
) -> Infallible {
    loop {
        let sources = databases.borrow_and_update().clone();
        tokio::select! {
            Ok(()) = databases.changed() => {}
            Err(error) = follow(options.clone(), sources.clone()), if !sources.is_empty() => {
                tracing::debug!(%error, "the types of captured tables can't be followed now");
                tokio::time::sleep(MIGRATION_LOOK).await;
            }
            else => std::future::pending().await,
        }
    }
}
