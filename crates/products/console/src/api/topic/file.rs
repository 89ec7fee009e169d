//! Loads a file into a topic. A child process reads it, so that no file can crash the node.

use std::process::Stdio;

use axum::http::StatusCode;
use bytes::Bytes;
use mainstem_access::Operation;
use mainstem_client::load::TopicLoad;
use mainstem_client::{ClientError, Cluster, NewRecord, OffsetSpec, ProducerOptions};
use mainstem_protocol::Str;
use mainstem_protocol::compress::Codec;
use mainstem_terminal::TerminalError;
use mainstem_terminal::produce::columns::{self, Columns};
use mainstem_terminal::produce::printed::Summary;
use mainstem_terminal::produce::{fits_one_batch, topic};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};

use super::refuse_internal;
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Path, Query, Routes};
use crate::limits::{CLUSTER_TIMEOUT, FILE_SAMPLE, FILE_TIME_MAX};

/// The optional ones are those of `mainstem produce`.
#[derive(Deserialize, JsonSchema)]
struct FileOptions {
    /// The file's name. Its ending tells the format.
    name: String,
    action: FileAction,
    dates: Option<String>,
    rows: Option<String>,
    /// The sheet of an Excel workbook.
    sheet: Option<String>,
    decimal_comma: Option<bool>,
    delimiter: Option<String>,
    skip_lines: Option<u32>,
    encoding: Option<String>,
    columns: Option<String>,
    no_quotes: Option<bool>,
    /// Commas separate several.
    text: Option<String>,
    /// Commas separate several.
    number: Option<String>,
    /// Commas separate several.
    null: Option<String>,
}

/// `check` changes nothing. `replace` deletes the topic's records first.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum FileAction {
    Check,
    Add,
    Replace,
}

#[derive(Serialize, JsonSchema)]
struct LoadedFile {
    records: u64,
    columns: Vec<FileColumn>,
    /// The first records.
    sample: Vec<String>,
    warnings: Vec<String>,
    /// True if the topic had records before.
    has_records: bool,
    /// What has happened to the topic.
    notes: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct FileColumn {
    /// As in the file.
    name: String,
    /// As in SQL, with quotes if it needs them.
    column: String,
    #[serde(rename = "type")]
    column_type: String,
    note: Option<String>,
}

/// The child process, and its output.
struct Reader {
    child: Child,
    output: BufReader<ChildStdout>,
}

/// The file on the node's disk.
struct Upload {
    folder: tempfile::TempDir,
    name: String,
}

pub(super) fn routes(routes: Routes) -> Routes {
    routes.post(
        "/api/topics/{topic}/file",
        Need::Topic(Operation::Write),
        "Checks a file, or loads it into a topic, as mainstem produce does.",
        post,
    )
}

async fn post(
    console: UserConsole,
    Path(topic): Path<String>,
    Query(options): Query<FileOptions>,
    file: Bytes,
) -> Result<Json<LoadedFile>, ApiError> {
    let cluster = console.cluster().await?;
    if options.action == FileAction::Replace
        && let Some(found) = cluster.find_topic(&topic).await?
    {
        refuse_internal(&console, &found)?;
    }
    let mut open = None;
    let loading = Box::pin(load(&cluster, &topic, &options, file, &mut open));
    let error = match tokio::time::timeout(FILE_TIME_MAX, loading).await {
        Ok(Ok(loaded)) => return Ok(Json(loaded)),
        Ok(Err(error)) => error,
        Err(_) => ApiError::unavailable("The file takes too long.")
            .remedy(format!("Run: mainstem produce {topic} FILE")),
    };
    let Some(open) = open else {
        return Err(error);
    };
    let is_atomic = open.is_atomic();
    Err(match Box::pin(open.abort()).await {
        Ok(()) if is_atomic => error,
        _ => error.remedy("Look at the topic before you load the file again."),
    })
}

async fn load(
    cluster: &Cluster,
    topic: &str,
    options: &FileOptions,
    file: Bytes,
    load: &mut Option<TopicLoad>,
) -> Result<LoadedFile, ApiError> {
    let stored = match options.action {
        FileAction::Add => Columns::stored(cluster, topic).await,
        FileAction::Check | FileAction::Replace => None,
    };
    let (upload, stored) = (
        Upload::store(options, file).await.map_err(internal)?,
        stored.unwrap_or_default(),
    );
    let mut reader = Reader::start(options, &stored, &upload)?;
    let summary = reader.next().await?.unwrap_or_default();
    let Summary {
        records,
        columns,
        warnings,
        property,
    } = serde_json::from_slice(&summary).map_err(internal)?;
    let columns = columns.into_iter().map(|it| FileColumn {
        name: it.field,
        column: it.name,
        column_type: it.column_type,
        note: it.note,
    });
    let mut loaded = LoadedFile {
        records,
        columns: columns.collect(),
        sample: Vec::new(),
        warnings,
        has_records: has_records(cluster, topic).await?,
        notes: Vec::new(),
    };
    let first = reader.sample().await?;
    let texts = first
        .iter()
        .map(|it| String::from_utf8_lossy(it).into_owned());
    loaded.sample.extend(texts);
    if options.action == FileAction::Check {
        return Ok(loaded);
    }
    if options.action == FileAction::Replace {
        if loaded.records == 0 && loaded.has_records {
            return Err(
                ApiError::conflict("The topic isn't replaced.").why("The file has no records.")
            );
        }
        let again = Reader::start(options, &stored, &upload)?;
        (loaded.warnings).extend(replace(cluster, topic, again, load).await?);
    }
    let tell = |note: &str| loaded.notes.push(note.to_owned());
    // The page has buttons instead of commands.
    let partitions = topic::find_or_create(cluster, topic, tell, |_| {})
        .await
        .map_err(refusal)?;
    loaded
        .warnings
        .extend(topic::keep_forever(cluster, topic).await);
    if let Some(property) = property
        && let Err(error) = columns::store(cluster, topic, property).await
    {
        loaded.warnings.push(columns::not_stored(topic, &error));
    }
    let target = (cluster, &topic.into(), partitions);
    send(target, load, first, &mut reader).await?;
    Ok(loaded)
}

/// Empties the topic, if it would accept all of the reader's records. Returns a warning.
async fn replace(
    cluster: &Cluster,
    topic: &str,
    mut reader: Reader,
    load: &mut Option<TopicLoad>,
) -> Result<Option<String>, ApiError> {
    let prepared = topic::prepare_replacement(cluster, topic, Codec::None).await;
    let Some(mut dry_run) = prepared.map_err(refusal)? else {
        return Ok(None);
    };
    let rejected = |error| ApiError::from(error).remedy("The topic still has its old records.");
    let (name, _summary) = (Str::from(topic), reader.next().await?);
    while let Some(value) = reader.next().await? {
        let record = NewRecord::new(&name, None, Some(&value));
        dry_run.add(&record).await.map_err(rejected)?;
    }
    let warning = topic::conclude(&mut dry_run, topic)
        .await
        .map_err(refusal)?;
    *load = Some(TopicLoad::replace(cluster, topic, producer_options()).await?);
    topic::empty(cluster, topic, false).await.map_err(refusal)?;
    Ok(warning)
}

async fn has_records(cluster: &Cluster, topic: &str) -> Result<bool, ClientError> {
    let partitions = cluster
        .find_topic(topic)
        .await?
        .into_iter()
        .flat_map(|it| it.partitions);
    let places = Vec::from_iter(partitions.map(|it| (Str::from(topic), it.index)));
    Ok(cluster.offsets(&places, OffsetSpec::Earliest).await?
        != cluster.offsets(&places, OffsetSpec::Latest).await?)
}

/// Sends the `first` records, and then the reader's, all or none. `load` is that of a replacement.
async fn send(
    (cluster, topic, partitions): (&Cluster, &Str, i32),
    load: &mut Option<TopicLoad>,
    mut values: Vec<Vec<u8>>,
    reader: &mut Reader,
) -> Result<(), ApiError> {
    let mut has_ended = false;
    while !has_ended {
        let mut bytes = 0;
        while !has_ended && bytes < producer_options().batch_bytes {
            let next = reader.next().await?;
            (has_ended, bytes) = (
                next.is_none(),
                bytes + next.as_ref().map_or(0, Vec::len) + 1,
            );
            values.extend(next);
        }
        let records = Vec::from_iter(
            values
                .iter()
                .map(|it| NewRecord::new(topic, None, Some(it))),
        );
        let load = match load {
            Some(load) => load,
            None if has_ended && fits_one_batch(&records, partitions, &producer_options()) => {
                load.insert(TopicLoad::plain(cluster, topic, producer_options()))
            }
            None => load.insert(TopicLoad::begin(cluster, topic, producer_options()).await?),
        };
        load.append(&records).await?;
        if has_ended {
            load.commit().await?;
        }
        values.clear();
    }
    Ok(())
}

fn producer_options() -> ProducerOptions {
    ProducerOptions {
        delivery_timeout: CLUSTER_TIMEOUT,
        ..ProducerOptions::default()
    }
}

impl Upload {
    async fn store(options: &FileOptions, file: Bytes) -> std::io::Result<Self> {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || it == '.';
        let endings = options
            .name
            .split_once('.')
            .map_or("", |(_, endings)| endings);
        let endings = &endings[endings.ceil_char_boundary(endings.len().saturating_sub(20))..];
        let (folder, name) = (
            tempfile::tempdir()?,
            format!("file.{}", endings.replace(|it| !is_plain(it), "_")),
        );
        let path = folder.path().join(&name);
        tokio::task::spawn_blocking(move || std::fs::write(path, file)).await??;
        Ok(Self { folder, name })
    }
}

impl Reader {
    fn start(options: &FileOptions, stored: &str, upload: &Upload) -> Result<Self, ApiError> {
        let Upload { folder, name } = upload;
        let skipped = options.skip_lines.map(|it| it.to_string());
        let named = [
            ("for-console", Some(stored)),
            ("dates", options.dates.as_deref()),
            ("rows", options.rows.as_deref()),
            ("sheet", options.sheet.as_deref()),
            ("delimiter", options.delimiter.as_deref()),
            ("skip-lines", skipped.as_deref()),
            ("encoding", options.encoding.as_deref()),
            ("columns", options.columns.as_deref()),
        ];
        let lists = [
            ("text", &options.text),
            ("number", &options.number),
            ("null", &options.null),
        ];
        let repeated = lists.into_iter().flat_map(|(name, list)| {
            let values = list.iter().flat_map(|it| it.split(','));
            values.map(move |it| format!("--{name}={}", it.trim()))
        });
        let mut child = Command::new(mainstem_os::system().program().map_err(internal)?)
            .arg0("mainstem")
            .args(["produce", "topic", name])
            .args(
                named
                    .iter()
                    .filter_map(|(name, value)| Some(format!("--{name}={}", (*value)?))),
            )
            .args((options.decimal_comma == Some(true)).then_some("--decimal-comma"))
            .args((options.no_quotes == Some(true)).then_some("--no-quotes"))
            .args(repeated)
            .current_dir(folder.path())
            .env_clear()
            .env("TMPDIR", folder.path())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(not_started)?;
        let output = child.stdout.take().expect("the output is piped");
        Ok(Self {
            child,
            output: BufReader::new(output),
        })
    }

    async fn sample(&mut self) -> Result<Vec<Vec<u8>>, ApiError> {
        let mut first = Vec::new();
        while first.len() < FILE_SAMPLE
            && let Some(value) = self.next().await?
        {
            first.push(value);
        }
        Ok(first)
    }

    /// `None` after the last line, if the child has succeeded.
    async fn next(&mut self) -> Result<Option<Vec<u8>>, ApiError> {
        let mut line = Vec::new();
        let read = self.output.read_until(b'\n', &mut line).await;
        read.map_err(internal)?;
        // A child that is killed can leave a part of a line, which is no record.
        if line.pop() == Some(b'\n') {
            return Ok(Some(line));
        }
        let mut cause = String::new();
        if let Some(mut errors) = self.child.stderr.take() {
            errors.read_to_string(&mut cause).await.map_err(internal)?;
        }
        if self.child.wait().await.map_err(internal)?.success() {
            return Ok(None);
        }
        let (why, remedy) = cause.trim().split_once('\n').unwrap_or((cause.trim(), ""));
        let error =
            ApiError::bad_request("The file can't be read.").why(why.trim_start_matches("error: "));
        Err(match remedy.trim().lines().next() {
            Some(remedy) => error.remedy(remedy),
            None => error,
        })
    }
}

/// The options are the child's arguments, which have a limited length and no NUL.
fn not_started(error: std::io::Error) -> ApiError {
    use std::io::ErrorKind::{ArgumentListTooLong, InvalidInput};
    match error.kind() {
        InvalidInput | ArgumentListTooLong => {
            ApiError::bad_request("An option has a NUL character, or is too long.").why(error)
        }
        _ => internal(error),
    }
}

fn internal(cause: impl std::fmt::Display) -> ApiError {
    ApiError::new(
        StatusCode::INTERNAL_SERVER_ERROR,
        "The console can't read files.",
    )
    .why(cause)
}

fn refusal(mistake: TerminalError) -> ApiError {
    let refused = |why| ApiError::conflict("The file isn't loaded.").why(why);
    match mistake {
        TerminalError::No {
            message,
            hint: None,
        } => refused(message),
        TerminalError::No {
            message,
            hint: Some(hint),
        }
        | TerminalError::Use { message, hint } => refused(message).remedy(hint),
        error @ TerminalError::Record { .. } => refusal(error.counting("line")),
        TerminalError::Request { error, .. } => error.into(),
        TerminalError::Registry(error) => internal(error),
        TerminalError::System(error) => internal(error),
    }
}
