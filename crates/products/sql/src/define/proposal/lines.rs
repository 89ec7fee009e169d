//! Recognises records that are lines of CSV, and guesses their columns.

use std::borrow::Cow;
use std::collections::BTreeSet;

use mainstem_rows::guess::{TypeInference, can_be_column};
use mainstem_rows::limits::GUESSED_COLUMNS_MAX;
use mainstem_rows::schema::ColumnType;
use mainstem_stdx::cell::is_number;
use mainstem_stdx::csv::DELIMITERS;
use mainstem_views::decode::{csv_fields, guess_rows};
use serde_json::Value;

type Line<'a> = Vec<Cow<'a, str>>;

/// The delimiter as its option spells it, and the columns. `firsts` are the first values of the partitions: one may be a header.
pub(super) fn guess<V: AsRef<[u8]>>(
    values: &[V],
    firsts: &[V],
) -> Option<(String, Vec<(String, ColumnType)>)> {
    let candidates = DELIMITERS.into_iter().filter_map(|delimiter| {
        let lines = split(values, delimiter)?;
        let width = lines.first()?.len();
        let fits = (2..=GUESSED_COLUMNS_MAX).contains(&width)
            && lines.iter().all(|line| line.len() == width);
        fits.then_some((width, delimiter, lines))
    });
    let (width, delimiter, mut lines) = candidates.max_by_key(|(width, ..)| *width)?;
    let header = split(firsts, delimiter)?
        .into_iter()
        .find(|first| is_header(first, &lines));
    lines.retain(|line| Some(line) != header.as_ref());
    let types = guess_rows(
        &Vec::from_iter(lines.iter().map(object)),
        TypeInference::default(),
    );
    let types = Vec::from_iter(types.into_iter().map(|it| it.column_type));
    let names: Vec<String> = match header {
        Some(header) => header.iter().map(|name| name.trim().to_owned()).collect(),
        // Sentences have commas, too.
        None if types.iter().all(|guess| *guess == ColumnType::Text) => return None,
        None => (1..=width).map(|at| format!("column{at}")).collect(),
    };
    let option = delimiter.escape_ascii().to_string();
    (types.len() == width).then(|| (option, names.into_iter().zip(types).collect()))
}

fn split<V: AsRef<[u8]>>(values: &[V], delimiter: u8) -> Option<Vec<Line<'_>>> {
    let lines = values.iter().map(|value| {
        let text = str::from_utf8(value.as_ref()).ok()?;
        let is_json = text.starts_with(['[', '{']);
        csv_fields(text.trim_matches(['\r', '\n']), delimiter)
            .ok()
            .filter(|_| !is_json)
    });
    lines.collect()
}

/// A header has different names, which start with a letter. No other line has one of them in its column.
fn is_header(first: &Line<'_>, lines: &[Line<'_>]) -> bool {
    let names: BTreeSet<String> = first
        .iter()
        .map(|name| name.trim().to_lowercase())
        .collect();
    let starts_well = |name: &str| name.starts_with(|it: char| it.is_alphabetic() || it == '_');
    let mut others = lines.iter().filter(|line| *line != first);
    names.len() == first.len()
        && first
            .iter()
            .all(|name| starts_well(name) && can_be_column(name.trim()))
        && others.all(|line| line.iter().zip(first).all(|(field, name)| field != name))
}

/// A line as a JSON object.
fn object(line: &Line<'_>) -> String {
    let fields = line.iter().enumerate().map(|(at, field)| match &**field {
        "" => format!("\"{at}\":null"),
        text if is_number(text.trim_ascii_end()) || matches!(text, "true" | "false") => {
            format!("\"{at}\":{text}")
        }
        text => format!("\"{at}\":{}", Value::from(text)),
    });
    format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
}
