//! Reads the options of `CREATE SINK`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use mainstem_rows::schema::TopicSchema;
use mainstem_sinks::{IcebergOptions, LakeForm, LakeMode};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, WithOptions};

use super::plan::{Plan, System};
use super::refill::{SinkRequest, keyed};
use super::server::Server;
use super::{SinkJob, Target, lake_form};
use crate::limits::LAKE_INTERVAL_MS;
use crate::secret::SecretUrl;

/// The values of the option `connector`.
pub(super) const CONNECTORS: [(&str, Connector); 13] = [
    ("sqlite", Connector::Sqlite),
    ("postgres", Connector::Server(Server::Postgres)),
    ("postgresql", Connector::Server(Server::Postgres)),
    ("mysql", Connector::Server(Server::Mysql)),
    ("mariadb", Connector::Server(Server::Mariadb)),
    ("iceberg", Connector::Iceberg),
    (
        System::ClickHouse.name(),
        Connector::Other(System::ClickHouse),
    ),
    (System::S3.name(), Connector::Other(System::S3)),
    (System::Redis.name(), Connector::Other(System::Redis)),
    (System::Search.name(), Connector::Other(System::Search)),
    (System::File.name(), Connector::Other(System::File)),
    (System::Mqtt.name(), Connector::Other(System::Mqtt)),
    (System::Http.name(), Connector::Other(System::Http)),
];

#[derive(Clone, Copy)]
pub(super) enum Connector {
    Sqlite,
    Server(Server),
    Iceberg,
    Other(System),
}

impl Connector {
    fn take(options: &mut WithOptions) -> Result<Self, SqlError> {
        let has_bucket = (options.clone().take("warehouse")).is_some_and(|it| it.0.contains("://"));
        Ok(match options.require_choice("connector", &CONNECTORS)? {
            Self::Iceberg if has_bucket || options.has("url") || options.has("catalog") => {
                Self::Other(System::Rest)
            }
            connector => connector,
        })
    }

    /// The options `refill` and `timestamp.type`, which only some databases have.
    fn table_options(self, options: &mut WithOptions) -> Result<(bool, bool), SqlError> {
        let refills = match self {
            Self::Iceberg | Self::Other(_) => None,
            _ => options.choose("refill", &[("true", true), ("false", false)])?,
        };
        let types = [("timestamp", false), ("timestamptz", true)];
        let has_zoned_times = match self {
            Self::Server(server) if server.name() == "postgres" => {
                options.choose("timestamp.type", &types)?.or(Some(true))
            }
            _ => None,
        };
        Ok((refills == Some(true), has_zoned_times == Some(true)))
    }

    fn lake_form(
        self,
        options: &mut WithOptions,
        from: &TopicSchema,
        upserts_keys: bool,
    ) -> Result<LakeForm, SqlError> {
        match self {
            Self::Iceberg | Self::Other(System::Rest) => {
                lake_form::take(options, from, upserts_keys)
            }
            _ => Ok(LakeForm::default()),
        }
    }

    /// True if it gets every change as a row, unless it upserts.
    fn is_history(self) -> bool {
        match self {
            Self::Sqlite | Self::Server(_) => false,
            Self::Iceberg => true,
            Self::Other(system) => system.is_history(),
        }
    }
}

/// Finds the table `NAME` or `NAMESPACE.NAME` in a lake.
fn lake_table(directory: &Path, warehouse: &str, table: &str) -> Result<IcebergOptions, String> {
    let (namespace, table) = table.split_once('.').unwrap_or(("default", table));
    for name in [namespace, table] {
        if name.is_empty() || name.starts_with('.') || name.contains(['/', '\\']) {
            return Err(format!("\"{name}\" can't be the name of a table in a lake"));
        }
    }
    Ok(IcebergOptions {
        warehouse: directory.join(warehouse),
        namespace: namespace.to_owned(),
        table: table.to_owned(),
    })
}

impl SinkJob {
    /// Reads the options. Paths are relative to `directory`. With `upserts_keys`, a lake has one row for each key by default.
    pub fn new(
        name: &Name,
        from: TopicSchema,
        mut options: WithOptions,
        (directory, upserts_keys): (&Path, bool),
    ) -> Result<Self, SqlError> {
        let connector = Connector::take(&mut options)?;
        let lake_form = connector.lake_form(&mut options, &from, upserts_keys)?;
        let is_history = connector.is_history() && lake_form.mode == LakeMode::Append;
        let from = keyed(from, is_history);
        let has_table = !matches!(connector, Connector::Other(System::File));
        let table = has_table.then(|| options.take("table")).flatten();
        let table = table.map_or_else(|| name.text.clone(), |(table, _)| table);
        let mut roots = None;
        let (target, interval) = match connector {
            Connector::Sqlite => {
                let path = directory.join(options.require("path", "live.db")?);
                (Target::Sqlite { path, table }, 0)
            }
            Connector::Server(server) => {
                let url = options.require("url", server.example())?;
                let url = SecretUrl::parse(&url).map_err(SqlError::new)?;
                roots = options
                    .take("sslrootcert")
                    .map(|(path, _)| directory.join(path));
                let at = server.table(&url.example(server.name()), roots.clone(), &table);
                at.map_err(|error| SqlError::new(error.to_string()))?;
                (Target::Server { server, url, table }, 0)
            }
            Connector::Iceberg => {
                let warehouse = options.require("warehouse", "lake")?;
                let lake = lake_table(directory, &warehouse, &table);
                let lake = lake.map_err(|message| SqlError::new(message).at(name.place))?;
                (Target::Iceberg(lake), LAKE_INTERVAL_MS)
            }
            Connector::Other(system) => {
                let plan = Plan::read(
                    system,
                    table,
                    (&from, &lake_form),
                    (&mut options, directory),
                )?;
                let interval = plan.interval_ms;
                (Target::Other(plan.into()), interval)
            }
        };
        let interval = options.number("commit.interval.ms")?.unwrap_or(interval);
        let (refills, has_zoned_times) = connector.table_options(&mut options)?;
        let keeps_rows = options.choose("existing.rows", &[("refuse", false), ("keep", true)])?;
        let dead_letters = options.dead_letters(&name.text);
        let reconcile = crate::view_ends::interval(&mut options)?;
        options.finish()?;
        let sink = Self {
            name: name.text.clone(),
            from,
            is_history,
            lake_form,
            target,
            roots,
            interval: Duration::from_millis(interval),
            keeps_rows: keeps_rows.unwrap_or(false),
            refills,
            has_zoned_times,
            request: SinkRequest::default(),
            is_settled: Arc::default(),
            narrower: Vec::new(),
            verifies_tls: true,
            upstream: Vec::new(),
            outgrowth: None,
            dead_letters,
            reconcile,
        };
        sink.checked().map_err(|error| error.at(name.place))
    }

    fn checked(mut self) -> Result<Self, SqlError> {
        if let Target::Other(plan) = &mut self.target {
            plan.check()?;
        }
        if let Some(table) = self
            .lake()
            .filter(|_| self.lake_form != LakeForm::default())
        {
            let checked = self.lake_form.check(table, &self.layout());
            checked.map_err(|error| SqlError::new(error.to_string()))?;
        }
        Ok(self)
    }
}
