//! Reads a file for the console, and prints what `produce` would send. A file that crashes this process leaves the node alone.

use std::io::{BufWriter, Write};

use indicatif::ProgressBar;
use serde::{Deserialize, Serialize};

use super::InputSource;
use super::columns::{Columns, Shown};
use crate::error::TerminalError;
use crate::input::{ChunkConverter, Output, SplitError, rows_advice};
use crate::limits::UPLOADED_RECORD_BYTES_MAX;
use crate::options::{InputFormat, ProduceOptions};

/// The first line of the output, once the whole file is checked. Each further line is a record.
#[derive(Serialize, Deserialize)]
pub struct Summary {
    pub records: u64,
    pub columns: Vec<Shown>,
    pub warnings: Vec<String>,
    /// What to [store](super::columns::store).
    pub property: Option<String>,
}

pub async fn print(
    options: &ProduceOptions,
    source: &InputSource,
    stored: &str,
) -> Result<(), TerminalError> {
    let mut columns = Columns::new(Some(stored.to_owned()));
    let (mut records, mut warnings) = (0, Vec::new());
    read(options, source, &mut |out, format| {
        columns.add(out, format, options);
        records += out.records.len() as u64;
        warnings.append(&mut out.warnings);
        Ok(())
    })
    .await?;
    columns.check(options)?;
    warnings.extend(columns.warnings());
    let property = columns.property().unwrap_or_else(|cause| {
        warnings.push(super::columns::not_stored(&options.topic, &cause));
        None
    });
    let summary = Summary {
        records,
        columns: columns.shown(),
        warnings,
        property,
    };
    let mut lines = BufWriter::new(crate::streams::stdout());
    writeln!(
        lines,
        "{}",
        serde_json::to_string(&summary).expect("it has only texts and numbers")
    )?;
    read(options, source, &mut |out, _| {
        let mut values = out.records.iter().filter_map(|it| it.value.as_deref());
        Ok(values
            .try_for_each(|value| lines.write_all(value).and_then(|()| lines.write_all(b"\n")))?)
    })
    .await?;
    Ok(lines.flush()?)
}

type Take<'a> = &'a mut dyn FnMut(&mut Output, InputFormat) -> Result<(), TerminalError>;

async fn read(
    options: &ProduceOptions,
    source: &InputSource,
    take: Take<'_>,
) -> Result<(), TerminalError> {
    let mut converter = ChunkConverter::new(options)?;
    let mut pieces = source.read(options, UPLOADED_RECORD_BYTES_MAX, &ProgressBar::hidden())?;
    let too_large =
        |line, hint| TerminalError::with_hint(format!("line {line} has more than 1 MB"), hint);
    let other_way = || "load it with mainstem produce".to_owned();
    loop {
        let (group, mut out) = (pieces.next().await, Output::default());
        let has_ended = group.is_none();
        match group {
            Some(Ok(group)) => group
                .into_iter()
                .try_for_each(|piece| converter.take(piece, &mut out))?,
            Some(Err(SplitError::TooLong { line })) => return Err(too_large(line, other_way())),
            Some(Err(SplitError::HasRows { line, path })) => {
                return Err(too_large(line, rows_advice(&path)));
            }
            Some(Err(SplitError::Failed(failure))) => return Err(failure),
            None => converter.settle(true, &mut out)?,
        }
        if converter.input == InputFormat::Lossless {
            let message =
                "the file has saved records, and the console can't send their keys and headers";
            return Err(TerminalError::with_hint(message, other_way()));
        }
        let mut records = out.records.iter();
        if let Some(large) = records.find(|it| {
            it.value
                .as_ref()
                .is_some_and(|it| it.len() > UPLOADED_RECORD_BYTES_MAX)
        }) {
            return Err(too_large(large.line, other_way()));
        }
        take(&mut out, converter.input)?;
        if has_ended {
            return Ok(());
        }
    }
}
