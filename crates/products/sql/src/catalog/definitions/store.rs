//! Reads and changes the topic of definitions.

use std::time::Duration;

use mainstem_client::{Cluster, LogTable, SecretKeys, TableError};
use mainstem_jobs::upgrade::{self, UpgradeBlocker};
use mainstem_stdx::Backoff;
use mainstem_syntax::error::{SqlError, Unavailable};

use super::{Catalog, Change, DEFINITIONS, Definition, format, migration, unreadable};

const ONLY_ADMINS: &str = "only admins may read the definitions; others log in and let the node run their SQL: mainstem sql --console-url URL";

/// The pause after somebody else has changed the definitions.
const RETRY: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(500));

/// The stored definitions, and the way to change them.
#[derive(Debug)]
pub(crate) struct Definitions {
    cluster: Cluster,
    /// `None` while the topic doesn't exist: it is created with the first definition.
    table: Option<LogTable>,
    /// The last one that was read, with the position of the table then.
    known: Option<(i64, Catalog)>,
    keys: SecretKeys,
}

impl Definitions {
    pub(crate) fn new(cluster: Cluster) -> Self {
        Self {
            cluster,
            table: None,
            known: None,
            keys: SecretKeys::default(),
        }
    }

    /// All definitions that are stored now.
    pub(crate) async fn catalog(&mut self) -> Result<Catalog, SqlError> {
        self.read().await.map_err(|error| match error.cluster {
            Some(Unavailable::Denied) => error.hint(ONLY_ADMINS),
            _ => error,
        })
    }

    /// A table fails for good if its topic is truncated.
    fn drop_if_failed(&mut self) {
        if self.table.take_if(|it| it.position().is_err()).is_some() {
            self.known = None;
        }
    }

    async fn read(&mut self) -> Result<Catalog, SqlError> {
        self.drop_if_failed();
        if let Some(table) = &self.table {
            table.refresh().await.map_err(failed)?;
        } else if self.cluster.find_topic(DEFINITIONS).await?.is_some() {
            let table = LogTable::open(&self.cluster, DEFINITIONS).await;
            self.table = Some(table.map_err(failed)?);
        }
        let Some(table) = &self.table else {
            return Ok(Catalog::default());
        };
        let position = table.position().map_err(failed)?;
        self.known.take_if(|it| it.0 != position);
        if let Some((_, known)) = &self.known {
            return Ok(known.clone());
        }
        let catalog = Catalog::read(&self.cluster, table, &mut self.keys).await?;
        self.known = Some((position, catalog.clone()));
        Ok(catalog)
    }

    /// Decides on the newest definitions and stores the changes. If somebody else changes them meanwhile, it decides again.
    pub(crate) async fn change(
        &mut self,
        decide: impl AsyncFnMut(&Catalog) -> Result<Vec<Change>, SqlError>,
    ) -> Result<(), SqlError> {
        self.write(decide, false).await
    }

    /// Migrates the definitions of an earlier release, unless a node or a worker still runs it. Returns that obstacle.
    pub(crate) async fn migrate(&mut self) -> Result<Option<UpgradeBlocker>, SqlError> {
        let catalog = self.catalog().await?;
        if catalog.is_migrated() {
            return Ok(None);
        }
        let blocker = upgrade::check(&self.cluster).await.err();
        // Without the mark, workers of release 0.5 don't group their views, and would share out the jobs differently.
        if blocker.is_none() || catalog.format.is_none() {
            let migrates = blocker.is_none();
            let decide = async |catalog: &Catalog| {
                let is_due = migrates && !catalog.is_migrated();
                Ok(if is_due {
                    migration::migrated(catalog)
                } else {
                    Vec::new()
                })
            };
            self.write(decide, migrates).await?;
            if migrates && !catalog.is_unused() {
                tracing::info!(
                    "the SQL definitions were migrated, so earlier releases can't read them any more"
                );
            }
        }
        Ok(blocker)
    }

    async fn write(
        &mut self,
        mut decide: impl AsyncFnMut(&Catalog) -> Result<Vec<Change>, SqlError>,
        migrates: bool,
    ) -> Result<(), SqlError> {
        self.drop_if_failed();
        let table = match &mut self.table {
            Some(table) => table,
            none => {
                let table = LogTable::create(&self.cluster, DEFINITIONS, &[]).await;
                none.insert(table.map_err(failed)?)
            }
        };
        let mut backoff = Backoff::new(RETRY.0, RETRY.1);
        loop {
            let mut writer = table.claim(DEFINITIONS).await.map_err(failed)?;
            let catalog = Catalog::read(&self.cluster, table, &mut self.keys).await?;
            let changes = decide(&catalog).await?;
            let is_first = catalog.format.is_none() && catalog.is_unused();
            let is_current = catalog.is_migrated()
                || migrates
                || (is_first && Box::pin(starts_current(&self.cluster)).await);
            let version = if is_current {
                format::VERSION
            } else {
                format::PREVIOUS
            };
            let has_secrets = changes
                .iter()
                .any(|(_, new)| new.as_ref().is_some_and(Definition::has_secrets));
            let keys = match is_current && has_secrets {
                true => self.cluster.sealing_keys().await?,
                false => SecretKeys::default(),
            };
            // Dropped definitions have left passwords too.
            if migrates && !catalog.is_migrated() && !is_first {
                self.cluster.compact_soon(DEFINITIONS).await?;
            }
            let mut values = Vec::new();
            for (name, new) in &changes {
                catalog.check_readable(name)?;
                let old = table.get(name.as_bytes());
                let value = new
                    .as_ref()
                    .map(|new| format::encode(&new.clone().seal(&keys), old.as_deref(), version));
                values.push(
                    value
                        .transpose()
                        .map_err(|cause| unreadable(name, &cause))?,
                );
            }
            let names = changes.iter().map(|(name, _)| name.as_bytes());
            let mut entries: Vec<_> = names.zip(values.iter().map(Option::as_deref)).collect();
            let mark = format::mark(version);
            if catalog.format < Some(version.0) {
                entries.push((format::MARK, Some(&mark)));
            }
            match writer.write(&entries).await {
                Err(TableError::Fenced { .. }) => {
                    let chance = u64::from(std::process::id());
                    tokio::time::sleep(backoff.next(chance)).await;
                }
                written => return written.map_err(failed),
            }
        }
    }
}

/// Whether the first definition of a cluster gets this release's format. Otherwise a worker migrates it later.
async fn starts_current(cluster: &Cluster) -> bool {
    // The creation of the topic makes all workers join.
    matches!(
        upgrade::check(cluster).await,
        Ok(()) | Err(UpgradeBlocker::ChangingTeam)
    )
}

fn failed(error: TableError) -> SqlError {
    match error {
        TableError::Request(error) => error.into(),
        error => SqlError::new(error.to_string()),
    }
}
