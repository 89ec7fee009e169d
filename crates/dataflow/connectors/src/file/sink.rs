//! Appends one line per record to a file.
//!
//! Invariant: lines are on the disk before their offsets are committed. They go to the file that has the path at that time.

use std::fs::{File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use mainstem_convert::java;
use mainstem_plugin::{
    BadRecord, Commit, Connector, Context, Direction, Error, Guarantee, OptionDef, OptionType,
    Origin, Pending, Position, Record, Sink, Trial, Tried, Value,
};

use super::{FileError, io_error, refuse_special};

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
    local_path: |config| Some(config.text("file").to_owned()),
    guarantee: |_| Guarantee::AtLeastOnce,
    trial: Some(Trial {
        scope: "The trial checks that the path is allowed. It doesn't open the file.",
        run: |context, _| Box::pin(async move { permitted(&context).map(|_| Tried::default()) }),
    }),
    direction: Direction::Sink(|context| Box::pin(async move { start(context) })),
};

/// The start of every SQLite database.
const SQLITE_HEADER: [u8; 16] = *b"SQLite format 3\0";
/// What SQLite appends to the name of an open database for the two files beside it.
const SQLITE_SUFFIXES: [&str; 2] = ["-wal", "-shm"];

struct FileSink {
    context: Context,
    path: PathBuf,
    file: File,
    lines: Vec<u8>,
    was_deleted: bool,
}

fn start(context: Context) -> Result<Box<dyn Sink>, Error> {
    let path = permitted(&context)?;
    Ok(Box::new(FileSink {
        file: open(&path)?,
        context,
        path,
        lines: Vec::new(),
        was_deleted: false,
    }))
}

impl FileSink {
    /// Opens the path again if it leads to another file or to none, as after a rotation.
    fn follow(&mut self) -> Result<(), Error> {
        self.path = permitted(&self.context)?;
        let own = self.metadata()?;
        let is_own = |found: Metadata| (found.dev(), found.ino()) == (own.dev(), own.ino());
        if !self.path.metadata().is_ok_and(is_own) {
            self.file = open(&self.path)?;
            self.was_deleted |= own.nlink() == 0 && own.len() > 0;
        }
        Ok(())
    }

    fn metadata(&self) -> Result<Metadata, Error> {
        let found = self.file.metadata();
        found.map_err(|cause| io_error(&self.path, cause))
    }
}

impl Sink for FileSink {
    fn put(&mut self, _: Origin, record: Record) -> Result<(), BadRecord> {
        match &record.value.value {
            Value::Bytes(bytes) => self.lines.extend(bytes),
            Value::String(text) => self.lines.extend(text.as_bytes()),
            value => java::write_string(record.value.schema.as_deref(), value, &mut self.lines),
        }
        self.lines.push(b'\n');
        Ok(())
    }

    fn commit<'a>(&'a mut self, _: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            if !self.lines.is_empty() {
                self.follow()?;
                // A database may have moved into a file that was empty.
                refuse_database(&self.file, &self.path)?;
                append(&self.file, &self.lines).map_err(|cause| io_error(&self.path, cause))?;
                self.lines.clear();
            }
            Ok(Commit::Stored)
        })
    }

    fn warning(&self) -> Option<String> {
        let path = self.path.display();
        self.was_deleted.then(|| {
            format!("{path} was deleted or replaced; the new file lacks the lines before that")
        })
    }

    fn existing_rows<'a>(&'a mut self, _: &'a str) -> Pending<'a, Option<String>> {
        Box::pin(async {
            let has_lines = self.metadata()?.len() > 0;
            Ok(has_lines.then(|| format!("the file {}", self.path.display())))
        })
    }
}

fn permitted(context: &Context) -> Result<PathBuf, Error> {
    Ok(context.files.permit("file", context.config.text("file"))?)
}

fn open(path: &Path) -> Result<File, Error> {
    refuse_special(path)?;
    // Closing a database would release the locks that SQLite has on it in this process. So one that is in use isn't even opened.
    if is_used_by_sqlite(&path.to_string_lossy()) {
        return Err(Error::fatal(FileError::Database(path.to_owned())));
    }
    let file = create(path).map_err(|cause| io_error(path, cause))?;
    refuse_database(&file, path)?;
    Ok(file)
}

/// True for an open database with a write-ahead log, and for the files beside it.
fn is_used_by_sqlite(path: &str) -> bool {
    let mut suffixes = SQLITE_SUFFIXES.into_iter();
    let database = suffixes.clone().find_map(|it| path.strip_suffix(it));
    let database = database.unwrap_or(path);
    suffixes.all(|suffix| Path::new(&format!("{database}{suffix}")).is_file())
}

fn refuse_database(file: &File, path: &Path) -> Result<(), Error> {
    let mut start = [0; SQLITE_HEADER.len()];
    match file.read_exact_at(&mut start, 0).is_ok() && start == SQLITE_HEADER {
        true => Err(Error::fatal(FileError::Database(path.to_owned()))),
        false => Ok(()),
    }
}

fn create(path: &Path) -> io::Result<File> {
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
