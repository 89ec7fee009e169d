//! Writes records to tables of ClickHouse.
//!
//! Invariants: an append has a token from the offsets of its commit, and a new start repeats that commit, so the table can drop the copy. An
//! upsert has a higher version than every earlier one, so repeating it changes nothing.

mod client;
mod config;
mod copied;
mod deletes;
mod encode;
mod expiry;
mod insert;
mod kind;
mod limits;
mod refill;
mod row;
mod server;
mod table;
mod views;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mainstem_outbound::service::idempotency_key;
use mainstem_plugin::{
    BadRecord, Commit, Connector, Context, Direction, Error, Extras, FarEnd, Guarantee, Origin,
    Partition, Pending, Position, Record, RowReplacement, Sink, Trial,
};

use client::{Client, quote};
use config::Settings;
use deletes::Deletes;
use encode::Encoder;
use insert::Rows;
use limits::{PARTITIONS_MAX, ROWS_MAX};
use refill::Refill;
use row::Row;
use server::Server;
use table::Table;

const PARTITIONS_SETTING: &str = "max_partitions_per_insert_block";

pub static CONNECTOR: Connector = Connector {
    class: "com.clickhouse.kafka.connect.ClickHouseSinkConnector",
    alias: "clickhouse-sink",
    readme: include_str!("clickhouse/README.md"),
    options: config::OPTIONS,
    check: |config| Settings::read(config).map(drop),
    tasks_max: |_| usize::MAX,
    local_path: |_| None,
    guarantee: |config| match config.boolean("exactlyOnce") {
        _ if config.text("insert.mode") == "upsert" => Guarantee::EffectivelyOnce,
        true => Guarantee::ExactlyOnce,
        false => Guarantee::AtLeastOnce,
    },
    trial: Some(Trial {
        scope: "The trial logs in, and checks the records against the tables that exist. It writes nothing.",
        run: |context, sample| Box::pin(server::trial(context, sample)),
    }),
    direction: Direction::Sink(|context| {
        Box::pin(async { Ok(Box::new(start(context).await?) as _) })
    }),
};

pub(crate) const EXTRAS: Extras = Extras {
    far_end: Some(FarEnd::Copied(|context| Box::pin(copied::open(context)))),
    row_key: |config, _| {
        let settings = Settings::read(config).ok()?;
        settings.is_upsert.then_some(settings.key)
    },
    ..Extras::NONE
};

struct ClickHouseSink {
    connector: String,
    /// A part of each token. Without it, a table would drop a replay, even after its rows were deleted.
    stamp: i64,
    server: Server,
    interval: Duration,
    origins: Vec<Origin>,
    records: Vec<Record>,
    /// The first and last offset of each partition since the last commit. Refused records stay in it.
    spans: BTreeMap<Arc<Partition>, (i64, i64)>,
    /// The last version of each table that gets upserts.
    versions: BTreeMap<String, i64>,
    dropped: usize,
    /// By table and by kind.
    warnings: BTreeMap<(String, &'static str), String>,
    /// Set while the rows go to a new table.
    refill: Option<Refill>,
}

/// What a commit sends to one table.
struct Insert {
    /// See [`Rows::label`].
    label: String,
    body: Vec<u8>,
    /// See [`server::Repeats::are_dropped_by_views`].
    deduplicates_views: bool,
    /// See [`Deletes`].
    deletes: Vec<String>,
}

async fn start(context: Context) -> Result<ClickHouseSink, Error> {
    Ok(ClickHouseSink {
        server: Server::connect(&context).await?,
        interval: Duration::from_millis(context.config.number("bufferFlushTime")),
        connector: context.connector,
        origins: Vec::new(),
        records: Vec::new(),
        spans: BTreeMap::new(),
        versions: BTreeMap::new(),
        dropped: 0,
        stamp: 0,
        warnings: BTreeMap::new(),
        refill: None,
    })
}

impl ClickHouseSink {
    /// Encodes all records. Returns the inserts, and the indexes of the records that a table can't take.
    ///
    /// With `fixed`, all rows have that version.
    async fn encode(
        &mut self,
        fixed: Option<i64>,
    ) -> Result<(Vec<Insert>, Vec<(usize, BadRecord)>), Error> {
        let (mut inserts, mut refused) = (Vec::<Insert>::new(), Vec::new());
        let Server {
            client,
            settings,
            encoder,
            ..
        } = &self.server;
        let mut encoder = Encoder { ..*encoder };
        for (name, rows) in by_table(&self.records, settings) {
            let name = self.refill.as_ref().map_or(name, |it| &it.staging);
            let all = Vec::from_iter(rows.iter().map(|(_, row)| row));
            let Some(table) = Table::prepare(client, name, &all, settings).await? else {
                refused.extend(
                    rows.iter()
                        .map(|(at, _)| (*at, BadRecord::new(crate::columns::NO_TYPES))),
                );
                continue;
            };
            let own = self.server.own_columns(&table);
            let (mut encoded, mut deletes) = (BTreeMap::<_, Rows>::new(), Deletes::new(&table));
            let all_or_none = table.all_or_none_columns();
            let repeats = self.server.check(&table, &all[0].key).await?;
            match repeats.warning {
                Some(warning) => self.warnings.insert((name.to_owned(), "repeats"), warning),
                None => self.warnings.remove(&(name.to_owned(), "repeats")),
            };
            let version = next_version(client, &table, own[0], &mut self.versions).await?;
            for (at, row) in &rows {
                *version += 1;
                let cells = match row.key == all[0].key {
                    true => table.cells(row, &mut encoder, (own, fixed.unwrap_or(*version))),
                    false => Err(BadRecord::new(
                        "its key has other fields than those of the records before it",
                    )),
                };
                match cells {
                    Ok(cells) => {
                        if let Some(at) = cells.emptied {
                            let entry = self.warnings.entry((name.to_owned(), "nulls"));
                            entry.or_insert_with(|| emptied(&table, at));
                        }
                        deletes.note(&cells, row.is_deleted);
                        let group =
                            Vec::from_iter(all_or_none.iter().map(|at| cells.columns.contains(at)));
                        encoded.entry(group).or_default().push(cells);
                    }
                    Err(cause) => refused.push((*at, cause)),
                }
            }
            *version += 1;
            inserts.extend(encoded.into_values().map(|rows| Insert {
                label: rows.label(&table),
                body: rows.into_body(&table, self.server.has_typed_defaults),
                deduplicates_views: repeats.are_dropped_by_views,
                deletes: Vec::new(),
            }));
            if let Some(last) = inserts.last_mut() {
                last.deletes
                    .extend(deletes.statements(fixed.map_or(*version, |it| it + 1)));
            }
        }
        Ok((inserts, refused))
    }

    async fn send(&self, insert: Insert) -> Result<(), Error> {
        let spans = self.spans.iter().map(|(it, (first, last))| {
            format!("{} {} {} {first} {last}\n", it.topic, it.topic_id, it.index)
        });
        let token = idempotency_key(&[
            self.connector.as_bytes(),
            &self.stamp.to_be_bytes(),
            String::from_iter(spans).as_bytes(),
            insert.label.as_bytes(),
        ]);
        // By default, the server gathers inserts in memory.
        let mut settings = vec![
            ("async_insert", "0"),
            ("input_format_with_types_use_header", "1"),
        ];
        if !self.server.settings.is_upsert {
            settings.extend([
                ("insert_deduplicate", "1"),
                ("insert_deduplication_token", &token),
            ]);
        }
        if insert.deduplicates_views {
            settings.push(("deduplicate_blocks_in_dependent_materialized_views", "1"));
        }
        let own = self.server.settings.for_inserts.iter();
        settings.extend(own.map(|(name, value)| (&**name, &**value)));
        self.run(insert.body, &settings).await?;
        for statement in insert.deletes {
            self.run(statement.into(), &settings).await?;
        }
        Ok(())
    }

    /// A backfill can span more partitions than the server allows in one insert. Smaller inserts would make even more parts, so it raises that limit.
    async fn run(&self, body: Vec<u8>, settings: &[(&str, &str)]) -> Result<(), Error> {
        // This error has the code of too many parts, but it doesn't pass.
        // Foreign text: ClickHouse uses this code for too many parts, too.
        let is_too_wide = |error: &Error| error.to_string().contains("Too many partitions");
        let (client, body, most) = (
            &self.server.client,
            Bytes::from(body),
            PARTITIONS_MAX.to_string(),
        );
        let mut outcome = client.run(body.clone(), settings).await;
        if outcome.as_ref().is_err_and(is_too_wide)
            && settings.iter().all(|it| it.0 != PARTITIONS_SETTING)
        {
            outcome = client
                .run(body, &[settings, &[(PARTITIONS_SETTING, &most)]].concat())
                .await;
        }
        outcome.map_err(|error| match is_too_wide(&error) {
            true => Error::fatal(format!("{error}; give the table larger partitions, or raise {PARTITIONS_SETTING} in clickhouseSettings")),
            false => error,
        })
    }
}

/// The rows of each table, with the indexes of their records.
fn by_table<'a>(
    records: &'a [Record],
    settings: &'a Settings,
) -> BTreeMap<&'a str, Vec<(usize, Row<'a>)>> {
    let mut tables = BTreeMap::<_, Vec<_>>::new();
    for (at, record) in records.iter().enumerate() {
        let row = Row::of(record, settings).ok().flatten();
        let rows = tables.entry(settings.table_of(&record.topic)).or_default();
        rows.push((at, row.expect("`put` has accepted it")));
    }
    tables
}

fn emptied(table: &Table, column: usize) -> String {
    format!(
        "column {} of table {} can't hold NULL, so such a value has become an empty one",
        table.columns[column].name, table.name
    )
}

/// The last version that a table has got. An offset would be none: a key moves when its topic gets more partitions.
///
/// The clock orders the tasks, and the table's own highest version covers a clock that has gone back.
async fn next_version<'a>(
    client: &Client,
    table: &Table,
    column: Option<usize>,
    versions: &'a mut BTreeMap<String, i64>,
) -> Result<&'a mut i64, Error> {
    let mut stored = 0;
    if let Some(column) = column.filter(|_| !versions.contains_key(&table.name)) {
        let query = format!(
            "SELECT toString(max({})) AS last FROM {}",
            quote(&table.columns[column].name),
            quote(&table.name)
        );
        let last = client
            .rows(&query)
            .await?
            .pop()
            .and_then(|row| row["last"].as_str()?.parse().ok());
        stored = last.filter(|it| *it < i64::MAX / 2).ok_or_else(|| {
            Error::fatal(format!(
                "table {} has a version that the sink can't pass; use a new table",
                table.name
            ))
        })?;
    }
    let version = versions.entry(table.name.clone()).or_insert(stored);
    *version = jiff::Timestamp::now().as_microsecond().max(*version);
    Ok(version)
}

impl Sink for ClickHouseSink {
    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        if Row::of(&record, &self.server.settings)?.is_none() {
            self.dropped += 1;
            return Ok(());
        }
        let span = self.spans.entry(origin.partition.clone());
        span.or_insert((origin.offset, 0)).1 = origin.offset;
        self.origins.push(origin);
        self.records.push(record);
        Ok(())
    }

    fn is_due(&self, since: Duration) -> bool {
        since >= self.interval
    }

    fn is_congested(&self) -> bool {
        self.records.len() >= ROWS_MAX
    }

    fn repeats_commits(&self) -> bool {
        !self.server.settings.is_upsert
    }

    fn stamp_commit(&mut self, stamp: i64) {
        self.stamp = stamp;
    }

    fn commit<'a>(&'a mut self, positions: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            let (inserts, refused) = self.encode(None).await?;
            if !refused.is_empty() {
                return Ok(Commit::Refused(crate::refused::remove(
                    &mut self.origins,
                    &mut self.records,
                    refused,
                )));
            }
            for insert in inserts {
                self.send(insert).await?;
            }
            if let Some(refill) = self.refill.take_if(|it| it.is_complete(positions)) {
                refill.exchange(&self.server.client).await?;
            }
            (self.origins, self.records, self.spans) = Default::default();
            Ok(Commit::Stored)
        })
    }

    fn replace_rows(&mut self, replacement: RowReplacement) -> Pending<'_, ()> {
        Box::pin(async move {
            self.refill = Refill::begin(&self.server, replacement).await?;
            Ok(())
        })
    }

    fn take_dropped(&mut self) -> usize {
        std::mem::take(&mut self.dropped)
    }

    fn warning(&self) -> Option<String> {
        self.warnings
            .values()
            .cloned()
            .reduce(|first, next| format!("{first}. Also, {next}"))
    }

    fn existing_rows<'a>(&'a mut self, topic: &'a str) -> Pending<'a, Option<String>> {
        Box::pin(async move {
            let Server {
                client, settings, ..
            } = &self.server;
            let name = settings.table_of(topic);
            if Table::load(client, name).await?.is_none() {
                return Ok(None);
            }
            let rows = client
                .rows(&format!("SELECT 1 FROM {} LIMIT 1", quote(name)))
                .await?;
            Ok((!rows.is_empty()).then(|| format!("the table {name}")))
        })
    }
}

#[cfg(test)]
mod tests;
