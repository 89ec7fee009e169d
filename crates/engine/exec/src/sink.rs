//! Copies a topic to a sink: a database, a lake on disk, or whatever a connector reaches.

mod connected;
mod direct;
mod earlier;
mod ends;
mod lake_catalog;
mod lake_form;
mod last_records;
mod options;
mod plan;
mod records;
mod refill;
mod server;
#[cfg(test)]
mod tests;
mod versions;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::arrow::error::ArrowError;
use mainstem_access::Permissions;
use mainstem_jobs::{JobError, JobHost, JobStatus};
use mainstem_plugin::Guarantee;
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_security::Files;
use mainstem_sinks::{
    Changes, IcebergOptions, LakeForm, RowLayout, SinkError, TableAt, TableCopyJob, is_promotion,
};

use self::connected::{Connected, Connection};
use self::direct::Direct;
pub use self::earlier::EarlierRows;
pub use self::lake_catalog::LakeCatalog;
use self::plan::{Plan, System};
pub use self::refill::SinkRequest;
use self::server::Server;
use crate::grants::job_grants;
use crate::secret::{Reference, SecretUrl};
use futures::future::LocalBoxFuture;
use mainstem_rows::scalar::calendar::cast_in_utc;
use mainstem_rows::schema::{ColumnType, Domain, TopicSchema};
use mainstem_views::decode::{RowDecoder, SchemaWidening};

/// Where a job writes.
#[derive(Clone, Debug)]
pub enum Destination {
    Topic(String),
    Table {
        system: &'static str,
        table: String,
        guarantee: Guarantee,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Target {
    Sqlite {
        path: PathBuf,
        table: String,
    },
    Server {
        server: Server,
        url: SecretUrl,
        table: String,
    },
    Iceberg(IcebergOptions),
    Other(Box<Plan>),
}

/// The definition of a sink.
#[derive(Clone, Debug)]
pub struct SinkJob {
    name: String,
    pub from: TopicSchema,
    is_history: bool,
    lake_form: LakeForm,
    target: Target,
    /// A PEM file with the certificates that a sink to a database server trusts.
    roots: Option<PathBuf>,
    /// How often rows are committed.
    interval: Duration,
    /// True if a new sink may write to a target that has rows.
    keeps_rows: bool,
    refills: bool,
    /// True if a new table in PostgreSQL gets `timestamptz` columns.
    has_zoned_times: bool,
    request: SinkRequest,
    is_settled: Arc<AtomicBool>,
    /// See `Definition::narrower`.
    pub narrower: Vec<(String, ColumnType)>,
    /// See [`mainstem_sinks::default_ssl_mode`].
    pub verifies_tls: bool,
    /// See [`TableCopyJob::upstream`].
    pub upstream: Vec<mainstem_sinks::CapturedTable>,
    /// Set if the columns were guessed, and may still become wider.
    pub outgrowth: Option<SchemaWidening>,
    pub dead_letters: String,
    /// The pause between two scheduled comparisons.
    pub reconcile: Option<Duration>,
}

impl SinkJob {
    /// True if another sink writes to the same table.
    pub fn has_same_table(&self, other: &Self) -> bool {
        match (&self.target, &other.target) {
            (
                Target::Server { url, table, .. },
                Target::Server {
                    url: other_url,
                    table: other_table,
                    ..
                },
            ) => table == other_table && url.database() == other_url.database(),
            (Target::Other(own), Target::Other(other)) => own.has_same_table(other),
            (own, other) => own == other,
        }
    }

    /// True if it writes to PostgreSQL, MySQL or MariaDB.
    pub fn has_database_server(&self) -> bool {
        matches!(self.target, Target::Server { .. })
    }

    /// True if it appends lines to a file.
    pub fn is_file(&self) -> bool {
        matches!(&self.target, Target::Other(plan) if plan.system == System::File)
    }

    /// The table that it writes to, if that is in a lake on disk.
    pub fn lake(&self) -> Option<&IcebergOptions> {
        match &self.target {
            Target::Iceberg(options) => Some(options),
            Target::Sqlite { .. } | Target::Server { .. } | Target::Other(_) => None,
        }
    }

    /// The name of the table that it writes to.
    pub fn table(&self) -> String {
        match self.destination() {
            Destination::Table { table: name, .. } | Destination::Topic(name) => name,
        }
    }

    /// The table that it writes to. The URL is left out, because it may contain a password.
    pub fn destination(&self) -> Destination {
        let (system, table) = match &self.target {
            Target::Sqlite { table, .. } => ("sqlite", table.clone()),
            Target::Server { server, table, .. } => (server.name(), table.clone()),
            Target::Iceberg(lake) => ("iceberg", format!("{}.{}", lake.namespace, lake.table)),
            Target::Other(plan) => (plan.system.name(), plan.table.clone()),
        };
        Destination::Table {
            system,
            table,
            guarantee: self.guarantee(),
        }
    }

    /// Whether a column of its target can get a wider type.
    pub fn can_widen(&self, old: &ColumnType, new: &ColumnType) -> bool {
        let is_promotion = || is_promotion(&old.arrow(), &new.arrow());
        match &self.target {
            Target::Iceberg(_) => new.is_nested() || is_promotion(),
            Target::Other(plan) if plan.system == System::Rest => is_promotion(),
            // An index would go on cutting off fractions, and ClickHouse's columns keep their types.
            Target::Other(plan) => !matches!(plan.system, System::Search | System::ClickHouse),
            Target::Sqlite { .. } | Target::Server { .. } => true,
        }
    }

    /// What a crash can do to its rows.
    pub fn guarantee(&self) -> Guarantee {
        match &self.target {
            Target::Other(plan) => plan.guarantee,
            _ => Guarantee::ExactlyOnce,
        }
    }

    /// The path that its worker must be allowed to use: what it writes, or else the first file that it reads.
    pub fn file(&self) -> Option<PathBuf> {
        match &self.target {
            Target::Sqlite { path, .. } => Some(path.clone()),
            Target::Iceberg(options) => Some(options.warehouse.clone()),
            Target::Other(plan) if plan.system == System::File => Some(PathBuf::from(&plan.table)),
            Target::Other(plan) if plan.catalog_folder.is_some() => plan.catalog_folder.clone(),
            Target::Server { .. } | Target::Other(_) => {
                self.secrets().into_iter().find_map(|secret| match secret {
                    Reference::File(path) => Some(path),
                    Reference::Variable(_) => None,
                })
            }
        }
    }

    /// The secrets and certificates that it reads on the machine where it runs.
    pub fn secrets(&self) -> Vec<Reference> {
        let roots = self.roots.clone().map(Reference::File);
        match &self.target {
            Target::Server { url, .. } => url.references().cloned().chain(roots).collect(),
            Target::Other(plan) => plan.references().cloned().collect(),
            Target::Sqlite { .. } | Target::Iceberg(_) => Vec::new(),
        }
    }

    fn copy_job(&self, topic_id: String) -> TableCopyJob {
        let narrower = self.narrower.iter();
        TableCopyJob {
            name: self.name.clone(),
            topic: self.from.topic.clone(),
            refills: self.refills && self.request.refills_from.as_ref() == Some(&topic_id),
            topic_id,
            upstream: self.upstream.clone(),
            narrower: narrower
                .map(|(name, it)| (name.clone(), it.flat().portable().arrow()))
                .collect(),
        }
    }

    /// The server of its database, if this machine has the secrets of its URL.
    pub fn database_server(&self, files: &Files) -> Option<mainstem_sinks::DatabaseServer> {
        let Target::Server { url, .. } = &self.target else {
            return None;
        };
        let roots = self
            .roots
            .as_deref()
            .map(|it| files.permit_path(it))
            .transpose()
            .ok()?;
        mainstem_sinks::DatabaseServer::of_url(&url.resolve(files).ok()?, roots)
    }

    /// Runs again at each retry, so it notices new links.
    fn table_at(&self, files: &Files) -> Result<TableAt, SinkError> {
        let permit = |path: &Path| files.permit_path(path).map_err(SinkError::Forbidden);
        Ok(match &self.target {
            Target::Sqlite { path, table } => TableAt::Sqlite {
                path: permit(path)?,
                table: table.clone(),
            },
            Target::Server { server, url, table } => {
                let roots = self.roots.as_deref().map(permit).transpose()?;
                let url = url.resolve(files)?;
                let url = if self.verifies_tls {
                    url
                } else {
                    mainstem_sinks::with_optional_tls(&url)
                };
                server.table(&url, roots, table)?
            }
            Target::Iceberg(table) => TableAt::Lake {
                table: table.clone(),
                files: files.clone(),
                form: self.lake_form.clone(),
            },
            Target::Other(_) => unreachable!("a connector opens its target itself"),
        })
    }

    /// A database gets the declared columns. A history also gets the origin of each row.
    /// Both get nested values as JSON text.
    fn layout(&self) -> RowLayout {
        let mut flat = self.from.clone();
        for column in &mut flat.columns {
            column.column_type = column.column_type.flat().portable();
        }
        let all = flat.arrow();
        let count = match self.is_history {
            true => all.fields().len(),
            false => self.from.columns.len(),
        };
        let fields = all.fields().iter().take(count);
        let fields = fields.enumerate().map(|(at, field)| {
            let own = self.from.columns.get(at).map(|it| &it.column_type);
            let is_local = own == Some(&Domain::LocalTimestamp.into());
            let data_type = match field.data_type() {
                DataType::Timestamp(unit, _) if self.has_zoned_times && !is_local => {
                    DataType::Timestamp(*unit, Some("+00:00".into()))
                }
                other => other.clone(),
            };
            let field = Field::new(field.name(), data_type, true);
            let is_database = matches!(self.target, Target::Server { .. } | Target::Sqlite { .. });
            match own.filter(|it| !it.is_nested() && is_database) {
                Some(own) if *own != own.portable() => own.label(field),
                _ => field,
            }
        });
        RowLayout {
            schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
            primary_key: self.from.primary_key.clone(),
        }
    }

    /// Copies records until the job is stopped.
    ///
    /// The future is boxed, so the loop over the records is compiled here, with optimisation.
    pub fn run(
        self,
        shared: (JobHost, Registry),
        files: Files,
        owner: Permissions,
        status: Arc<JobStatus>,
    ) -> LocalBoxFuture<'static, Result<(), JobError>> {
        Box::pin(self.copy(shared, files, owner, status))
    }

    async fn copy(
        self,
        (host, registry): (JobHost, Registry),
        files: Files,
        owner: Permissions,
        status: Arc<JobStatus>,
    ) -> Result<(), JobError> {
        let job = mainstem_jobs::Job {
            dead_letters: Str::from(&self.dead_letters),
            ..mainstem_jobs::Job::new(&self.name, &[&self.from.topic])
        };
        let mut log = host.log(|all| all.working_for(&owner, job_grants(&job)));
        let connections = log.connections().clone();
        if let Target::Other(plan) = &self.target {
            let to = Connection {
                id: job.id(),
                plan,
                connector: plan.system.connector(),
                records: self.records(plan),
                interval: self.interval,
                keeps_rows: self.keeps_rows,
                registry: &registry,
                files: &files,
                sink: Some((&self, &connections)),
            };
            let versions = || versions::SinkVersions::new(&self, (&connections, &registry));
            let sink = || Connected::new(&to, self.decoder(), versions());
            return mainstem_jobs::run_sink(&mut log, &job, sink, &status).await;
        }
        let sink = || Direct::new(&self, (&connections, &registry), &files);
        mainstem_jobs::run_sink(&mut log, &job, sink, &status).await
    }

    /// With `existing.rows = 'keep'`, the table may have rows that aren't from the topic.
    fn applies_truncates(&self) -> bool {
        self.from.format.is_debezium() && !self.keeps_rows
    }

    fn decoder(&self) -> RowDecoder {
        let mut decoder = RowDecoder::new(self.rows());
        decoder.outgrowth.clone_from(&self.outgrowth);
        decoder
    }

    /// The rows to copy. If the target can't hold a NULL in a key, such rows are dead letters.
    fn rows(&self) -> TopicSchema {
        let mut rows = self.from.clone();
        let holds_null = match &self.target {
            Target::Sqlite { .. } | Target::Server { .. } => true,
            Target::Other(plan) if plan.system != System::Rest => plan.system != System::ClickHouse,
            Target::Iceberg(_) | Target::Other(_) => self.lake_form.has_null_keys,
        };
        if !self.is_history && !holds_null {
            for at in &rows.primary_key {
                if let Some(column) = rows.columns.get_mut(*at) {
                    column.nullable = false;
                }
            }
        }
        rows
    }

    fn visible(&self, changes: Changes) -> Result<Changes, ArrowError> {
        let schema = self.layout().schema;
        let mut columns = Vec::new();
        for (values, field) in changes.rows.columns().iter().zip(schema.fields()) {
            columns.push(cast_in_utc(
                &mainstem_rows::encode::flattened(values)?,
                field.data_type(),
            )?);
        }
        let rows = RecordBatch::try_new(schema, columns)?;
        Ok(Changes { rows, ..changes })
    }
}

/// Why a sink's declaration may not fit the records, and what its target warns of.
fn warning(decoder: &RowDecoder, of_target: Option<String>) -> Option<String> {
    let all = decoder.all_doubts(false).into_iter().chain(of_target);
    all.reduce(|all, next| format!("{all}; {next}"))
}
