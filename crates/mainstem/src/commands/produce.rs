//! `mainstem produce`: sends files or standard input as records.
//!
//! Files are stored whole or not at all. They are read twice, first without sending, because even aborted records take space in a topic.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use mainstem_terminal::produce::{InputSource, Pass, Sender, progress};
#[cfg(feature = "products")]
use mainstem_terminal::produce::{SchemaEncoder, SchemaTarget, printed};
use mainstem_terminal::streams::stderr_is_terminal;
use mainstem_terminal::{ChunkConverter, InputFormat, ProduceOptions, TerminalError};

use super::connect;
use crate::cli::{Global, ProduceCommand};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{counted, say, thousands, warn};

pub(crate) async fn run(global: &Global, command: &ProduceCommand) -> Result<(), Failure> {
    let options = &command.options;
    ChunkConverter::new(options)?; // wrong options need no cluster
    let sources = InputSource::all(options)?;
    #[cfg(feature = "products")]
    if let (Some(stored), [source]) = (&options.for_console, &sources[..]) {
        // If a file exhausts the memory, the system should kill this process and not the node. Reading works without that, too.
        let _ = mainstem_os::system().offer_memory_first();
        return Ok(printed::print(options, source, stored).await?);
    }
    if let Some(warning) = options.header_warning() {
        warn(&warning);
    }
    let cluster = connect(global).await?;
    #[cfg(feature = "products")]
    let encoder = encoder(global, command).await?;
    let tell = |text: &str| say(global, text);
    let mut sender = Sender::new(cluster, options, global.timeout, &tell).await?;
    #[cfg(feature = "products")]
    {
        sender.encoder = encoder;
    }
    if sources.iter().all(InputSource::is_file) {
        sender.send_whole();
    }
    if sources.iter().any(InputSource::is_typed) {
        say(global, "each line that you type is a record; Ctrl-D ends");
    }
    let began = Instant::now();
    let result = send_all(global, options, &mut sender, &sources).await;
    let has_warned = sender.warnings > 0;
    let count = finish(sender, result).await?;
    let sent = counted(count, "record");
    let speed = speed(count, began.elapsed());
    say(global, &format!("{sent} sent to {}{speed}", options.topic));
    if has_warned && count > 0 && !options.replace {
        say(
            global,
            "loading them again would double them; --replace first deletes ALL records of the topic, also those of other files",
        );
    }
    Ok(())
}

async fn send_all(
    global: &Global,
    options: &ProduceOptions,
    sender: &mut Sender<'_>,
    sources: &[InputSource],
) -> Result<(), Failure> {
    if options.no_check || !sources.iter().all(InputSource::is_file) {
        read_all(global, options, sender, sources, Pass::Send).await?;
        sender.report_columns();
        confirm_emptying(global, options, sender).await?;
        // An empty input creates the topic, too.
        return Ok(sender.store_columns().await?);
    }
    read_all(global, options, sender, sources, Pass::Check).await?;
    sender.conclude_check().await?;
    sender.check_columns()?;
    sender.progress.finish_and_clear();
    sender.report_columns();
    if sender.replaces_with_nothing() {
        confirm_emptying(global, options, sender).await?;
    } else if sender.warnings > 0 && std::io::stdin().is_terminal() && stderr_is_terminal() {
        let count = counted(i64::try_from(sender.done).unwrap_or(i64::MAX), "record");
        confirm(global, &format!("send {count} despite the warnings")).await?;
    }
    sender.store_columns().await?;
    read_all(global, options, sender, sources, Pass::SendChecked).await
}

/// An empty input usually means that the export before it has failed.
async fn confirm_emptying(
    global: &Global,
    options: &ProduceOptions,
    sender: &Sender<'_>,
) -> Result<(), Failure> {
    if !sender.replaces_with_nothing() {
        return Ok(());
    }
    let topic = &options.topic;
    confirm(
        global,
        &format!("replace topic {topic} with an input that has no records"),
    )
    .await
}

async fn read_all(
    global: &Global,
    options: &ProduceOptions,
    sender: &mut Sender<'_>,
    sources: &[InputSource],
    pass: Pass,
) -> Result<(), Failure> {
    let verb = if pass == Pass::Check {
        "checking"
    } else {
        "sending"
    };
    sender.progress.finish_and_clear();
    (sender.progress, sender.done) = (progress(global.quiet || global.json, sources, verb), 0);
    for source in sources {
        let mut converter = ChunkConverter::new(options)?;
        let before = sender.done;
        let read = sender.read(source, &mut converter, pass).await;
        read.map_err(|failure| blame(source, failure, converter.input))?;
        if sender.done == before && source.is_file() && pass != Pass::SendChecked {
            sender.warn(&source.about("the file has no records"));
        }
    }
    Ok(())
}

/// Names the file in a failure. Binary files have rows in place of lines.
fn blame(source: &InputSource, error: TerminalError, format: InputFormat) -> Failure {
    let mut failure = Failure::from(error.counting(match format {
        InputFormat::Parquet | InputFormat::Avro | InputFormat::Xlsx => "row",
        _ => "line",
    }));
    if let Failure::No { message, .. } | Failure::Use { message, .. } = &mut failure {
        *message = source.about(message);
    }
    failure
}

/// Returns the number of records that were sent. An error says it, too.
async fn finish(mut sender: Sender<'_>, result: Result<(), Failure>) -> Result<i64, Failure> {
    let result = match result {
        Ok(()) => sender.commit().await.map_err(Failure::from),
        Err(failure) => Err(failure),
    };
    sender.progress.finish_and_clear();
    let result = match result {
        Ok(Some(sent)) => {
            return Ok(sender
                .settle()
                .await
                .map(|()| i64::try_from(sent).unwrap_or(i64::MAX))?);
        }
        Ok(None) => Ok(()),
        Err(failure) => match sender.abort().await {
            Some(outcome) => return Err(failure.after(outcome)),
            None => Err(failure),
        },
    };
    // Send the valid records before an invalid line.
    let settled = sender.settle().await;
    let result = result.and(settled.map_err(Failure::from));
    sender.progress.finish_and_clear();
    let stored = sender.deliveries.stored();
    let sent = i64::try_from(stored).unwrap_or(i64::MAX);
    let failure = match result {
        Ok(()) => return Ok(sent),
        // An option may fit one file and not the next.
        Err(Failure::Use { message, hint }) if sent > 0 => Failure::No { message, hint },
        Err(failure) => failure,
    };
    let in_doubt = i64::try_from(sender.deliveries.in_doubt()).unwrap_or(i64::MAX);
    // If a batch has failed, later records may be in other partitions.
    let rest = match sender.done.checked_sub(stored) == Some(sender.skipped()) {
        true => format!(
            "; to send only the rest, add --skip-records {}",
            sender.done
        ),
        false => String::new(),
    };
    Err(failure.after(&match sent {
        _ if in_doubt > 0 => format!(
            "{} acknowledged, and {} more may be stored; read the topic before you send them again",
            counted(sent, "record"),
            thousands(in_doubt)
        ),
        0 => "no record was sent".to_owned(),
        1 => format!("1 record was sent before that{rest}"),
        _ => format!("{} records were sent before that{rest}", thousands(sent)),
    }))
}

/// Calls the registry only if the options name a schema.
#[cfg(feature = "products")]
async fn encoder(global: &Global, command: &ProduceCommand) -> Result<SchemaEncoder, Failure> {
    let options = &command.options;
    let has_keys =
        options.key.is_some() || options.fixed_key.is_some() || options.key_separator.is_some();
    if options.key_schema.is_some() && !has_keys {
        let hint = "add --key FIELD, --key-separator TEXT or --fixed-key TEXT";
        return Err(Failure::usage(
            "--key-schema has no effect without keys",
            hint,
        ));
    }
    let find = async |part, choice: &Option<Option<String>>| {
        let Some(choice) = choice else {
            return Ok(None);
        };
        let client = super::schema::client_for_cluster(global, &command.registry).await?;
        let subject = choice
            .clone()
            .unwrap_or_else(|| format!("{}-{part}", options.topic));
        let id = match subject.parse() {
            Ok(id) => id,
            Err(_) => super::schema::version(&client, &subject, None).await?.id,
        };
        Ok::<_, Failure>(Some(SchemaTarget::new(part, id, client.schema(id).await?)))
    };
    let key = find("key", &options.key_schema).await?;
    let value = find("value", &options.schema).await?;
    Ok(SchemaEncoder::new(key, value, options.key.clone()))
}

fn speed(count: i64, took: Duration) -> String {
    if count <= 1_000 {
        return String::new();
    }
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        reason = "a rate for people"
    )]
    let rate = (count as f64 / took.as_secs_f64().max(0.001)) as i64;
    format!(" ({} a second)", thousands(rate))
}
