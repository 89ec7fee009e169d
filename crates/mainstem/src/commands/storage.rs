//! `mainstem storage …`: inspects, formats, flushes and restores data directories without a node.

mod recover;
mod restore;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use mainstem_broker::disk::RealDisk;
use mainstem_broker::{
    FormatError, ImportError, ImportedSecurity, JOURNAL, LogDirError, METADATA_VERSION,
    MetaProperties, NewNode, Replay, format, random_id, read_meta,
};
use mainstem_security::sasl::ScramUser;
use serde_json::json;

use super::server::{data_dir, read_properties};
use crate::cli::{Global, PlaceOptions, StorageCommand};
use crate::failure::Failure;
use crate::output::{Column, counted, print, rows, say, warn};

/// The release of Apache Kafka whose metadata format a new cluster uses, and the names of its last level.
const RELEASE: &str = "4.4";
const RELEASE_LEVELS: &[&str] = &["4.4-IV2"];

pub(crate) async fn run(global: &Global, command: StorageCommand) -> Result<(), Failure> {
    match command {
        StorageCommand::RandomUuid if global.json => {
            print(&format!("{}\n", json!({"id": random_id()})))
        }
        StorageCommand::RandomUuid => print(&format!("{}\n", random_id())),
        StorageCommand::Info(place) => {
            let (dir, meta) = formatted(&place)?;
            if dir.join(JOURNAL).exists() {
                warn(
                    "some records may be only in the journal; before another system reads this directory, stop its node cleanly or run: mainstem storage flush",
                );
            }
            show(global, &dir, &meta)
        }
        StorageCommand::RecoverQuorum { place, dry_run } => {
            recover::run(global, &formatted(&place)?.0, dry_run).await
        }
        StorageCommand::Restore(options) => restore::run(global, options).await,
        StorageCommand::Recall(place) => restore::recall(global, &place, formatted(&place)?).await,
        StorageCommand::Flush(place) => flush(global, &place),
        StorageCommand::Format {
            place,
            cluster_id,
            ignore_formatted,
            release_version,
            feature,
            add_scram,
            security_from,
            standalone: _,
        } => {
            check_release(release_version.as_deref())?;
            let node = NewNode {
                node_id: 1,
                cluster_id,
                levels: levels(&feature)?,
                users: users(&add_scram)?,
                imported: security_from.as_deref().map(import).transpose()?,
            };
            make(global, &place, node, ignore_formatted)
        }
    }
}

fn show(global: &Global, dir: &Path, meta: &MetaProperties) -> Result<(), Failure> {
    let columns = [
        Column("DIRECTORY", "directory", false),
        Column("CLUSTER", "cluster_id", false),
        Column("NODE", "node_id", true),
        Column("DIRECTORY ID", "directory_id", false),
    ];
    let row = vec![
        json!(dir.display().to_string()),
        json!(meta.cluster_id),
        json!(meta.node_id),
        json!(meta.directory_id.to_string()),
    ];
    Ok(rows(global, &columns, &[row])?)
}

fn flush(global: &Global, place: &PlaceOptions) -> Result<(), Failure> {
    let (dir, meta) = formatted(place)?;
    let (journal, batches) = match mainstem_broker::flush(&dir, meta.node_id)? {
        Replay::Needless => ("none", 0),
        Replay::Restored(batches) => ("replayed", batches),
        Replay::Stale => {
            warn(
                "another system has run since the journal was written, so it wasn't replayed; its files are kept as *.stale",
            );
            ("stale", 0)
        }
    };
    let columns = [
        Column("DIRECTORY", "directory", false),
        Column("JOURNAL", "journal", false),
        Column("RESTORED BATCHES", "restored_batches", true),
    ];
    let row = vec![
        json!(dir.display().to_string()),
        json!(journal),
        json!(batches),
    ];
    Ok(rows(global, &columns, &[row])?)
}

fn formatted(place: &PlaceOptions) -> Result<(PathBuf, MetaProperties), Failure> {
    let properties = read_properties(place.config.as_deref(), &place.options)?;
    let dir = data_dir(place.data_dir.as_deref(), &properties);
    if !dir.is_dir() {
        let what = if dir.exists() {
            "is not a directory"
        } else {
            "does not exist"
        };
        return Err(Failure::with_hint(
            format!("{} {what}", dir.display()),
            "check the path: --data-dir DIR",
        ));
    }
    let damaged = |error: LogDirError| {
        Failure::with_hint(error.to_string(), "copy the directory before you repair it")
    };
    match read_meta(&RealDisk, &dir).map_err(damaged)? {
        Some(meta) => Ok((dir, meta)),
        None => Err(Failure::with_hint(
            format!("{} is not formatted", dir.display()),
            "start a node in it: mainstem server --data-dir DIR   ·   or format it first: mainstem storage format --data-dir DIR",
        )),
    }
}

fn make(
    global: &Global,
    place: &PlaceOptions,
    mut node: NewNode,
    ignore_formatted: bool,
) -> Result<(), Failure> {
    let is_invalid = |id: &String| id.is_empty() || id.contains(char::is_whitespace);
    if node.cluster_id.as_ref().is_some_and(is_invalid) {
        return Err(Failure::usage(
            "a cluster id must not be empty or contain spaces",
            "make one: mainstem storage random-uuid",
        ));
    }
    let properties = read_properties(place.config.as_deref(), &place.options)?;
    for warning in properties.warnings() {
        warn(&warning);
    }
    let dir = data_dir(place.data_dir.as_deref(), &properties);
    node.node_id = i32::try_from(properties.number("node.id")).unwrap_or(1);
    let formatted = format(&RealDisk, &dir, &node, ignore_formatted);
    let (meta, is_new) = formatted.map_err(refused)?;
    let done = if is_new {
        "formatted"
    } else {
        "was already formatted; nothing was changed"
    };
    say(global, &format!("{} {done}", dir.display()));
    if let Some(imported) = node.imported.filter(|_| is_new) {
        say(global, &summary(&imported));
    }
    show(global, &dir, &meta)
}

/// Reads the directory of `--security-from`.
fn import(dir: &Path) -> Result<ImportedSecurity, Failure> {
    let imported = ImportedSecurity::read(dir).map_err(|error| {
        let hint = match error {
            ImportError::Unreadable { .. } => "check the path and its permissions: --security-from DIR",
            ImportError::NoMetadata { .. } => {
                "give the __cluster_metadata-0 folder of a KRaft node; it is in metadata.log.dir, or in the first of log.dirs"
            }
            ImportError::Damaged { .. } => "copy the whole folder again, or use that of another node",
        };
        Failure::with_hint(error.to_string(), hint)
    })?;
    if imported.torn_bytes > 0 {
        warn(&format!(
            "the metadata log in {} ends with an incomplete batch of {} bytes, which was skipped",
            dir.display(),
            imported.torn_bytes
        ));
    }
    Ok(imported)
}

fn summary(imported: &ImportedSecurity) -> String {
    let count = |number, what| counted(i64::try_from(number).unwrap_or(i64::MAX), what);
    format!(
        "imported {}, {} and {}",
        count(imported.credentials, "SCRAM credential"),
        count(imported.acls, "ACL"),
        count(imported.quotas, "quota")
    )
}

fn supported_levels() -> String {
    format!(
        "leave it out: new clusters use release {RELEASE}, metadata.version {METADATA_VERSION} and the highest levels of the other features"
    )
}

/// Checks that the user asks for the only metadata format that this build writes.
fn check_release(release: Option<&str>) -> Result<(), Failure> {
    match release {
        Some(release) if release != RELEASE && !RELEASE_LEVELS.contains(&release) => {
            let what = format!("release {release} isn't supported for a new cluster");
            Err(Failure::usage(what, supported_levels()))
        }
        _ => Ok(()),
    }
}

/// Reads feature levels, such as `transaction.version=1`.
fn levels(features: &[String]) -> Result<BTreeMap<String, i16>, Failure> {
    let level = |text: &String| {
        text.split_once('=')
            .and_then(|(name, level)| Some((name.to_owned(), level.parse().ok()?)))
            .ok_or_else(|| {
                let what = format!("{text:?} is not NAME=LEVEL");
                Failure::usage(what, "for example: transaction.version=2")
            })
    };
    features.iter().map(level).collect()
}

/// Reads the values of `--add-scram`. An error never quotes one, because it contains a password.
fn users(arguments: &[String]) -> Result<Vec<ScramUser>, Failure> {
    let mut values = Vec::new();
    for argument in arguments {
        let Some(path) = argument.strip_prefix('@') else {
            values.push(argument.clone());
            continue;
        };
        let text = crate::settings_file::text(path).map_err(|error| {
            Failure::usage(
                format!("{path}: {error}"),
                "check the path: --add-scram @FILE",
            )
        })?;
        let lines = mainstem_stdx::text::lines(&text).filter(|line| !line.trim().is_empty());
        values.extend(lines.map(str::to_owned));
    }
    let user = |(number, value): (usize, &String)| {
        ScramUser::parse(value).map_err(|error| {
            Failure::usage(
                format!("user {number} of --add-scram: {error}"),
                "for example: --add-scram 'SCRAM-SHA-512=[name=admin,password=secret]'",
            )
        })
    };
    (1..).zip(&values).map(user).collect()
}

fn refused(error: FormatError) -> Failure {
    let hint = match &error {
        FormatError::Level(_) => return Failure::usage(error.to_string(), supported_levels()),
        FormatError::Formatted { .. } => {
            "start a node in it: mainstem server --data-dir DIR   ·   or accept it as it is: --ignore-formatted"
        }
        FormatError::Other { .. } => {
            "give its cluster and node: --cluster-id ID -o node.id=N   ·   or choose another directory: --data-dir DIR"
        }
        FormatError::Dir(_) => {
            "stop the node that uses it, or choose another directory: --data-dir DIR"
        }
    };
    Failure::with_hint(error.to_string(), hint)
}
