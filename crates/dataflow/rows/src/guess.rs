//! Guesses the columns of JSON records. `produce` surveys whole files, and stores the survey with the topic. SQL continues it with a sample.
//!
//! Invariant: the type of a column holds every value that was added.

mod growth;
#[cfg(test)]
mod tests;
mod value;

use mainstem_schema::scanner::{Expected, Scanner};
use mainstem_stdx::cell::{is_long_integer, is_marker, is_number};
use serde::{Deserialize, Serialize};

use crate::json;
use crate::limits::{
    GUESSED_COLUMNS_MAX, GUESSED_NAME_BYTES_MAX, NULL_MARKS_MAX, SURVEY_BYTES_MAX,
    SURVEYED_FIELDS_MAX,
};
use crate::scalar::time;
use crate::scalar::value::Scalar;
use crate::schema::{ColumnType, SYSTEM_COLUMNS, identifier};
use crate::spelling::{DateOrder, ValueFormat};
pub use growth::{grow, grow_for_number, grow_to, rounded};
pub use value::InferredType;
pub use value::decimal;
use value::narrowest;

/// What strings may stand for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Strings {
    /// Text, or dates and times in ISO 8601.
    #[default]
    Plain,
    /// Also other dates, and marks for NULL.
    Dates,
    /// Also numbers and booleans, as in CSV.
    Cells,
}

/// What the values so far allow for each field. Its JSON is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TypeInference(Vec<Found>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Found {
    name: String,
    #[serde(rename = "type")]
    guess: InferredType,
    #[serde(skip_serializing_if = "is_default")]
    strings: Strings,
    #[serde(skip_serializing_if = "is_default")]
    nulls: Vec<String>,
    /// The orders that fit all dates. Empty until a date needs one.
    #[serde(skip_serializing_if = "is_default")]
    orders: Vec<DateOrder>,
    /// The first date that differed between the orders that were possible then.
    #[serde(skip_serializing_if = "is_default")]
    ambiguous: Option<String>,
    /// The value that has turned dates into text.
    #[serde(skip)]
    misfit: Option<String>,
    /// True if a sample of the values would give another type.
    #[serde(skip)]
    is_telling: bool,
}

/// A column as a survey has found it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InferredColumn {
    /// As in the records.
    pub field: String,
    pub column_type: ColumnType,
    pub spelling: ValueFormat,
    /// False if its dates read the same in any order, as those with the name of a month do.
    pub needs_order: bool,
}

/// Why a column of dates is TEXT.
#[derive(Debug, PartialEq, Eq)]
pub enum DateWarning<'a> {
    /// All its dates fit these orders, and this one differs between them.
    Ambiguous(&'a str, &'a [DateOrder]),
    Misfit(&'a str),
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl TypeInference {
    /// Reads the property of a topic. Whatever else it may hold counts as no survey.
    pub fn parse(property: &str) -> Self {
        let mut survey: Self = serde_json::from_str(property).unwrap_or_default();
        survey.0.truncate(SURVEYED_FIELDS_MAX);
        survey
    }

    /// The value of the property. If it would be too long, the columns that a sample finds as well are left out. `None` if that isn't enough.
    pub fn property(&self) -> Option<String> {
        let text = |all: &[&Found]| {
            serde_json::to_string(all)
                .ok()
                .filter(|it| it.len() <= SURVEY_BYTES_MAX)
        };
        let mut all = Vec::from_iter(&self.0);
        text(&all).or_else(|| {
            all.retain(|it| it.is_telling);
            text(&all)
        })
    }

    /// Adds what a file's schema or an option says about a field.
    pub fn declare(&mut self, field: &str, guess: InferredType) {
        if let Some(found) = self.find(self.0.len(), field, Strings::Plain) {
            found.is_telling = true;
            found.guess.join(guess);
        }
    }

    /// Adds a value, unless it isn't an object. `order` is that of its dates, if the user has named it.
    pub fn add(&mut self, value: &[u8], strings: Strings, order: Option<DateOrder>) {
        if self.surely_holds(value, strings) {
            return;
        }
        let fields = str::from_utf8(value)
            .ok()
            .and_then(|it| json::fields(it).ok());
        for (place, (name, raw)) in fields.into_iter().flatten().enumerate() {
            if let Some(found) = self.find(place, &name, strings) {
                found.add(raw.get(), order);
            }
        }
    }

    /// A shortcut for an object with the known fields in their order, and usual values. If it is true, adding it changes nothing.
    fn surely_holds(&self, object: &[u8], strings: Strings) -> bool {
        let mut known = self.0.iter();
        let read = Scanner::new(object).members(|json| {
            let holds = known.next().is_some_and(|it| {
                (strings == Strings::Plain || strings == it.strings)
                    && json.accept_name(&it.name)
                    && json
                        .skip()
                        .is_ok_and(|value| it.guess.surely_holds(value.trim_ascii_start()))
            });
            holds.then_some(()).ok_or(Expected("a usual field"))
        });
        read.is_ok()
    }

    /// Most records have their fields in the same order, so `place` is tried first.
    fn find(&mut self, place: usize, name: &str, strings: Strings) -> Option<&mut Found> {
        let all = &mut self.0;
        let at = match all.get(place).is_some_and(|it| it.name == name) {
            true => place,
            false => all
                .iter()
                .position(|it| it.name == name)
                .unwrap_or(all.len()),
        };
        if at == all.len() && at < SURVEYED_FIELDS_MAX {
            let name = name.to_owned();
            all.push(Found {
                name,
                ..Found::default()
            });
        }
        let found = all.get_mut(at)?;
        if strings != Strings::Plain {
            found.strings = strings;
        }
        Some(found)
    }

    /// The fields in the order of their appearance.
    pub fn fields(&self) -> Vec<InferredColumn> {
        self.0.iter().map(Found::finish).collect()
    }

    pub fn doubts(&self) -> impl Iterator<Item = (&str, DateWarning<'_>)> {
        self.0
            .iter()
            .filter_map(|it| Some((&*it.name, it.doubt()?)))
    }

    /// True if SQL would guess other types from the records alone.
    pub fn is_telling(&self) -> bool {
        let mut telling = self.0.iter().filter(|it| it.is_telling);
        telling
            .any(|it| it.strings == Strings::Plain || it.finish().column_type != ColumnType::Text)
    }
}

impl Found {
    fn add(&mut self, json: &str, order: Option<DateOrder>) {
        if self.guess.surely_holds(json.as_bytes()) {
            return;
        }
        let is_lenient = self.strings != Strings::Plain && json.starts_with('"');
        let Some(text) = is_lenient.then(|| json::text(json)).flatten() else {
            return self.guess.add(json, 0);
        };
        let text = text.trim();
        let is_known = self.nulls.iter().any(|it| it == text);
        if is_known || ((text.is_empty() || is_marker(text)) && self.nulls.len() < NULL_MARKS_MAX) {
            self.nulls.extend((!is_known).then(|| text.to_owned()));
            self.is_telling = true;
            return;
        }
        let plain = narrowest(&Scalar::Text(text.into())).filter(|it| *it != ColumnType::Text);
        self.is_telling |= plain.is_none();
        let meant = plain
            .or_else(|| self.cell(text))
            .or_else(|| self.date(text, order));
        if meant.is_none() && !(self.orders.is_empty() && readings(text, &[]).is_empty()) {
            self.misfit = Some(text.to_owned());
        }
        self.guess
            .join(InferredType::Plain(meant.unwrap_or(ColumnType::Text)));
    }

    fn cell(&self, text: &str) -> Option<ColumnType> {
        if self.strings != Strings::Cells {
            return None;
        }
        if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") {
            return Some(ColumnType::Boolean);
        }
        // A workbook's reader writes a duration as `PT90S`.
        let seconds = text.trim_start_matches('-').strip_prefix("PT");
        if seconds
            .and_then(|it| it.strip_suffix('S'))
            .is_some_and(is_number)
        {
            return Some(ColumnType::Interval);
        }
        (is_number(text) && !is_long_integer(text))
            .then(|| narrowest(&Scalar::Number(text.into())))?
    }

    fn date(&mut self, text: &str, order: Option<DateOrder>) -> Option<ColumnType> {
        let mut readings = readings(text, &self.orders);
        let is_plain = readings.len() == DateOrder::ALL.len()
            && readings.iter().all(|(_, iso)| *iso == readings[0].1);
        readings.retain(|(it, _)| is_plain || order.is_none_or(|named| named == *it));
        let (_, first) = readings.first()?;
        if self.ambiguous.is_none() && readings.iter().any(|(_, iso)| iso != first) {
            self.ambiguous = Some(text.to_owned());
        }
        self.orders = readings.iter().map(|(order, _)| *order).collect();
        narrowest(&Scalar::Text(first.into()))
    }

    fn doubt(&self) -> Option<DateWarning<'_>> {
        match (&self.misfit, &self.ambiguous) {
            (Some(misfit), _) => Some(DateWarning::Misfit(misfit)),
            (_, Some(date)) if self.orders.len() > 1 => {
                Some(DateWarning::Ambiguous(date, &self.orders))
            }
            _ => None,
        }
    }

    fn finish(&self) -> InferredColumn {
        let column_type = match self.doubt() {
            Some(_) => ColumnType::Text,
            None => self.guess.clone().finish(),
        };
        let spelling = match column_type {
            ColumnType::Text => ValueFormat::default(),
            _ => ValueFormat {
                nulls: self.nulls.clone(),
                order: self.orders.first().copied(),
                header: None,
            },
        };
        let field = self.name.clone();
        let needs_order = self.orders.len() == 1;
        InferredColumn {
            field,
            column_type,
            spelling,
            needs_order,
        }
    }
}

/// The orders in which a text is a date, each with that date in ISO 8601. Any order is possible until some are `known`.
fn readings(text: &str, known: &[DateOrder]) -> Vec<(DateOrder, String)> {
    let all = DateOrder::ALL.into_iter();
    let all = all.filter(|it| known.is_empty() || known.contains(it));
    let all = all.filter_map(|order| Some((order, order.iso(text)?)));
    Vec::from_iter(all.filter(|(_, iso)| time::timestamp(iso).is_some()))
}

/// The name of a field's column, as a statement writes it. Names without quotes are lower case, and fit a field in any case.
pub fn column_name(field: &str, all: &[InferredColumn]) -> String {
    let spellings = all.iter().filter(|it| it.field.eq_ignore_ascii_case(field));
    match spellings.count() {
        1 => identifier(&field.to_ascii_lowercase()),
        _ => identifier(field),
    }
}

/// Removes the fields that get no column. Returns which they are and why, for the user.
#[must_use]
pub fn retain_columns(fields: &mut Vec<InferredColumn>) -> Option<String> {
    const NAMED_FIELDS: usize = 3;
    const NAME_CHARS: usize = 40;
    let quote =
        |it: &InferredColumn| format!("{:?}", String::from_iter(it.field.chars().take(NAME_CHARS)));
    let excess = fields.get(GUESSED_COLUMNS_MAX).map(|first| {
        let first = quote(first);
        format!("{first} and all later fields, because at most {GUESSED_COLUMNS_MAX} columns are inferred")
    });
    fields.truncate(GUESSED_COLUMNS_MAX);
    let unfit = fields
        .iter()
        .filter_map(|it| Some(format!("{}, because {}", quote(it), unfit_name(&it.field)?)));
    let mut causes = Vec::from_iter(unfit);
    if let more @ 1.. = causes.len().saturating_sub(NAMED_FIELDS) {
        causes.truncate(NAMED_FIELDS);
        causes.push(format!("{more} more with such names"));
    }
    causes.extend(excess);
    fields.retain(|it| can_be_column(&it.field));
    (!causes.is_empty()).then(|| {
        format!(
            "SQL has no column for {}. To read them, declare the topic with CREATE SOURCE, or rename the fields",
            causes.join("; ")
        )
    })
}

pub fn can_be_column(field: &str) -> bool {
    unfit_name(field).is_none()
}

/// Whoever writes the topic chooses the names, and a terminal shows them.
fn unfit_name(field: &str) -> Option<String> {
    let mut system = SYSTEM_COLUMNS.iter();
    if field.is_empty() {
        Some("it has no name".to_owned())
    } else if field.len() > GUESSED_NAME_BYTES_MAX {
        Some(format!(
            "its name has more than {GUESSED_NAME_BYTES_MAX} bytes"
        ))
    } else if field.contains(char::is_control) {
        Some("its name has a line break or another control character".to_owned())
    } else {
        let is_taken = system.any(|(name, _)| name.eq_ignore_ascii_case(field));
        is_taken.then(|| "a system column has that name".to_owned())
    }
}
