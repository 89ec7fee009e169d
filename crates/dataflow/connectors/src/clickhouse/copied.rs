//! The sink's tables for `reconcile`. The server prints each cell as the sink encodes it, so both ends compare the same bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_plugin::{
    BadRecord, Context, Copied, Effect, Error, Heading, Keys, Origin, Pending, Record,
    RowFingerprint, RowFingerprints, SavedRows, Sink, Unchecked, UndoCounts,
};

use super::client::{lost, quote, unexpected};
use super::encode::{Encoder, show};
use super::expiry::Expiry;
use super::limits::LINE_BYTES_MAX;
use super::row::Row;
use super::table::Table;
use super::{ClickHouseSink, Insert, Server};

struct Tables {
    sink: ClickHouseSink,
    /// Those of a repair.
    inserts: Vec<Insert>,
    /// While a repair scans: its keys, and the rows that they have.
    saving: Option<(Keys, SavedRows)>,
    tables: BTreeMap<String, Compared>,
    scanned: BTreeSet<String>,
    scan: Option<Scan>,
}

struct Compared {
    /// `None` if it doesn't exist.
    table: Option<Table>,
    /// The columns that the first record has filled. The server fills the others.
    form: Option<Form>,
    has_other_columns: bool,
    expiry: Option<Expiry>,
    /// True if its TTL may have removed a row of the records.
    has_expired_rows: bool,
}

struct Form {
    columns: Vec<usize>,
    heading: Arc<Heading>,
    is_upsert: bool,
}

struct Scan {
    table: String,
    response: reqwest::Response,
    /// The start of a line.
    rest: Vec<u8>,
}

pub(super) async fn open(context: Context) -> Result<Box<dyn Copied>, Error> {
    Ok(Box::new(Tables {
        sink: super::start(context).await?,
        inserts: Vec::new(),
        saving: None,
        tables: BTreeMap::new(),
        scanned: BTreeSet::new(),
        scan: None,
    }))
}

impl Form {
    fn new(table: &Table, columns: Vec<usize>, is_upsert: bool) -> Self {
        let names = columns.iter().map(|at| table.columns[*at].name.clone());
        let others = names.filter(|name| is_upsert && !table.sorting_key.contains(name));
        Self {
            heading: Arc::new(Heading {
                table: table.name.clone(),
                columns: others.collect(),
            }),
            columns,
            is_upsert,
        }
    }

    /// Without upserts, the whole row is the key.
    fn print<'a>(
        &self,
        table: &Table,
        cells: impl Iterator<Item = (usize, &'a [u8])>,
        is_deleted: bool,
    ) -> RowFingerprint {
        let effect = match (self.is_upsert, is_deleted) {
            (false, _) => Effect::Add,
            (true, false) => Effect::Put,
            (true, true) => Effect::Delete,
        };
        let mut print = RowFingerprint::new(&self.heading, effect);
        for (column, bytes) in cells.map(|(at, bytes)| (&table.columns[at], bytes)) {
            let text = column.kind.as_ref().and_then(|kind| show(kind, bytes));
            if !self.is_upsert || table.sorting_key.contains(&column.name) {
                print.add_key(&column.name, text.as_deref());
            } else if !is_deleted {
                print.add_cell(text.as_deref());
            }
        }
        print
    }
}

impl Tables {
    async fn print(
        &mut self,
        record: &Record,
    ) -> Result<Option<Result<RowFingerprint, BadRecord>>, Error> {
        let Server {
            client,
            settings,
            encoder,
            ..
        } = &self.sink.server;
        let name = settings.table_of(&record.topic);
        if !self.tables.contains_key(name) {
            let table = Table::load(client, name).await?;
            self.tables.insert(
                name.to_owned(),
                Compared {
                    expiry: table.as_ref().and_then(Expiry::of),
                    has_expired_rows: false,
                    table,
                    form: None,
                    has_other_columns: false,
                },
            );
        }
        let compared = self.tables.get_mut(name).expect("it was just inserted");
        let (Some(table), Some(row)) = (&compared.table, Row::of(record, settings).transpose())
        else {
            return Ok(None);
        };
        let own = self.sink.server.own_columns(table);
        let encoded = row.and_then(|row| {
            Ok((
                table.cells(&row, &mut Encoder { ..*encoder }, (own, 0))?,
                row.is_deleted,
            ))
        });
        Ok(Some(encoded.map(|(cells, is_deleted)| {
            let all = cells.iter().filter(|(at, _)| !own.contains(&Some(*at)));
            let columns = Vec::from_iter(all.clone().map(|(at, _)| at));
            if is_deleted {
                return Form::new(table, columns, true).print(table, all, true);
            }
            if let Some(expiry) = &mut compared.expiry {
                expiry.note(table, &cells, record.timestamp);
            }
            let form = compared
                .form
                .get_or_insert_with(|| Form::new(table, columns.clone(), settings.is_upsert));
            if form.columns != columns {
                compared.has_other_columns = true;
                return Form::new(table, columns, settings.is_upsert).print(table, all, false);
            }
            form.print(table, all, false)
        })))
    }

    /// Starts to read the next table. False after the last one.
    async fn next_table(&mut self) -> Result<bool, Error> {
        let mut left = self
            .tables
            .iter_mut()
            .filter(|(name, it)| !self.scanned.contains(*name) && it.table.is_some());
        let Some((
            name,
            Compared {
                table: Some(table),
                form,
                expiry,
                has_expired_rows,
                ..
            },
        )) = left.next()
        else {
            return Ok(false);
        };
        let is_upsert = self.sink.server.settings.is_upsert;
        // The records have only deleted rows, or none fits.
        let form = form.get_or_insert_with(|| {
            let columns = (0..table.columns.len())
                .filter(|at| !is_upsert || table.sorting_key.contains(&table.columns[*at].name));
            Form::new(table, columns.collect(), is_upsert)
        });
        let cells = form.columns.iter().map(|at| {
            format!(
                "hex(formatRowNoNewline('RowBinary', {}))",
                quote(&table.columns[*at].name)
            )
        });
        let query = format!(
            "SELECT {} FROM {}{} FORMAT TSV",
            Vec::from_iter(cells).join(", "),
            quote(name),
            if is_upsert { " FINAL" } else { "" }
        );
        let response = self.sink.server.client.send(query.into(), &[]).await?;
        // The scan has chosen its parts, so a row that expires from here on is in it.
        if let Some(expiry) = expiry {
            *has_expired_rows = expiry.has_passed(&self.sink.server.client, table).await?;
        }
        self.scanned.insert(name.clone());
        self.scan = Some(Scan {
            table: name.clone(),
            response,
            rest: Vec::new(),
        });
        Ok(true)
    }
}

/// `None` if the line isn't a row. The server reports a late error in the middle of its result.
fn cells_of(line: &[u8], count: usize) -> Option<Vec<Vec<u8>>> {
    let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    let cells = line
        .split(|it| *it == b'\t')
        .map(|cell| cell.chunks(2).map(byte).collect());
    let cells = cells.collect::<Option<Vec<Vec<u8>>>>()?;
    (cells.len() == count && cells.iter().all(|it| !it.is_empty())).then_some(cells)
}

impl Copied for Tables {
    fn expect(&mut self, records: Vec<(Origin, Record)>) -> Pending<'_, RowFingerprints> {
        Box::pin(async move {
            let mut prints = RowFingerprints::new();
            for (at, (_, record)) in records.iter().enumerate() {
                prints.extend(self.print(record).await?.map(|print| (at, print)));
            }
            Ok(prints)
        })
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<RowFingerprint>>> {
        Box::pin(async {
            let Some(scan) = &mut self.scan else {
                return Ok(self.next_table().await?.then(Vec::new));
            };
            match scan.response.chunk().await.map_err(lost)? {
                Some(chunk) if scan.rest.len() < LINE_BYTES_MAX => scan.rest.extend(chunk),
                None if scan.rest.is_empty() => return Ok(self.scan.take().map(|_| Vec::new())),
                _ => return Err(unexpected(&scan.rest)),
            }
            let Compared {
                table: Some(table),
                form: Some(form),
                ..
            } = &self.tables[&scan.table]
            else {
                unreachable!("a scan has a table and a form");
            };
            let whole = memchr::memrchr(b'\n', &scan.rest).map_or(0, |last| last + 1);
            let lines = Vec::from_iter(scan.rest.drain(..whole));
            let mut prints = Vec::new();
            for line in lines.split_inclusive(|it| *it == b'\n') {
                let cells = cells_of(line.trim_ascii_end(), form.columns.len())
                    .ok_or_else(|| unexpected(line))?;
                let cells = form
                    .columns
                    .iter()
                    .copied()
                    .zip(cells.iter().map(Vec::as_slice));
                let print = form.print(table, cells.clone(), false);
                if let Some((keys, saved)) = &mut self.saving
                    && keys.contains(&print.place())
                {
                    saved.push(image(table, cells));
                }
                prints.push(print);
            }
            Ok(Some(prints))
        })
    }

    fn unchecked(&self) -> Unchecked {
        let why = |(name, it): (&String, &Compared)| match it {
            Compared { table: None, .. } => Some((name.clone(), "it doesn't exist".to_owned())),
            Compared {
                has_other_columns: true,
                ..
            } => Some((
                name.clone(),
                "some records leave a column to its default, and others fill it".to_owned(),
            )),
            Compared {
                has_expired_rows: true,
                ..
            } => Some((
                name.clone(),
                "its TTL may have removed rows that the topics still have".to_owned(),
            )),
            _ => None,
        };
        self.tables.iter().filter_map(why).collect()
    }

    /// The rows get the version of this moment. So every record that the sink writes after the caller's check replaces them.
    fn rewrite<'a>(
        &'a mut self,
        records: Vec<(Origin, Record)>,
        keys: &'a Keys,
    ) -> Pending<'a, SavedRows> {
        Box::pin(async move {
            if !self.sink.server.settings.is_upsert {
                return Err(Error::fatal(
                    "its tables have no key, so a repair can't name their rows",
                ));
            }
            (self.saving, self.scanned) = (Some((keys.clone(), Vec::new())), BTreeSet::new());
            while self.scan().await?.is_some() {}
            let mut saved = self.saving.take().unwrap_or_default().1;
            for (origin, record) in records {
                if let Some(Ok(print)) = self.print(&record).await?
                    && keys.contains(&print.place())
                {
                    self.sink.put(origin, record).map_err(Error::fatal)?;
                }
            }
            let now = jiff::Timestamp::now().as_microsecond();
            self.inserts = self.sink.encode(Some(now)).await?.0;
            (self.sink.origins, self.sink.records) = Default::default();
            saved.push(
                serde_json::json!({ "version": now })
                    .to_string()
                    .into_bytes(),
            );
            Ok(saved)
        })
    }

    fn conclude(&mut self, commits: bool) -> Pending<'_, ()> {
        Box::pin(async move {
            for insert in std::mem::take(&mut self.inserts)
                .into_iter()
                .filter(|_| commits)
            {
                self.sink.send(insert).await?;
            }
            Ok(())
        })
    }

    fn restore(&mut self, _: SavedRows) -> Pending<'_, UndoCounts> {
        let why = "ClickHouse can't lock a row while it is restored; the topic of the repairs has the earlier rows as JSON";
        Box::pin(async move { Err(Error::fatal(why)) })
    }
}

/// A row as JSON, for people.
fn image<'a>(table: &Table, cells: impl Iterator<Item = (usize, &'a [u8])>) -> Vec<u8> {
    let cells = cells.map(|(at, bytes)| {
        let column = &table.columns[at];
        (
            &column.name,
            column.kind.as_ref().and_then(|kind| show(kind, bytes)),
        )
    });
    let row =
        serde_json::json!({ "table": table.name, "before": cells.collect::<BTreeMap<_, _>>() });
    row.to_string().into_bytes()
}
