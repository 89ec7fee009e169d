//! Splits a record that is one line of CSV or TSV. Quotes must enclose a whole field, because a guess would drop characters.

use std::borrow::Cow;

use mainstem_rows::schema::{Column, ColumnType};
use mainstem_stdx::csv::{CsvDialect, DELIMITERS, QuoteError, Quoting};

use super::DecodeErrorCause;
use super::number::Number;
use super::value::Scalar;

const LINE_ENDS: [char; 2] = ['\r', '\n'];

/// A field for each column. An empty field is null.
pub(super) fn line<'a>(
    text: &'a str,
    delimiter: u8,
    columns: &[Column],
) -> Result<Vec<Option<Scalar<'a>>>, DecodeErrorCause> {
    let text = text.trim_matches(LINE_ENDS);
    let fields = split(text, delimiter).and_then(|fields| match (fields.len(), columns.len()) {
        (found, wanted) if found == wanted => Ok(fields),
        (found, wanted) => Err(DecodeErrorCause::FieldCount { found, wanted }),
    });
    let fields = fields.map_err(|cause| other_delimiter(text, columns.len()).unwrap_or(cause))?;
    check_header(&fields, columns)?;
    let scalar = |(field, column): (Cow<'a, str>, &Column)| {
        let is_blank = *column.column_type.as_read() != ColumnType::Text && field.trim().is_empty();
        Some(match Number::parse(&field) {
            _ if is_blank || field.is_empty() => Scalar::Null,
            Some(_) => Scalar::Number(field),
            None => Scalar::Text(field),
        })
    };
    Ok(fields.into_iter().zip(columns).map(scalar).collect())
}

pub fn split(text: &str, delimiter: u8) -> Result<Vec<Cow<'_, str>>, DecodeErrorCause> {
    let dialect = CsvDialect::new(delimiter, Quoting::PaddedField);
    let mut bytes = text.as_bytes();
    let (mut fields, mut next) = (Vec::new(), (!text.is_empty()).then_some(0));
    while let Some(start) = next {
        let field = dialect
            .field(&mut bytes, start)
            .map_err(|error| match error {
                QuoteError::Unclosed { .. } => DecodeErrorCause::OpenQuote,
                QuoteError::TextAfterQuote { .. } => DecodeErrorCause::AfterQuote,
            })?;
        next = match bytes.get(field.end) {
            Some(byte) if *byte == delimiter => Some(field.end + 1),
            Some(_) => return Err(DecodeErrorCause::SeveralLines),
            None => None,
        };
        fields.push(if field.is_escaped {
            let mut value = Vec::with_capacity(field.value.len());
            dialect.append(bytes, &field, &mut value);
            Cow::Owned(String::from_utf8(value).expect("only quotes were removed"))
        } else {
            Cow::Borrowed(&text[field.value])
        });
    }
    Ok(fields)
}

fn other_delimiter(text: &str, wanted: usize) -> Option<DecodeErrorCause> {
    let fits = |other| split(text, other).is_ok_and(|fields| fields.len() == wanted);
    let delimiter = DELIMITERS
        .into_iter()
        .find(|other| wanted > 1 && fits(*other))?;
    Some(DecodeErrorCause::Delimiter { delimiter })
}

/// A header would be a row if all columns are TEXT. With one column, a value can equal its name by chance.
fn check_header(fields: &[Cow<'_, str>], columns: &[Column]) -> Result<(), DecodeErrorCause> {
    let names = |field: &str, column: &Column| field.trim().eq_ignore_ascii_case(&column.name);
    let is_named = |column| fields.iter().any(|field| names(field, column));
    if columns.len() < 2 || !columns.iter().all(is_named) {
        return Ok(());
    }
    let mut pairs = fields.iter().zip(columns);
    match pairs.all(|(field, column)| names(field, column)) {
        true => Err(DecodeErrorCause::Header),
        false => Err(DecodeErrorCause::HeaderOrder),
    }
}
