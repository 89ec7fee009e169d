//! Appends one line per record to a file.
//!
//! Invariant: lines are on the disk before their offsets are committed.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use mainstem_convert::java;
use mainstem_plugin::{
    BadRecord, Commit, Connector, Context, Direction, Error, Guarantee, OptionDef, OptionType,
    Origin, Pending, Position, Record, Sink, Value,
};

use super::{io_error, refuse_special};

pub static SINK: Connector = Connector {
    class: "org.apache.kafka.connect.file.FileStreamSinkConnector",
    alias: "file-sink",
    readme: include_str!("sink.md"),
    options: &[OptionDef::required(
        "file",
        OptionType::String,
        "The file to append to. Its directory must exist.",
    )],
    check: |_| Ok(()),
    tasks_max: |_| usize::MAX,
    guarantee: |_| Guarantee::AtLeastOnce,
    direction: Direction::Sink(|context| Box::pin(async move { start(&context) })),
};

struct FileSink {
    path: PathBuf,
    file: File,
    lines: Vec<u8>,
}

fn start(context: &Context) -> Result<Box<dyn Sink>, Error> {
    let path = context.files.permit("file", context.config.text("file"))?;
    refuse_special(&path)?;
    let file = open(&path).map_err(|cause| io_error(&path, cause))?;
    Ok(Box::new(FileSink {
        path,
        file,
        lines: Vec::new(),
    }))
}

impl Sink for FileSink {
    fn put(&mut self, _: Origin, record: Record) -> Result<(), BadRecord> {
        match &record.value.value {
            Value::Bytes(bytes) => self.lines.extend(bytes),
            Value::String(text) => self.lines.extend(text.as_bytes()),
            value => self
                .lines
                .extend(java::to_string(record.value.schema.as_deref(), value).bytes()),
        }
        self.lines.push(b'\n');
        Ok(())
    }

    fn commit<'a>(&'a mut self, _: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            if !self.lines.is_empty() {
                append(&self.file, &self.lines).map_err(|cause| io_error(&self.path, cause))?;
                self.lines.clear();
            }
            Ok(Commit::Stored)
        })
    }
}

fn open(path: &Path) -> io::Result<File> {
    let file = File::options()
        .read(true)
        .append(true)
        .create(true)
        .open(path)?;
    // A new file survives a power cut only if its directory is synced.
    if let Some(directory) = path.parent() {
        File::open(directory)?.sync_all()?;
    }
    Ok(file)
}

/// All tasks share the file, so this locks it. After an error, dropping the sink releases the lock.
fn append(mut file: &File, lines: &[u8]) -> io::Result<()> {
    file.lock()?;
    let length = file.metadata()?.len();
    let mut last = *b"\n";
    file.read_at(&mut last, length.saturating_sub(1))?;
    // A crash can leave half a line. It must not spoil the next one.
    if last != *b"\n" {
        file.write_all(b"\n")?;
    }
    if let Err(cause) = file.write_all(lines) {
        file.set_len(length)?;
        return Err(cause);
    }
    file.unlock()?;
    file.sync_data()
}
