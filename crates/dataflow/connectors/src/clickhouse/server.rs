//! Logs in to a server, and checks that its tables suit the options. It writes nothing.

use std::collections::BTreeMap;

use mainstem_plugin::{Context, Error, Sample, Tried};

use super::client::{Client, quote};
use super::config::Settings;
use super::encode::Encoder;
use super::limits::REMEMBERED_INSERTS;
use super::row::Row;
use super::table::Table;
use super::views::{self, Views};

/// A login that works, and what the sink has learned of the server.
pub(super) struct Server {
    pub(super) client: Client,
    pub(super) settings: Settings,
    pub(super) encoder: Encoder,
    /// Its defaults for the windows of tables.
    windows: BTreeMap<String, String>,
    /// True if it has a format with both types and defaults.
    pub(super) has_typed_defaults: bool,
}

/// What happens to a repeated insert.
#[derive(Default)]
pub(super) struct Repeats {
    /// Set if a crash can double rows.
    pub(super) warning: Option<String>,
    /// True if the table has materialized views, and they can all drop it.
    pub(super) are_dropped_by_views: bool,
}

impl Server {
    pub(super) async fn connect(context: &Context) -> Result<Self, Error> {
        const YEARS: &str = "SELECT toString(toDate32('9999-12-31')) = '9999-12-31' AND toYear(toDateTime64('0001-01-01 00:00:00', 6, 'UTC')) = 1 AS all_years";
        const WINDOWS: &str = "SELECT name, value FROM system.merge_tree_settings WHERE name LIKE '%deduplication_window'";
        const FORMAT: &str =
            "SELECT name FROM system.formats WHERE name = 'RowBinaryWithNamesAndTypesAndDefaults'";
        let settings = Settings::read(&context.config)?;
        let client = Client::new(context, &settings)?;
        let has_all_years = client
            .rows(YEARS)
            .await?
            .iter()
            .any(|it| it["all_years"] == 1);
        let windows = match client.rows(WINDOWS).await {
            // A narrow login may not read them. These are the defaults of ClickHouse.
            Err(Error::Fatal(_)) => vec![
                serde_json::json!({"name": "replicated_deduplication_window", "value": "1000"}),
            ],
            rows => rows?,
        };
        let has_typed_defaults = match client.rows(FORMAT).await {
            Err(Error::Fatal(_)) => false,
            rows => !rows?.is_empty(),
        };
        let window = |row: &serde_json::Value| {
            Some((
                row["name"].as_str()?.to_owned(),
                row["value"].as_str()?.to_owned(),
            ))
        };
        Ok(Self {
            client,
            settings,
            has_typed_defaults,
            encoder: Encoder {
                has_all_years,
                has_emptied: false,
            },
            windows: windows.iter().filter_map(window).collect(),
        })
    }

    /// Fails if the table doesn't suit the options.
    pub(super) async fn check(&self, table: &Table, key: &[&str]) -> Result<Repeats, Error> {
        if self.settings.is_upsert {
            return table.check_upserts(key).map(|()| Repeats::default());
        }
        let views = match table.drops_repeats(&self.windows) {
            true => views::check(&self.client, table, &self.windows).await?,
            false => Views::Repeat(quote(&table.name)),
        };
        let warning = match &views {
            Views::DropRepeats => None,
            Views::Unknown(view) => Some(format!(
                "the sink can't check the materialized view {view}, so a crash may double its rows; grant SHOW TABLES on the view and on its table"
            )),
            Views::Repeat(name) => {
                let warning = format!(
                    "table {name} gets the sink's rows and can't drop a repeated insert, so a crash can double rows; use a replicated MergeTree, or run: ALTER TABLE {name} MODIFY SETTING non_replicated_deduplication_window = {REMEMBERED_INSERTS}"
                );
                if self.settings.demands_once {
                    return Err(Error::fatal(format!(
                        "{warning}; or accept this with exactlyOnce=false"
                    )));
                }
                Some(warning)
            }
        };
        Ok(Repeats {
            are_dropped_by_views: warning.is_none() && !table.views.is_empty(),
            warning,
        })
    }

    /// The [`Table::engine_columns`], if the sink fills them.
    pub(super) fn own_columns(&self, table: &Table) -> [Option<usize>; 2] {
        if self.settings.is_upsert {
            table.engine_columns()
        } else {
            [None; 2]
        }
    }
}

pub(super) async fn trial(context: Context, sample: Sample) -> Result<Tried, Error> {
    let (mut server, mut tried) = (Server::connect(&context).await?, Tried::default());
    let settings = Settings::read(&context.config)?;
    for (_, record) in &sample {
        let name = settings.table_of(&record.topic);
        match (
            Row::of(record, &settings),
            Table::load(&server.client, name).await?,
        ) {
            (Err(cause), _) => tried.refused.push(cause),
            (Ok(Some(mut row)), Some(table)) => {
                server.check(&table, &row.key).await?;
                row.fields.retain(|(field, _)| {
                    !settings.may_evolve || table.columns.iter().any(|it| it.name == *field)
                });
                let own = (server.own_columns(&table), 0);
                tried
                    .refused
                    .extend(table.cells(&row, &mut server.encoder, own).err());
            }
            (_, None) if !settings.may_create => {
                let missing = mainstem_plugin::Finding::new(format!("there is no table {name}"));
                tried.findings = vec![missing.fixed_by("auto.create", "true")];
            }
            _ => {}
        }
    }
    Ok(tried)
}
