//! Collects responses, so that a small result takes one write.
//!
//! Invariant: the buffer ends with a whole message at every await point, so a statement may be cancelled there.

use std::io;

use bytes::{BufMut, BytesMut};
use datafusion::arrow::datatypes::Schema;
use mainstem_sql::TextSpan;
use mainstem_web::Stream;
use pgwire::messages::Message;
use pgwire::messages::data::{FieldDescription, RowDescription};
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use tokio::io::{AsyncWriteExt, WriteHalf};

use crate::error::{PsqlError, Result, check_limit};
use crate::limits::{COLUMNS_MAX, FLUSH_BYTES, WRITE_TIME_MAX};
use crate::request::Formats;
use crate::statement::Source;
use crate::{names, values};

pub(crate) struct Output {
    stream: WriteHalf<Box<dyn Stream>>,
    buffer: BytesMut,
}

impl Output {
    pub(crate) fn new(stream: WriteHalf<Box<dyn Stream>>) -> Self {
        Self {
            stream,
            buffer: BytesMut::new(),
        }
    }

    pub(crate) fn send(&mut self, message: &impl Message) -> Result<()> {
        let start = self.buffer.len();
        let encoded = message.encode(&mut self.buffer);
        Ok(encoded.inspect_err(|_| self.buffer.truncate(start))?)
    }

    /// Adds a message that is encoded already.
    pub(crate) fn forward(&mut self, kind: u8, body: &[u8]) {
        self.buffer.put_u8(kind);
        self.buffer
            .put_u32(u32::try_from(body.len() + 4).expect("it has arrived with this length"));
        self.buffer.put_slice(body);
    }

    /// [`Self::flush`] without a deadline.
    pub(crate) async fn write(&mut self) -> io::Result<()> {
        self.stream.write_all_buf(&mut self.buffer).await?;
        self.stream.flush().await
    }

    pub(crate) async fn flush(&mut self) -> Result<()> {
        Ok(tokio::time::timeout(WRITE_TIME_MAX, self.write())
            .await
            .map_err(io::Error::from)??)
    }

    pub(crate) async fn flush_if_full(&mut self) -> Result<()> {
        if self.buffer.len() >= FLUSH_BYTES {
            self.flush().await?;
            // A fast client never makes us wait, but its statement must still notice a cancel.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    pub(crate) async fn close(&mut self) -> Result<()> {
        self.flush().await?;
        Ok(self.stream.shutdown().await?)
    }

    pub(crate) fn columns(&mut self, schema: &Schema, formats: &Formats) -> Result<()> {
        check_limit("columns", schema.fields().len(), COLUMNS_MAX)?;
        let fields = schema.fields().iter().enumerate().map(|(at, field)| {
            let name = names::shown(field.name()).replace('\0', "\\0");
            let sent = values::type_of_field(field);
            let (size, modifier) = (values::size(&sent), values::modifier(field.data_type()));
            FieldDescription::new(
                name,
                0,
                0,
                sent.oid(),
                size,
                modifier,
                formats.is_binary(at).into(),
            )
        });
        self.send(&RowDescription::new(fields.collect()))
    }

    pub(crate) fn notice(&mut self, message: &str) -> Result<()> {
        self.send(&NoticeResponse::new(report("NOTICE", "00000", message)))
    }

    pub(crate) fn warn(&mut self, messages: impl IntoIterator<Item = String>) -> Result<()> {
        let mut reports = messages
            .into_iter()
            .map(|it| report("WARNING", "01000", &it));
        reports.try_for_each(|it| self.send(&NoticeResponse::new(it)))
    }

    pub(crate) fn error(&mut self, error: &PsqlError, source: &Source) -> Result<()> {
        let mut fields = report("ERROR", error.code(), &error.to_string());
        match error {
            PsqlError::Sql(error) | PsqlError::Syntax(error) => {
                fields.extend(error.hint.as_deref().map(|hint| (b'H', printable(hint))));
                fields.extend(
                    error
                        .place
                        .map(|at| (b'P', position(source, at).to_string())),
                );
            }
            // JDBC and asyncpg look for the name of PostgreSQL's function.
            PsqlError::ColumnsChanged => fields.push((b'R', "RevalidateCachedQuery".to_owned())),
            _ => {}
        }
        self.send(&ErrorResponse::new(fields))
    }

    pub(crate) fn fatal(&mut self, error: &PsqlError) -> Result<()> {
        self.send(&ErrorResponse::new(report(
            "FATAL",
            error.code(),
            &error.to_string(),
        )))
    }
}

fn report(severity: &str, code: &str, message: &str) -> Vec<(u8, String)> {
    let fields = [
        (b'S', severity),
        (b'V', severity),
        (b'C', code),
        (b'M', message),
    ];
    fields.map(|(kind, text)| (kind, printable(text))).into()
}

/// A message can quote a record, and `psql` prints it as it is. A NUL would end the field.
fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        let turns_text = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        match turns_text || (character.is_control() && character != '\n') {
            true => out.extend(character.escape_default()),
            false => out.push(character),
        }
    }
    out
}

/// The number of a character in the whole request, from 1.
fn position(source: &Source, place: TextSpan) -> usize {
    let (before, statement) = source.text.split_at(source.start);
    let lines = statement
        .split_inclusive('\n')
        .take(place.line.saturating_sub(1));
    lines.chain([before]).flat_map(str::chars).count() + place.column
}
