//! Pipelines to start from. The binary contains the files of the repository's `templates` folder.

use crate::Folder;

/// The path and the text of each file. A path starts with the name of its template.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/templates.rs"));

/// A complete pipeline that shows one pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Template {
    pub name: &'static str,
    pub summary: &'static str,
}

impl Template {
    pub const STARTER: Self = Self {
        name: "starter",
        summary: "One topic, one view, one sink and their tests",
    };
    pub const ORDERS_PAYMENTS: Self = Self {
        name: "orders-payments",
        summary: "Joins orders and payments into a live table and a lake",
    };
    pub const CDC_TO_WAREHOUSE: Self = Self {
        name: "cdc-to-warehouse",
        summary: "Follows PostgreSQL or MariaDB into Iceberg and SQLite",
    };
    pub const DATABASE_REPORT: Self = Self {
        name: "database-report",
        summary: "Captures a whole database in one statement, and keeps a report",
    };
    pub const MICROSERVICE_FANOUT: Self = Self {
        name: "microservice-fanout",
        summary: "An outbox, one topic and three independent services",
    };
    pub const ANOMALY_DETECTION: Self = Self {
        name: "anomaly-detection",
        summary: "Counts clicks per minute, and alerts on error spikes",
    };
    pub const FRAUD_FEATURES: Self = Self {
        name: "fraud-features",
        summary: "Features for each customer, a score from Python, and a training set",
    };
    pub const SEMANTIC_SEARCH: Self = Self {
        name: "semantic-search",
        summary: "Keeps embeddings of a PostgreSQL table in pgvector",
    };
    pub const ALL: [Self; 8] = [
        Self::STARTER,
        Self::ORDERS_PAYMENTS,
        Self::CDC_TO_WAREHOUSE,
        Self::DATABASE_REPORT,
        Self::MICROSERVICE_FANOUT,
        Self::ANOMALY_DETECTION,
        Self::FRAUD_FEATURES,
        Self::SEMANTIC_SEARCH,
    ];

    pub fn find(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|template| template.name == name)
    }

    /// The path in the folder and the text of each file.
    pub fn files(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        FILES.iter().filter_map(move |(path, text)| {
            let (template, path) = path.split_once('/')?;
            (template == self.name).then_some((path, *text))
        })
    }

    pub fn folder(self) -> Folder {
        Folder::from_files(self.files())
    }
}
