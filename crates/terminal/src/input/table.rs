//! Converts CSV rows to JSON objects.
//!
//! Invariant: a column has the same type in all rows, and numbers keep all their digits. The first rows wait until the types are decided,
//! so a warning or an error about them comes before the first record.

use mainstem_stdx::cell::is_marker;

use super::chunks::Cells;
use super::header::Header;
use super::numbers::{DecimalMark, Misreading, Notation, is_any_number};
use super::survey::{Kind, NonNumericValue, are_codes, missed_delimiter, option, shown, survey};
use super::{InputRecord, Output};
use crate::error::TerminalError;
use crate::limits::{SAMPLE_BYTES, SAMPLE_ROWS};
use crate::options::ProduceOptions;

struct Column {
    /// The name as a JSON string, with quotes and a colon.
    label: String,
    has_name: bool,
    is_key: bool,
    /// False if an option names its type.
    is_guessed: bool,
    /// True once a warning has said that its text cells become numbers.
    is_reported: bool,
    /// True if it has numbers and null markers. Its records have strings, but SQL reads them as numbers.
    has_markers: bool,
    /// `None` until the type is decided.
    kind: Option<Kind>,
}

impl Column {
    /// True if the cell is the column's first value, and a number. It stays text.
    fn is_first_number(&mut self, cell: &str, mark: DecimalMark) -> bool {
        if self.kind != Some(Kind::Unseen) || cell.trim().is_empty() || is_marker(cell.trim()) {
            return false;
        }
        self.kind = Some(Kind::Text);
        is_any_number(cell.trim(), &[mark])
    }
}

/// What a column holds whose cells look like numbers.
enum Meaning {
    Codes,
    Amounts,
}

/// What a row may cause a warning for. Each is reported once.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RowWarning {
    NoValues,
    RepeatedHeader,
    Unnamed,
    LateMark,
}

pub(super) struct Table {
    options: ProduceOptions,
    /// `None` until it's read.
    header: Option<Header>,
    columns: Vec<Column>,
    /// Rows that wait until the types are decided.
    waiting: Vec<(u64, Cells)>,
    waiting_bytes: usize,
    reported: Vec<RowWarning>,
    has_ambiguous_cell: bool,
}

impl Table {
    pub(super) fn new(options: &ProduceOptions) -> Result<Self, TerminalError> {
        if let Some(field) = options
            .text
            .iter()
            .find(|field| options.number.contains(field))
        {
            let message = format!("column {field:?} can't be both text and numbers");
            return Err(TerminalError::usage(
                message,
                "leave out --text or --number for it",
            ));
        }
        let mut table = Self {
            options: options.clone(),
            header: None,
            columns: Vec::new(),
            waiting: Vec::new(),
            waiting_bytes: 0,
            reported: Vec::new(),
            has_ambiguous_cell: false,
        };
        if !options.columns.is_empty() {
            table.set_header(Header::new(
                None,
                options.columns.iter().map(String::as_str),
            )?)?;
        }
        Ok(table)
    }

    pub(super) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn take(
        &mut self,
        line: u64,
        cells: Cells,
        out: &mut Output,
    ) -> Result<(), TerminalError> {
        let mut report = |row_warning, warning: &dyn Fn() -> String| {
            if !self.reported.contains(&row_warning) {
                self.reported.push(row_warning);
                out.warnings.push(warning());
            }
        };
        if cells.iter().all(|cell| cell.trim().is_empty()) {
            // A database writes a row of nulls in the same way.
            if self
                .header
                .as_ref()
                .is_some_and(|header| header.names.len() == cells.count())
            {
                report(RowWarning::NoValues, &|| {
                    format!("line {line} has no value; such rows are left out")
                });
            }
            return Ok(());
        }
        let Some(header) = &self.header else {
            let header = Header::new(Some(line), cells.iter())?;
            out.warnings.extend(header.doubt());
            return self.set_header(header);
        };
        if header.is_repeated_in(&cells) {
            // A list of words may contain its own heading.
            let is_kept = cells.count() == 1;
            let result = if is_kept {
                "it is sent as a value"
            } else {
                "such rows are left out"
            };
            report(RowWarning::RepeatedHeader, &|| {
                format!("line {line} repeats the header; {result}")
            });
            if !is_kept {
                return Ok(());
            }
        }
        if let Some(column) = header.check(line, &cells)? {
            report(RowWarning::Unnamed, &|| {
                format!("column {column} has no name, so its field is called \"\"")
            });
        }
        if self.columns.iter().all(|column| column.kind.is_some()) {
            return self.convert(line, &cells, out);
        }
        self.waiting_bytes += cells.text.len();
        self.waiting.push((line, cells));
        if self.waiting.len() >= SAMPLE_ROWS || self.waiting_bytes >= SAMPLE_BYTES {
            self.settle(out)?;
        }
        Ok(())
    }

    /// Decides the types from the waiting rows, and converts these rows.
    pub(super) fn settle(&mut self, out: &mut Output) -> Result<(), TerminalError> {
        let rows = std::mem::take(&mut self.waiting);
        let Some(header) = self.header.as_ref().filter(|_| !rows.is_empty()) else {
            return Ok(());
        };
        let mut blockers: Vec<(NonNumericValue<'_>, Vec<&str>)> = Vec::new();
        let mut told = Vec::new();
        let columns = self.columns.iter_mut().zip(&header.names).enumerate();
        for (at, (column, name)) in columns.filter(|(_, (column, _))| column.kind.is_none()) {
            let cells = rows
                .iter()
                .filter_map(|(line, cells)| Some((*line, cells.get(at)?.trim())));
            let cells = cells.filter(|(_, cell)| !is_null(cell, &self.options.null));
            let cells = Vec::from_iter(cells);
            let is_string = |row: &&(u64, Cells)| row.1.strings.binary_search(&at).is_ok();
            let strings = rows.iter().filter(is_string).count();
            // The numbers of a workbook come with a point, so its text cells among them can't have a comma.
            let marks: &[DecimalMark] = match () {
                () if self.options.decimal_comma => &[DecimalMark::Comma],
                () if strings > 0 && strings < cells.len() => &[DecimalMark::Point],
                () => &[DecimalMark::Point, DecimalMark::Comma],
            };
            let (mut kind, blocker) = survey(&cells, marks);
            match kind {
                Kind::Number(_) if strings > 0 && are_codes(&cells) => {
                    kind = Kind::Text;
                    told.push((name.clone(), Meaning::Codes));
                }
                Kind::Number(notation) if !self.options.decimal_comma && notation.has_amounts() => {
                    told.push((name.clone(), Meaning::Amounts));
                }
                _ => {}
            }
            column.kind = Some(kind);
            let is_solved = |it: &NonNumericValue<'_>| {
                matches!(it, NonNumericValue::Markers(_)) && self.options.surveys_cells()
            };
            column.has_markers = blocker.as_ref().is_some_and(is_solved);
            let Some(blocker) = blocker.filter(|it| !is_solved(it)) else {
                continue;
            };
            match blockers.iter_mut().find(|(other, _)| *other == blocker) {
                Some((_, names)) => names.push(name),
                None => blockers.push((blocker, vec![name])),
            }
        }
        out.warnings.extend(
            blockers
                .iter()
                .map(|(blocker, names)| blocker.warning(names)),
        );
        if let ([name], None) = (header.names.as_slice(), self.options.delimiter) {
            let texts = Vec::from_iter(rows.iter().map(|(_, cells)| cells.text.as_str()));
            out.warnings.extend(missed_delimiter(name, &texts));
        }
        #[cfg(feature = "products")]
        self.tell(told, out);
        self.choose_open_marks(rows[0].1.delimiter);
        // An ambiguous cell must fail before the first record.
        let count = out.records.len();
        let mut rows = rows.iter();
        let converted = rows.try_for_each(|(line, cells)| self.convert(*line, cells, out));
        if self.has_ambiguous_cell {
            out.records.truncate(count);
        }
        converted
    }

    /// Gives SQL the types that it can't infer from the records.
    #[cfg(feature = "products")]
    fn tell(&self, columns: Vec<(String, Meaning)>, out: &mut Output) {
        use mainstem_rows::guess::InferredType;
        use mainstem_rows::schema::ColumnType;
        for (name, meaning) in columns {
            let column_type = match meaning {
                Meaning::Codes => ColumnType::Text,
                // It widens for more digits.
                Meaning::Amounts => ColumnType::Decimal(18, 2),
            };
            out.types.push((name, InferredType::Plain(column_type)));
        }
        let named = self.columns.iter().filter(|it| it.has_name);
        let nulls = Vec::from_iter(named.map(|it| format!("{}null", it.label)));
        out.outline = (!out.types.is_empty()).then(|| format!("{{{}}}", nulls.join(",")));
    }

    /// Semicolons are the delimiter where a comma is the decimal mark, but also elsewhere. So there, only the other columns can decide `1.200`.
    fn choose_open_marks(&mut self, delimiter: u8) {
        let kinds = self.columns.iter_mut().map(|it| &mut it.kind);
        let mut notations = Vec::from_iter(kinds.filter_map(|it| match it {
            Some(Kind::Number(notation)) => Some(notation),
            _ => None,
        }));
        let has = |mark| notations.iter().any(|it| it.mark == Some(mark));
        let usual = match (has(DecimalMark::Point), has(DecimalMark::Comma)) {
            (false, true) if delimiter != b',' => Some(DecimalMark::Comma),
            (false, false) | (true, true) if delimiter == b';' => None,
            _ => Some(DecimalMark::Point),
        };
        for notation in &mut notations {
            notation.mark = notation.mark.or(usual);
        }
    }

    fn given_mark(&self) -> DecimalMark {
        match self.options.decimal_comma {
            true => DecimalMark::Comma,
            false => DecimalMark::Point,
        }
    }

    fn set_header(&mut self, header: Header) -> Result<(), TerminalError> {
        let ProduceOptions {
            key, text, number, ..
        } = &self.options;
        for field in key.iter().chain(text).chain(number) {
            if !header.names.iter().any(|name| name == field.trim()) {
                return Err(TerminalError::usage(
                    format!("the header has no column {field:?}"),
                    format!("its columns are {}", header.names.join(", ")),
                ));
            }
        }
        let mut given = Notation::plain(Some(self.given_mark()));
        given.is_formatted = true;
        let column = |name: &String| {
            let is_in = |fields: &[String]| fields.iter().any(|field| field.trim() == name);
            Column {
                label: format!("{}:", serde_json::Value::from(name.as_str())),
                has_name: !name.is_empty(),
                is_key: is_in(key.as_slice()),
                is_guessed: !is_in(number),
                is_reported: false,
                has_markers: false,
                kind: match () {
                    // The schema gives the columns their types later.
                    () if self.options.has_value_schema() || is_in(text) => Some(Kind::Text),
                    () if is_in(number) => Some(Kind::Number(given)),
                    () => None,
                },
            }
        };
        self.columns = header.names.iter().map(column).collect();
        self.header = Some(header);
        Ok(())
    }

    fn convert(&mut self, line: u64, cells: &Cells, out: &mut Output) -> Result<(), TerminalError> {
        let (nulls, mark) = (&self.options.null, self.given_mark());
        let names = self.header.as_ref().map_or(&[][..], |header| &header.names);
        let labels: usize = self
            .columns
            .iter()
            .map(|column| column.label.len() + 4)
            .sum();
        let mut object = Vec::with_capacity(labels + cells.text.len() + 2);
        let mut key = None;
        object.push(b'{');
        let columns = self.columns.iter_mut().zip(cells.iter()).zip(names);
        for (at, ((column, cell), name)) in columns.enumerate() {
            let is_number = matches!(column.kind, Some(Kind::Number(_)));
            let cell = if is_number { cell.trim() } else { cell };
            if !column.has_name && cell.trim().is_empty() {
                continue;
            }
            if object.len() > 1 {
                object.push(b',');
            }
            object.extend_from_slice(column.label.as_bytes());
            let is_mark = is_number && column.is_guessed && is_marker(cell);
            if is_mark && !is_null(cell, nulls) && !self.reported.contains(&RowWarning::LateMark) {
                self.reported.push(RowWarning::LateMark);
                out.warnings.push(late_mark(line, name, cell));
            }
            if is_mark || is_null(cell, nulls) {
                object.extend_from_slice(b"null");
                continue;
            }
            let start = object.len();
            if let Some(Kind::Number(notation)) = &mut column.kind {
                let number = notation.read(cell).map_err(|why| {
                    self.has_ambiguous_cell = why == Misreading::Ambiguous;
                    misread(&why, line, name, cell)
                })?;
                object.extend_from_slice(number.as_bytes());
            } else {
                serde_json::to_writer(&mut object, cell).expect("a vector takes any text");
            }
            let is_unasked = column.is_guessed && mark == DecimalMark::Point && !column.is_reported;
            let becomes_number = is_number || (column.has_markers && !is_marker(cell.trim()));
            if is_unasked && becomes_number && cells.strings.binary_search(&at).is_ok() {
                column.is_reported = true;
                out.warnings.push(text_as_number(line, name, cell));
            }
            if column.is_key {
                key = Some(
                    if is_number {
                        &object[start..]
                    } else {
                        cell.as_bytes()
                    }
                    .to_vec(),
                );
            }
            if column.is_first_number(cell, mark) && !self.options.surveys_cells() {
                out.warnings.push(late_number(line, name));
            }
        }
        object.push(b'}');
        out.records.push(InputRecord {
            line,
            key,
            value: Some(object),
            original: None,
        });
        Ok(())
    }
}

fn misread(why: &Misreading, line: u64, column: &str, cell: &str) -> TerminalError {
    if *why == Misreading::Ambiguous {
        return TerminalError::at_line(
            line,
            format!(
                ": {} in column {column:?} is another number with a decimal comma than with a decimal point",
                shown(cell)
            ),
            format!(
                "for a decimal comma, add --decimal-comma   ·   for a decimal point, add {}",
                option("--number", column)
            ),
        );
    }
    let as_text = format!("make the whole column text: {}", option("--text", column));
    let hint = match () {
        () if is_marker(cell) => format!(
            "if that means no value, add {}   ·   or {as_text}",
            option("--null", cell)
        ),
        () if cell.contains(',') && is_any_number(cell, &[DecimalMark::Comma]) => {
            format!("if that is a decimal comma, add --decimal-comma   ·   or {as_text}")
        }
        () => as_text,
    };
    let cell = shown(cell);
    TerminalError::at_line(
        line,
        format!(": column {column:?} holds numbers, but here it is {cell}"),
        hint,
    )
}

fn late_mark(line: u64, column: &str, cell: &str) -> String {
    let (cell, option) = (shown(cell), option("--null", cell));
    format!(
        "column {column:?} holds numbers, so {cell} in line {line} is sent as null, like all such marks; {option} ends this warning"
    )
}

fn text_as_number(line: u64, column: &str, cell: &str) -> String {
    let (text, number) = (option("--text", column), option("--number", column));
    format!(
        "column {column:?} is read as numbers, but row {line} stores {} as text; {text} keeps the text, and {number} ends this warning",
        shown(cell)
    )
}

fn late_number(line: u64, column: &str) -> String {
    let option = option("--number", column);
    format!(
        "column {column:?} has no value in the first rows, so it is text, but line {line} has a number: add {option}"
    )
}

fn is_null(cell: &str, nulls: &[String]) -> bool {
    cell.is_empty() || nulls.iter().any(|null| null.trim() == cell.trim())
}
