//! Topics as tables: the node keeps an Iceberg sink for each topic that sets `mainstem.table`.

use std::convert::Infallible;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use mainstem_broker::{RunningNode, TopicTable};
use mainstem_connect::{Connect, DeclaredConnectors, DeclaredIn, KEPT_PARTITION_BY, KeptConnector};
use mainstem_sql::Files;
use tokio::sync::watch;

use crate::limits::{TABLES_CHECK, TABLES_PAUSE};

/// Follows the topics of a node.
pub(crate) struct Tables {
    /// The options that tell new connectors where the lake is. Empty if the node shares no folder.
    lake: Vec<(&'static str, String)>,
    /// On a node with logins, the lake's folder. The users of this machine must not read there what the ACLs deny them.
    private: Option<PathBuf>,
    wanted: Box<dyn Fn() -> (i64, Vec<TopicTable>) + Send + Sync>,
    changes: watch::Receiver<()>,
}

impl Tables {
    pub(crate) fn new(node: &RunningNode, lake: Option<String>, files: &Files) -> Self {
        let lake = lake_options(lake, files).unwrap_or_default();
        let folder = lake.iter().find_map(|(_, place)| local_folder(place));
        Self {
            private: folder
                .filter(|_| node.authority().is_some())
                .and_then(|folder| files.permit_path(folder).ok()),
            lake,
            wanted: Box::new(node.follow_tables()),
            changes: node.metadata_changes(),
        }
    }

    /// Without tables, this wakes only when the metadata changes.
    async fn keep(mut self, connect: Option<&Connect>) -> Infallible {
        let (mut is_idle, mut reported) = (false, None);
        loop {
            let (offset, tables) = (self.wanted)();
            if !is_idle || !tables.is_empty() {
                let problem = self.store(connect, offset, &tables).await;
                if let Some(problem) = problem
                    .as_ref()
                    .filter(|_| problem != reported && !tables.is_empty())
                {
                    tracing::warn!(
                        "a topic with mainstem.table gets no table from this node: {problem}"
                    );
                }
                is_idle = tables.is_empty() && problem.is_none();
                reported = problem;
            }
            tokio::select! {
                Ok(()) = self.changes.changed() => tokio::time::sleep(TABLES_PAUSE).await,
                () = tokio::time::sleep(TABLES_CHECK), if !is_idle => {}
                else => std::future::pending().await,
            }
        }
    }

    /// Returns why a table has no connector.
    async fn store(
        &self,
        connect: Option<&Connect>,
        offset: i64,
        tables: &[TopicTable],
    ) -> Option<String> {
        let Some(connect) = connect else {
            return tables
                .first()
                .map(|_| "Connect is off; give it an address with --connect HOST:PORT".to_owned());
        };
        if let Some(folder) = self.private.as_ref().filter(|_| !tables.is_empty()) {
            // An existing folder keeps its mode. If this fails, so does the connector, and its status has the cause.
            let _ = DirBuilder::new().recursive(true).mode(0o700).create(folder);
        }
        let named = |table: &TopicTable| {
            (
                format!("table-{}", table.topic),
                connector(table, &self.lake),
            )
        };
        let connectors = tables.iter().map(named).collect();
        let kept = DeclaredConnectors {
            declared_in: DeclaredIn::Metadata,
            offset,
            connectors,
        };
        match connect.keep(&kept).await {
            Ok(taken) => taken
                .first()
                .map(|name| format!("another connector has the name {name}; delete it")),
            Err(error) => Some(error.to_string()),
        }
    }
}

/// A worker beside the cluster has no `tables`. A node without Connect can only warn.
pub(crate) async fn keep(tables: Option<Tables>, connect: Option<&Connect>) -> Infallible {
    match tables {
        Some(tables) => tables.keep(connect).await,
        None => std::future::pending().await,
    }
}

fn lake_options(lake: Option<String>, files: &Files) -> Option<Vec<(&'static str, String)>> {
    const WAREHOUSE: &str = "iceberg.catalog.warehouse";
    // The connectors must find their tables after a start in another directory.
    let absolute = |path: &Path| Some(std::path::absolute(path).ok()?.to_str()?.to_owned());
    let usual = absolute(&match files {
        Files::Below(shared) => shared.first()?.join("lake"),
        Files::Anywhere => "lake".into(),
    })?;
    Some(match lake {
        None => vec![(WAREHOUSE, usual)],
        Some(url) if url.starts_with("file:") => vec![(WAREHOUSE, url)],
        Some(url) if url.contains("://") => {
            let catalog = format!("jdbc:sqlite:{usual}/catalog.db");
            vec![(WAREHOUSE, url), ("iceberg.catalog.uri", catalog)]
        }
        Some(folder) => vec![(WAREHOUSE, absolute(folder.as_ref())?)],
    })
}

/// The folder of a warehouse on this machine. `None` for a bucket, which has rights of its own.
fn local_folder(warehouse: &str) -> Option<&Path> {
    let path = Path::new(warehouse.strip_prefix("file:").unwrap_or(warehouse));
    path.is_absolute().then_some(path)
}

fn connector(table: &TopicTable, lake: &[(&'static str, String)]) -> KeptConnector {
    const AUTO: &str = "io.mainstem.AutoConverter";
    const COLUMNS: &str = "iceberg.tables.columns";
    // No two topics differ only in dots and underscores.
    let name = format!("topics.{}", table.topic.replace('.', "_"));
    let (is_upsert, ids) = if table.is_upsert {
        ("true", "_key")
    } else {
        ("false", "")
    };
    let fixed = [
        (
            "connector.class",
            "org.apache.iceberg.connect.IcebergSinkConnector",
        ),
        ("topics", &table.topic),
        ("iceberg.control.commit.interval-ms", &table.commit_ms),
        ("iceberg.tables.default-id-columns", ids),
        (KEPT_PARTITION_BY, &table.partition_by),
        ("iceberg.tables.record-columns-enabled", "true"),
        ("iceberg.tables.upsert-mode-enabled", is_upsert),
    ];
    let defaults = [
        ("errors.tolerance", "all"),
        (
            "header.converter",
            "org.apache.kafka.connect.converters.ByteArrayConverter",
        ),
        ("iceberg.tables", &name),
        ("iceberg.tables.auto-create-enabled", "true"),
        ("key.converter", AUTO),
        ("value.converter", AUTO),
    ];
    let lake = lake.iter().map(|(name, value)| (*name, value.as_str()));
    let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    // Connect would resolve a placeholder in the name of a field. JSON has another spelling for its first character.
    let columns = table.columns.iter().map(|it| it.replace('$', "\\u0024"));
    let columns = columns.map(|it| (COLUMNS.to_owned(), it));
    KeptConnector {
        fixed: fixed.map(owned).into_iter().chain(columns).collect(),
        optional: &[COLUMNS],
        defaults: defaults.into_iter().chain(lake).map(owned).collect(),
        owner: None,
        is_paused: None,
    }
}
