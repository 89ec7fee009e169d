//! Follows a file and returns its lines.
//!
//! Invariant: the position is the start of a line, so a restart never splits one.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;

use mainstem_plugin::{
    Batch, Connector, Context, Datum, Direction, Error, Files, Finding, Guarantee, InvalidOption,
    Kind, OptionDef, OptionType, Pending, Record, Schema, Source, SourceOffset, Trial, Tried,
    Value,
};
use mainstem_stdx::text::{self, EncodingError, UTF_8};
use serde_json::{Map, Value as Json};

use super::limits::{LINE_BYTES_MAX, POLL_INTERVAL, READ_BYTES_MAX};
use super::{FileError, io_error, refuse_special};

pub static SOURCE: Connector = Connector {
    class: "org.apache.kafka.connect.file.FileStreamSourceConnector",
    alias: "file-source",
    readme: include_str!("source.md"),
    options: &[
        OptionDef::required("file", OptionType::String, "The file to read."),
        OptionDef::required("topic", OptionType::String, "The topic to write."),
        OptionDef::new(
            "batch.size",
            OptionType::Int(1, 100_000),
            "2000",
            "The most lines in one batch.",
        ),
    ],
    check: |_| Ok(()),
    tasks_max: |_| 1,
    local_path: |config| Some(config.text("file").to_owned()),
    guarantee: |_| Guarantee::ExactlyOnce,
    trial: Some(Trial {
        scope: "The trial reads and transforms the first lines.",
        run: |context, _| {
            Box::pin(async move {
                let mut source = start(&context, &[])?;
                Ok(Tried {
                    records: source.poll().await?.records,
                    findings: source.warning().into_iter().map(Finding::new).collect(),
                    refused: Vec::new(),
                })
            })
        },
    }),
    direction: Direction::Source(|context, offsets| {
        Box::pin(async move { start(&context, &offsets) })
    }),
};

struct FileSource {
    path: PathBuf,
    files: Files,
    topic: Arc<str>,
    schema: Arc<Schema>,
    batch_size: usize,
    partition: Map<String, Json>,
    position: u64,
    /// The bytes of the file from `position` on.
    buffer: Vec<u8>,
    is_missing: bool,
    /// The position of the first line that wasn't UTF-8.
    replaced_at: Option<u64>,
}

fn start(context: &Context, offsets: &[SourceOffset]) -> Result<Box<dyn Source>, Error> {
    let config = &context.config;
    let partition = Map::from_iter([("filename".to_owned(), config.text("file").into())]);
    let stored = offsets.iter().find(|stored| stored.partition == partition);
    let position = stored.map_or(Some(0), |stored| stored.offset.get("position")?.as_u64());
    Ok(Box::new(FileSource {
        path: context.files.permit("file", config.text("file"))?,
        files: context.files.clone(),
        topic: config.text("topic").into(),
        schema: Schema::new(Kind::String).into(),
        batch_size: config.number("batch.size"),
        partition,
        position: position.ok_or_else(|| Error::fatal(FileError::Offset))?,
        buffer: Vec::new(),
        is_missing: false,
        replaced_at: None,
    }))
}

impl Source for FileSource {
    fn poll(&mut self) -> Pending<'_, Batch> {
        Box::pin(async {
            if split_line(&self.buffer).is_none() {
                self.fill()?;
            }
            let records = self.take_lines();
            if records.is_empty() {
                tokio::time::sleep(POLL_INTERVAL).await;
                return Ok(Batch::default());
            }
            Ok(Batch {
                records,
                offsets: vec![SourceOffset {
                    partition: self.partition.clone(),
                    offset: Map::from_iter([("position".to_owned(), self.position.into())]),
                }],
                has_more: split_line(&self.buffer).is_some(),
            })
        })
    }

    fn warning(&self) -> Option<String> {
        let path = self.path.display();
        if self.is_missing {
            return Some(format!("{path} doesn't exist; the task waits for it"));
        }
        let at = self.replaced_at?;
        Some(format!(
            "the line at byte {at} of {path} isn't UTF-8; its invalid bytes became U+FFFD"
        ))
    }
}

impl FileSource {
    fn fill(&mut self) -> Result<(), Error> {
        // The file may have become a link since the last poll.
        let permitted = self.files.permit_path(&self.path);
        permitted.map_err(|cause| InvalidOption::new("file", cause))?;
        refuse_special(&self.path)?;
        let length = self.read();
        self.is_missing = matches!(&length, Err(cause) if cause.kind() == io::ErrorKind::NotFound);
        if self.is_missing {
            return Ok(());
        }
        let (path, position) = (self.path.clone(), self.position);
        if length.map_err(|cause| io_error(&path, cause))? < position {
            return Err(Error::fatal(FileError::Truncated { path, position }));
        }
        if position == 0 {
            let cause = match text::encoding(&self.buffer, UTF_8) {
                Ok((encoding, _)) if encoding != UTF_8 => {
                    Some("the text is UTF-16; save the file as UTF-8".to_owned())
                }
                Ok((_, text)) => split_line(text)
                    .filter(|(line, _)| line.contains(&0))
                    .map(|_| EncodingError::NulCharacter { line: 1 }.to_string()),
                Err(cause) => Some(cause.to_string()),
            };
            if let Some(cause) = cause {
                self.buffer.clear();
                return Err(Error::fatal(FileError::NotUtf8 { path, cause }));
            }
        }
        let is_full = self.buffer.len() == READ_BYTES_MAX;
        if split_line(&self.buffer).map_or(is_full, |(line, _)| line.len() > LINE_BYTES_MAX) {
            return Err(Error::fatal(FileError::LongLine { path, position }));
        }
        Ok(())
    }

    /// Returns the length of the file.
    fn read(&mut self) -> io::Result<u64> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(self.position))?;
        self.buffer.clear();
        (&file)
            .take(READ_BYTES_MAX as u64)
            .read_to_end(&mut self.buffer)?;
        Ok(file.metadata()?.len())
    }

    fn take_lines(&mut self) -> Vec<Record> {
        let (mut records, mut rest) = (Vec::new(), self.buffer.as_slice());
        // Transforms such as TimestampRouter need it.
        let timestamp = Some(jiff::Timestamp::now().as_millisecond());
        while records.len() < self.batch_size
            && let Some((line, after)) = split_line(rest)
        {
            let text = String::from_utf8_lossy(line);
            if matches!(text, Cow::Owned(_)) {
                let at = self.position + (self.buffer.len() - rest.len()) as u64;
                self.replaced_at.get_or_insert(at);
            }
            let text = text.trim_start_matches(text::MARK).to_owned();
            records.push(Record {
                topic: self.topic.clone(),
                value: Datum::new(self.schema.clone(), Value::String(text)),
                timestamp,
                ..Record::default()
            });
            rest = after;
        }
        let taken = self.buffer.len() - rest.len();
        self.buffer.drain(..taken);
        self.position += taken as u64;
        records
    }
}

/// Returns the first complete line and the rest. A final CR doesn't end a line yet, because LF may follow.
fn split_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (line, ending) = bytes.split_at(memchr::memchr2(b'\n', b'\r', bytes)?);
    match ending {
        [] | [b'\r'] => None,
        [b'\r', b'\n', rest @ ..] | [_, rest @ ..] => Some((line, rest)),
    }
}
