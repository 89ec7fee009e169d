//! The functions of a query that services compute. A step stays pure: it only looks answers up, and lists the calls that have none.
//!
//! Such a call gives NULL, and the runtime drops the step, gets the answers and repeats it. Example: `g(f(x))` takes three runs.
//!
//! Invariant: no call is listed whose arguments may come from such a NULL. So a run lists the calls of one place in the query, and no more
//! once another place has lacked an answer.

use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex};

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Int64Type, Schema};
use datafusion::common::{HashMap, Result, exec_datafusion_err, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::prelude::SessionContext;
use mainstem_client::Record;
use mainstem_plugin::{BadRecord, Call};
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::{Column, TopicSchema};
use mainstem_stdx::lock;
use mainstem_syntax::statement::FunctionService;

use crate::decode::RowDecoder;

/// Answers in place of a service. It gets the name of the function, and a row as JSON.
pub type StandIn = Arc<dyn Fn(&str, &str) -> Result<String, BadRecord> + Send + Sync>;

/// The index of a function, and the origin and the row of a call.
type Key = (usize, String, String);

/// The answers of one job. Clones share them.
#[derive(Clone, Default)]
pub struct SharedCallResults(Arc<Mutex<CallResults>>);

#[derive(Default)]
struct CallResults {
    entries: HashMap<Key, Entry>,
    /// The place whose calls this run lists, and its function.
    asking: Option<(String, usize)>,
    is_closed: bool,
    asked: Vec<Call>,
    stand_in: Option<StandIn>,
}

struct Entry {
    /// `None` if this run has listed the call.
    answer: Option<Result<String, BadRecord>>,
    is_used: bool,
}

impl SharedCallResults {
    /// Makes the functions known to a planner.
    pub fn install(context: &SessionContext, services: &[FunctionService]) -> Self {
        let answers = Self::default();
        for (index, service) in services.iter().enumerate() {
            context.register_udf(ScalarUDF::new_from_impl(LookUp {
                name: service.planned_name(),
                // So the optimizer moves no call before a filter. The service would get rows that the query has left out.
                signature: Signature::variadic_any(Volatility::Volatile),
                service: service.clone(),
                answers: answers.clone(),
                index,
            }));
        }
        answers
    }

    pub fn set_stand_in(&self, stand_in: StandIn) {
        lock(&self.0).stand_in = Some(stand_in);
    }

    /// Starts a run with the answers to the questions of the last one.
    pub fn begin(&self, asked: Option<(usize, Vec<Call>)>) {
        let book = &mut *lock(&self.0);
        book.entries.retain(|_, entry| {
            entry.is_used = false;
            entry.answer.is_some()
        });
        let (function, calls) = asked.unwrap_or_default();
        for Call {
            origin,
            row,
            answer,
        } in calls.into_iter().filter(|it| it.answer.is_some())
        {
            book.entries.insert(
                (function, origin, row),
                Entry {
                    answer,
                    is_used: false,
                },
            );
        }
        book.is_closed = false;
    }

    /// Ends a run. Returns its questions, with the index of their function.
    ///
    /// A run that `has_failed` is repeated in parts. Those need its answers, which may have cost money.
    pub fn end(&self, has_failed: bool) -> Option<(usize, Vec<Call>)> {
        let book = &mut *lock(&self.0);
        let Some((_, function)) = book.asking.take() else {
            book.entries.retain(|_, entry| has_failed || !entry.is_used);
            return None;
        };
        Some((function, std::mem::take(&mut book.asked)))
    }
}

impl CallResults {
    /// `None` if the answer is missing.
    fn answer(&mut self, site: &str, key: Key) -> Option<Result<String, BadRecord>> {
        let entry = self.entries.get_mut(&key);
        let is_listed = entry.is_some();
        if let Some(Entry {
            answer: Some(answer),
            is_used,
        }) = entry
        {
            *is_used = true;
            return Some(answer.clone());
        }
        let (asking, _) = self.asking.get_or_insert_with(|| (site.to_owned(), key.0));
        self.is_closed |= asking != site;
        if !self.is_closed && !is_listed {
            self.asked.push(Call::new(key.1.clone(), key.2.clone()));
            self.entries.insert(
                key,
                Entry {
                    answer: None,
                    is_used: false,
                },
            );
        }
        None
    }
}

/// What the planner takes for a function of a service.
struct LookUp {
    name: String,
    signature: Signature,
    service: FunctionService,
    answers: SharedCallResults,
    index: usize,
}

impl LookUp {
    fn rows(&self, arguments: &[ArrayRef], count: usize) -> Result<RecordBatch> {
        let parameters = self.service.parameters.iter().zip(arguments);
        let fields =
            parameters.map(|((name, _), it)| Field::new(name, it.data_type().clone(), true));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let options = RecordBatchOptions::new().with_row_count(Some(count));
        Ok(RecordBatch::try_new_with_options(
            schema,
            arguments.to_vec(),
            &options,
        )?)
    }

    /// A result follows the rules of a field in a topic.
    fn decoder(&self) -> RowDecoder {
        let result = Column {
            name: "result".to_owned(),
            column_type: self.service.result.clone(),
            nullable: true,
        };
        RowDecoder::declared(TopicSchema::of_json(vec![result]))
    }
}

impl ScalarUDFImpl for LookUp {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.service.result.arrow())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (count, name) = (call.number_rows, &self.service.name);
        let all = call.args.into_iter().map(|it| it.into_array(count));
        let all = all.collect::<Result<Vec<_>>>()?;
        let [sites, partitions, offsets, arguments @ ..] = &all[..] else {
            return internal_err!("the call of {name} has no place");
        };
        let (sites, rows) = (cast(sites, &DataType::Utf8)?, self.rows(arguments, count)?);
        let (partitions, offsets) = (
            cast(partitions, &DataType::Int64)?,
            cast(offsets, &DataType::Int64)?,
        );
        let (cells, mut decoder, mut book) =
            (Cells::new(&rows)?, self.decoder(), lock(&self.answers.0));
        let mut record = Record {
            topic: "".into(),
            partition: 0,
            offset: 0,
            growths: 0,
            timestamp: 0,
            key: None,
            value: None,
            headers: Vec::new(),
        };
        for at in 0..count {
            let (site, row) = (sites.as_string::<i32>().value(at), cells.json(at)?);
            let source = site.split_once(' ').map_or(site, |(_, source)| source);
            let [partition, offset] =
                [&partitions, &offsets].map(|it| it.as_primitive::<Int64Type>().value(at));
            let answer = match &book.stand_in {
                Some(stand_in) => Some(stand_in(name, &row)),
                None => book.answer(
                    site,
                    (self.index, format!("{source}\0{partition}\0{offset}"), row),
                ),
            };
            let answer = answer
                .transpose()
                .map_err(|cause| exec_datafusion_err!("{name}: {cause}"))?;
            record.value =
                Some(format!(r#"{{"result":{}}}"#, answer.as_deref().unwrap_or("null")).into());
            decoder
                .push(&record)
                .map_err(|cause| exec_datafusion_err!("{name}: {cause}"))?;
        }
        Ok(ColumnarValue::Array(
            decoder.finish()?.rows.column(0).clone(),
        ))
    }
}

/// Leaves the options out, because they may have a secret.
impl std::fmt::Debug for LookUp {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.name)
    }
}

impl PartialEq for LookUp {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for LookUp {}

impl Hash for LookUp {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
