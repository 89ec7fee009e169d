//! Tells a worker of Connect which connectors the definitions declare, and stores its reports on them.

use std::collections::BTreeMap;
use std::time::Instant;

use mainstem_client::{ClientError, Cluster, ClusterOptions, LogTable, SecretKeys, TableError};
use mainstem_jobs::limits::LOOK;
use mainstem_plugin::Properties;
use mainstem_syntax::statement::ObjectKind;

use super::report::{JobReport, Reporter};
use crate::catalog::definitions::{DEFINITIONS, Definition, format, secrets};
use crate::jobs::connector_options::properties;

/// The source of a database, or a sink of one.
#[derive(Clone, Debug)]
pub struct DeclaredConnector {
    pub name: String,
    pub is_source: bool,
    pub properties: Properties,
    pub owner: Option<String>,
    /// See [`JobReport::run`].
    pub run: (u64, u64),
    pub is_paused: bool,
    /// True if its task must only clean up.
    pub is_dropped: bool,
    /// Why it can't run. It then has no options.
    pub obstacle: Option<String>,
}

/// Follows the definitions.
pub struct ConnectorWatch {
    cluster: Cluster,
    table: LogTable,
    keys: SecretKeys,
    /// With the position of the table.
    declared: (i64, Vec<DeclaredConnector>),
    reporter: Reporter,
    /// When counters were last published.
    counted: Instant,
}

impl ConnectorWatch {
    /// Waits until there are definitions.
    pub async fn open(options: ClusterOptions) -> Result<Self, TableError> {
        let cluster = Cluster::connect(options).await?;
        while cluster.find_topic(DEFINITIONS).await?.is_none() {
            tokio::time::sleep(LOOK).await;
        }
        Ok(Self {
            table: LogTable::open(&cluster, DEFINITIONS).await?,
            declared: (-1, Vec::new()),
            reporter: Reporter::new(&cluster),
            counted: Instant::now(),
            keys: SecretKeys::default(),
            cluster,
        })
    }

    /// The connectors, and an offset of the definitions that they include.
    pub async fn declared(&mut self) -> Result<(i64, Vec<DeclaredConnector>), TableError> {
        let position = self.table.position()?;
        if position != self.declared.0 {
            let all = self.table.read(|entries| {
                Vec::from_iter(
                    entries
                        .iter()
                        .filter_map(|(name, stored)| decode(name, stored)),
                )
            });
            if all
                .iter()
                .any(|(_, it)| it.clone().unseal(&self.keys).lacks_secrets())
            {
                self.keys
                    .merge(&self.cluster.secret_keys(SecretKeys::default()).await?);
            }
            let all = all
                .into_iter()
                .map(|(name, it)| declared(name, it.unseal(&self.keys)));
            self.declared = (position, all.collect());
        }
        Ok(self.declared.clone())
    }

    /// Waits for a change after this offset.
    pub async fn changed(&self, offset: i64) -> Result<(), TableError> {
        self.table.changed(offset).await.map(drop)
    }

    /// Takes the reports on all connectors of this worker.
    pub async fn publish(
        &mut self,
        reports: BTreeMap<String, JobReport>,
    ) -> Result<(), ClientError> {
        let with_counters = self.counted.elapsed() >= LOOK;
        if with_counters {
            self.counted = Instant::now();
        }
        self.reporter.publish(reports, with_counters).await
    }
}

fn decode(name: &[u8], stored: &[u8]) -> Option<(String, Definition)> {
    // This spares the node the decoding of every view after each change.
    let is_candidate = str::from_utf8(stored).ok()?.contains(r#""connector""#);
    let definition = is_candidate.then(|| format::decode(stored));
    Some((
        str::from_utf8(name).ok()?.to_owned(),
        definition.filter(Definition::is_connector)?,
    ))
}

fn declared(name: String, definition: Definition) -> DeclaredConnector {
    let obstacle = (definition.lacks_secrets()).then(|| secrets::missing_key(&name).to_string());
    let properties = properties(&name, &definition)
        .ok()
        .filter(|_| obstacle.is_none());
    DeclaredConnector {
        is_source: definition.kind() == ObjectKind::Source,
        // Without options, its task fails.
        properties: properties.unwrap_or_default(),
        run: definition.run(),
        is_paused: definition.is_paused,
        is_dropped: definition.is_dropped_connector(),
        owner: definition.owner,
        obstacle,
        name,
    }
}
