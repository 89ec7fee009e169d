//! Converts CSV rows to JSON objects.
//!
//! Invariant: a column has the same type in all rows, and numbers keep all their digits. The first rows wait until the types are decided.

use csv::StringRecord;

use super::InputRecord;
use crate::cli::ProduceOptions;
use crate::failure::Failure;
use crate::limits::{SAMPLE_BYTES, SAMPLE_ROWS};

/// The largest integer that every JSON reader can represent exactly: 2^53.
const EXACT_MAX: u64 = 1 << 53;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Number,
    Text,
}

struct Column {
    name: String,
    /// The name as a JSON string, with quotes.
    json_name: String,
    /// `None` until the type is decided.
    kind: Option<Kind>,
}

pub(super) struct Table {
    key: Option<String>,
    text: Vec<String>,
    number: Vec<String>,
    null: Option<String>,
    /// Then all columns are text here, and the schema gives them their types later.
    has_schema: bool,
    /// Empty until the header is read.
    columns: Vec<Column>,
    /// Rows that wait until the types are decided.
    waiting: Vec<(u64, StringRecord)>,
    waiting_bytes: usize,
}

impl Table {
    pub(super) fn new(options: &ProduceOptions) -> Result<Self, Failure> {
        if let Some(field) = options
            .text
            .iter()
            .find(|field| options.number.contains(field))
        {
            let message = format!("column {field:?} can't be both text and numbers");
            return Err(Failure::usage(
                message,
                "leave out --text or --number for it",
            ));
        }
        Ok(Self {
            key: options.key.clone(),
            text: options.text.clone(),
            number: options.number.clone(),
            null: options.null.clone(),
            has_schema: options.has_value_schema(),
            columns: Vec::new(),
            waiting: Vec::new(),
            waiting_bytes: 0,
        })
    }

    pub(super) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn take(
        &mut self,
        line: u64,
        cells: StringRecord,
        records: &mut Vec<InputRecord>,
    ) -> Result<(), Failure> {
        if self.columns.is_empty() {
            self.columns = self.header(&cells)?;
            return Ok(());
        }
        if self.columns.iter().all(|column| column.kind.is_some()) {
            records.push(self.record(line, &cells)?);
            return Ok(());
        }
        self.waiting_bytes += cells.as_slice().len();
        self.waiting.push((line, cells));
        if self.waiting.len() >= SAMPLE_ROWS || self.waiting_bytes >= SAMPLE_BYTES {
            self.settle(records)?;
        }
        Ok(())
    }

    /// Decides the types from the waiting rows, and converts these rows.
    pub(super) fn settle(&mut self, records: &mut Vec<InputRecord>) -> Result<(), Failure> {
        if self.waiting.is_empty() {
            return Ok(());
        }
        let rows = std::mem::take(&mut self.waiting);
        let null = self.null.as_deref();
        for (at, column) in self.columns.iter_mut().enumerate() {
            let cells = rows.iter().filter_map(|(_, cells)| cells.get(at));
            let mut cells = cells.filter(|cell| !is_null(cell, null)).peekable();
            let is_number = cells.peek().is_some() && cells.all(is_exact_number);
            let decided = if is_number { Kind::Number } else { Kind::Text };
            column.kind.get_or_insert(decided);
        }
        for (line, cells) in rows {
            records.push(self.record(line, &cells)?);
        }
        Ok(())
    }

    fn header(&self, cells: &StringRecord) -> Result<Vec<Column>, Failure> {
        let named = self.key.iter().chain(&self.text).chain(&self.number);
        for field in named {
            if !cells.iter().any(|name| name == field) {
                let names: Vec<&str> = cells.iter().collect();
                return Err(Failure::usage(
                    format!("the header has no column {field:?}"),
                    format!("its columns are {}", names.join(", ")),
                ));
            }
        }
        let mut columns: Vec<Column> = Vec::new();
        for (at, name) in cells.iter().enumerate() {
            if let Some(first) = columns.iter().position(|column| column.name == name) {
                let (first, second) = (first + 1, at + 1);
                return Err(Failure::with_hint(
                    format!("columns {first} and {second} are both called {name:?}"),
                    "rename one of them: a JSON object has each name only once",
                ));
            }
            let is_in = |names: &[String]| names.iter().any(|field| field == name);
            columns.push(Column {
                name: name.to_owned(),
                json_name: serde_json::Value::from(name).to_string(),
                kind: match () {
                    () if self.has_schema || is_in(&self.text) => Some(Kind::Text),
                    () if is_in(&self.number) => Some(Kind::Number),
                    () => None,
                },
            });
        }
        Ok(columns)
    }

    fn record(&self, line: u64, cells: &StringRecord) -> Result<InputRecord, Failure> {
        let mut key = None;
        let mut object = String::with_capacity(cells.as_slice().len() * 2);
        for (column, cell) in self.columns.iter().zip(cells) {
            object.push(if object.is_empty() { '{' } else { ',' });
            object.push_str(&column.json_name);
            object.push(':');
            if is_null(cell, self.null.as_deref()) {
                object.push_str("null");
                continue;
            }
            if self.key.as_ref() == Some(&column.name) {
                key = Some(cell.as_bytes().to_vec());
            }
            match column.kind {
                Some(Kind::Number) if is_number(cell) => object.push_str(cell),
                Some(Kind::Number) => return Err(not_a_number(line, &column.name, cell)),
                _ => object.push_str(&serde_json::Value::from(cell).to_string()),
            }
        }
        object.push('}');
        Ok(InputRecord {
            line,
            key,
            value: Some(object.into_bytes()),
        })
    }
}

fn not_a_number(line: u64, column: &str, cell: &str) -> Failure {
    let shown: String = cell.chars().take(40).collect();
    Failure::with_hint(
        format!("line {line}: column {column:?} holds numbers, but here it is {shown:?}"),
        format!("make the whole column text: --text {column}"),
    )
}

fn is_null(cell: &str, null: Option<&str>) -> bool {
    cell.is_empty() || null == Some(cell)
}

/// Whether a cell is a valid JSON number that can be copied unchanged: no plus, no leading zeros, and digits on both sides of the point.
fn is_number(text: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|at| at.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (number, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, Some(exponent)),
        None => (unsigned, None),
    };
    let (whole, fraction) = match number.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (number, None),
    };
    let exponent = exponent.map(|text| text.strip_prefix(['+', '-']).unwrap_or(text));
    is_digits(whole)
        && (whole == "0" || !whole.starts_with('0'))
        && fraction.is_none_or(is_digits)
        && exponent.is_none_or(is_digits)
}

/// Whether every JSON reader keeps this number exactly. Longer integers are usually identifiers.
fn is_exact_number(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let is_whole = digits.bytes().all(|at| at.is_ascii_digit());
    let is_exact = || {
        digits
            .parse::<u64>()
            .is_ok_and(|number| number <= EXACT_MAX)
    };
    is_number(text) && (!is_whole || is_exact())
}
