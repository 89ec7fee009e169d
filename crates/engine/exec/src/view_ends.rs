//! The ends of a view for `reconcile`: its topic, and its query when that runs once.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use datafusion::arrow::array::{ArrayRef, RecordBatch, new_null_array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::arrow::error::ArrowError;
use futures::TryStreamExt;
use mainstem_client::{Cluster, OffsetSpec, Record};
use mainstem_jobs::Job;
use mainstem_jobs::reconcile::{Flow, NextOffsets, ReconcileEnds, has_reached, offsets};
use mainstem_plugin::{
    BadRecord, Error, Keys, Pending, RowFingerprint, RowFingerprints, Unchecked,
};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_rows::schema::TopicSchema;
use mainstem_sinks::{Changes, FingerprintBuilder};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::WithOptions;
use mainstem_views::decode::RowDecoder;

use crate::result::Rows;

const INTERVAL: &str = "reconcile.interval";

/// Takes the option that schedules comparisons.
pub fn interval(options: &mut WithOptions) -> Result<Option<Duration>, SqlError> {
    let micros = options.span(INTERVAL)?;
    match micros.map(|it| Duration::from_micros(it.unsigned_abs())) {
        Some(pause) if pause.as_secs() == 0 => Err(SqlError::new(format!(
            "{INTERVAL} must be at least 1 second"
        ))),
        pause => Ok(pause),
    }
}

/// Turns records into rows.
pub(crate) struct Decoding {
    pub(crate) decoder: RowDecoder,
    pub(crate) registry: Registry,
}

/// The index of the record of each row, and the records that have none.
#[derive(Default)]
pub(crate) struct Decoded {
    pub(crate) records: Vec<usize>,
    pub(crate) refused: RowFingerprints,
}

impl Decoding {
    pub(crate) async fn decode(&mut self, records: &[Record]) -> Result<(Changes, Decoded), Error> {
        self.decoder
            .prepare(&self.registry, records)
            .await
            .map_err(Error::retry)?;
        let mut decoded = Decoded::default();
        for (at, record) in records.iter().enumerate() {
            if let Err(cause) = self.decoder.push(record) {
                decoded.refused.push((at, Err(BadRecord::new(cause))));
            }
            decoded.records.resize(self.decoder.rows(), at);
        }
        Ok((self.decoder.finish().map_err(Error::fatal)?, decoded))
    }
}

impl Decoded {
    /// Takes one print for each row.
    pub(crate) fn with(mut self, prints: Vec<RowFingerprint>) -> RowFingerprints {
        self.refused
            .extend(self.records.into_iter().zip(prints.into_iter().map(Ok)));
        self.refused
    }
}

/// Starts the view's query.
pub type Query<'a> = Box<dyn Fn() -> Pending<'a, Rows> + 'a>;

pub struct ViewEnds<'a> {
    cluster: Cluster,
    job: Job,
    topic: Str,
    /// The view's own columns.
    columns: SchemaRef,
    decoding: Decoding,
    printer: FingerprintBuilder,
    query: Query<'a>,
    rows: Option<Rows>,
    /// The ends of the inputs after the last query.
    read: NextOffsets,
    /// True if it has sums of doubles. Those depend on their order, so only seven digits count.
    rounds: bool,
    /// Set if its key is hidden. Then only a single row can be compared.
    single: Option<Single>,
}

/// Notices a second row.
#[derive(Default)]
struct Single {
    first_key: Option<Option<Bytes>>,
    rows: usize,
    has_more: bool,
}

impl<'a> ViewEnds<'a> {
    pub fn new(
        (cluster, registry): (Cluster, Registry),
        job: Job,
        (result, rounds): (TopicSchema, bool),
        query: Query<'a>,
    ) -> Self {
        let (all, names) = (
            result.arrow(),
            Vec::from_iter(result.columns.iter().map(|it| it.name.clone())),
        );
        let key = Vec::from_iter(result.primary_key.iter().map(|at| names[*at].clone()));
        Self {
            columns: Arc::new(datafusion::arrow::datatypes::Schema::new(
                all.fields()[..names.len()].to_vec(),
            )),
            single: result.has_hidden_key.then(Single::default),
            rounds,
            printer: FingerprintBuilder::new(&job.name, names, &key),
            topic: Str::from(&result.topic),
            decoding: Decoding {
                decoder: RowDecoder::new(result),
                registry,
            },
            cluster,
            job,
            query,
            rows: None,
            read: NextOffsets::new(),
        }
    }

    /// Gives the first columns of some rows the view's names and types. A hidden key is the same for all.
    fn aligned(&self, rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let mut columns: Vec<(&String, ArrayRef)> = Vec::new();
        let fields = self.columns.fields();
        let (shown, hidden) = fields.split_at(fields.len() - usize::from(self.single.is_some()));
        columns.extend(
            hidden
                .iter()
                .map(|it| (it.name(), new_null_array(&DataType::Utf8, rows.num_rows()))),
        );
        for (field, column) in shown.iter().zip(rows.columns()) {
            let column = cast(column, field.data_type())?;
            columns.push(match field.data_type() {
                DataType::Float64 if self.rounds => {
                    (field.name(), cast(&column, &DataType::Float32)?)
                }
                _ => (field.name(), column),
            });
        }
        RecordBatch::try_from_iter(columns)
    }
}

impl ReconcileEnds for ViewEnds<'_> {
    fn topics(&self) -> Vec<Str> {
        vec![self.topic.clone()]
    }

    fn flow(&self) -> Flow {
        Flow::In
    }

    fn read<'a>(&'a mut self, records: &'a [Record]) -> Pending<'a, RowFingerprints> {
        Box::pin(async move {
            if let Some(single) = &mut self.single {
                for record in records {
                    single.has_more |=
                        *single.first_key.get_or_insert_with(|| record.key.clone()) != record.key;
                }
            }
            let (changes, decoded) = self.decoding.decode(records).await?;
            let rows = self.aligned(&changes.rows).map_err(Error::fatal)?;
            let prints = self
                .printer
                .prints(&rows, &|row| changes.deleted.value(row));
            Ok(decoded.with(prints.map_err(Error::fatal)?))
        })
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<RowFingerprint>>> {
        Box::pin(async move {
            let rows = match &mut self.rows {
                Some(rows) => rows,
                none => none.insert((self.query)().await?),
            };
            let batch = rows.batches.try_next().await;
            let Some(batch) =
                batch.map_err(|error| Error::fatal(format!("its query fails: {error}")))?
            else {
                let inputs = [&self.job.tables[..], &self.job.streams].concat();
                (self.rows, self.read) = (
                    None,
                    offsets(&self.cluster, &inputs, OffsetSpec::LastStable).await?,
                );
                self.single.iter_mut().for_each(|it| it.rows = 0);
                return Ok(None);
            };
            if let Some(single) = &mut self.single {
                single.rows += batch.num_rows();
                single.has_more |= single.rows > 1;
            }
            let prints = self
                .aligned(&batch)
                .and_then(|rows| self.printer.prints(&rows, &|_| false));
            Ok(Some(prints.map_err(Error::fatal)?))
        })
    }

    fn has_arrived(&mut self) -> Pending<'_, bool> {
        Box::pin(async { has_reached(&self.cluster, &self.job.id(), &self.read).await })
    }

    fn unchecked(&self) -> Unchecked {
        let why = "it has several rows, and its key isn't among its columns";
        let many = self.single.iter().filter(|it| it.has_more);
        many.map(|_| (self.job.name.to_string(), why.to_owned()))
            .collect()
    }

    fn rewrite<'a>(
        &'a mut self,
        _: Vec<Record>,
        _: &'a Keys,
    ) -> Pending<'a, mainstem_plugin::SavedRows> {
        let why =
            "a view's rows follow from its state; drop it, delete its topic, and create it again";
        Box::pin(async move { Err(Error::fatal(why)) })
    }
}
