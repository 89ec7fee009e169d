//! Tells a worker of Connect which connectors the definitions declare, and stores its reports on them.

use std::collections::BTreeMap;
use std::time::Instant;

use mainstem_client::{ClientError, Cluster, ClusterOptions, LogTable, TableError};
use mainstem_jobs::limits::LOOK;
use mainstem_plugin::Properties;
use mainstem_syntax::statement::ObjectKind;

use super::report::{JobReport, Reporter};
use crate::catalog::definitions::{DEFINITIONS, Definition, format};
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
}

/// Follows the definitions.
pub struct ConnectorWatch {
    table: LogTable,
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
        })
    }

    /// The connectors, and an offset of the definitions that they include.
    pub fn declared(&mut self) -> Result<(i64, Vec<DeclaredConnector>), TableError> {
        let position = self.table.position()?;
        if position != self.declared.0 {
            let all = self.table.read(|entries| {
                Vec::from_iter(
                    entries
                        .iter()
                        .filter_map(|(name, stored)| declared(name, stored)),
                )
            });
            self.declared = (position, all);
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

fn declared(name: &[u8], stored: &[u8]) -> Option<DeclaredConnector> {
    // This spares the node the decoding of every view after each change.
    let is_candidate = str::from_utf8(stored).ok()?.contains(r#""connector""#);
    let definition = is_candidate.then(|| format::decode(stored));
    let (name, definition) = (
        str::from_utf8(name).ok()?,
        definition.filter(Definition::is_connector)?,
    );
    Some(DeclaredConnector {
        name: name.to_owned(),
        is_source: definition.kind() == ObjectKind::Source,
        // Without options, its task fails.
        properties: properties(name, &definition).unwrap_or_default(),
        run: definition.run(),
        is_paused: definition.is_paused,
        is_dropped: definition.is_dropped_connector(),
        owner: definition.owner,
    })
}
