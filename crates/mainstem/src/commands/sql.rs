//! `mainstem sql`: runs statements from files, arguments, standard input or a shell.

mod complete;
mod file;
mod print;
mod remote;
mod runner;
mod shell;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt;
use mainstem_sql::{
    BrokenRecords, Rows, Session, SqlError, StatementResult, Unavailable, hide_passwords,
    with_line_feeds,
};

use crate::cli::{Global, SqlOptions};
use crate::failure::Failure;
use crate::output::{self, Column, counted, say, warn};
use print::Printer;
use remote::Remote;
use runner::{Question, Runner, run_scripts};

/// How long a statement may take before the user learns what it waits for.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// How often the jobs of this process are checked.
const GLANCE: Duration = Duration::from_millis(200);

const FOR_LATE_RECORDS: &str = "\n  if the records aren't in the order of time, as in many files, use GROUP BY date_trunc('day', ...) instead of a window, or wait longer: WITH (lateness = '1 day')";

pub(crate) async fn run(global: &Global, options: &SqlOptions) -> Result<(), Failure> {
    let mut global = file::choose(global, options)?;
    if let Some(console) = &options.console_url {
        super::discovery::adopt_cluster(&mut global, console).await;
    }
    let global = &global;
    let cluster = global.cluster_options()?;
    if !cluster.security.is_plaintext() {
        // Fail at once if the login is wrong.
        super::connect(global).await?;
    }
    let mut session = Session::new(cluster, std::env::current_dir()?);
    session.waits = options.wait;
    session.is_interactive = std::io::stdin().is_terminal();
    let scripts = scripts(options)?;
    if options.console_url.is_some() || is_kept_out(global, &mut session).await {
        // The variable only says where the console is. The option also chooses to use it.
        let url = options.console_url.clone();
        let url = url.or_else(|| std::env::var("MAINSTEM_CONSOLE_URL").ok());
        let mut remote = Remote::connect(global, url.as_deref(), options.wait).await?;
        if scripts.is_empty() {
            return shell::run(global, &mut remote).await;
        }
        return run_scripts(global, &mut remote, scripts).await;
    }
    // Only a shell lives long enough to use an index or a cache twice.
    session.has_caches = scripts.is_empty();
    let mut problems = Problems::default();
    let mut local = Local {
        session: &mut session,
        problems: &mut problems,
        is_shell: scripts.is_empty(),
    };
    if local.is_shell {
        return shell::run(global, &mut local).await;
    }
    run_scripts(global, &mut local, scripts).await?;
    if options.wait {
        let settled = patiently(global, session.catch_up()).await;
        settled.map_err(|error| failure(&error, ""))?;
        return problems.report(&mut session).await;
    }
    if session.works() {
        say(
            global,
            "no worker of the cluster can do this, so it runs here   ·   Ctrl-C stops",
        );
        loop {
            problems.report(&mut session).await?;
            tokio::time::sleep(GLANCE).await;
        }
    }
    Ok(())
}

/// The texts to run. Empty if the user wants a shell.
fn scripts(options: &SqlOptions) -> Result<Vec<String>, Failure> {
    let mut scripts = Vec::new();
    for file in &options.files {
        let text = crate::settings_file::text(file);
        let text = text.map_err(|cause| Failure::No {
            message: format!("{}: {cause}", file.display()),
            hint: Some("to run a statement: mainstem sql -e \"SELECT ...\"".to_owned()),
        })?;
        if text.trim().is_empty() {
            warn(&format!("{} is empty", file.display()));
        }
        scripts.push(with_line_feeds(&text));
    }
    scripts.extend(options.execute.iter().cloned());
    if scripts.is_empty() && !std::io::stdin().is_terminal() {
        let text = mainstem_stdx::text::read(std::io::stdin())?;
        scripts.push(with_line_feeds(&text));
    }
    Ok(scripts)
}

/// True if the user can log in at the console, and may not read the definitions. The first statement reports any other error.
async fn is_kept_out(global: &Global, session: &mut Session) -> bool {
    let is_denied = |error: SqlError| error.cluster == Some(Unavailable::Denied);
    global.profile.has_http_login() && session.defined().await.is_err_and(is_denied)
}

/// Runs statements in this process.
struct Local<'a> {
    session: &'a mut Session,
    problems: &'a mut Problems,
    /// A shell reports the problems of its jobs after each input.
    is_shell: bool,
}

impl Runner for Local<'_> {
    async fn execute(&mut self, global: &Global, text: &str) -> Result<Option<Question>, Failure> {
        let question = execute(global, self.session, text, self.problems).await?;
        if self.is_shell && question.is_none() {
            if self.session.waits {
                let settled = patiently(global, self.session.catch_up_views()).await;
                settled.map_err(|error| failure(&error, ""))?;
            }
            self.problems.report(self.session).await?;
        }
        Ok(question)
    }

    async fn names(&mut self, statement: &str) -> Vec<String> {
        let mut names = Vec::new();
        for parsed in mainstem_sql::parse(statement).unwrap_or_default() {
            if let Ok(StatementResult::Listing(_, rows)) = self.session.run(parsed).await {
                names.extend(
                    rows.iter()
                        .filter_map(|row| Some(row.first()?.as_str()?.to_owned())),
                );
            }
        }
        names
    }
}

/// The problems of jobs that were already reported.
#[derive(Default)]
struct Problems {
    /// Dead letters and late records, by job and topic.
    counts: BTreeMap<(String, String), u64>,
    texts: BTreeMap<String, String>,
    /// The warnings of the last query. They include the doubts of the views that it read.
    of_query: Vec<String>,
}

impl Problems {
    /// Warns about new problems. Returns an error if a job has failed since the last call.
    async fn report(&mut self, session: &mut Session) -> Result<(), Failure> {
        let jobs = session.jobs().await;
        for job in jobs.map_err(|error| failure(&error, ""))? {
            let (name, Some(report)) = (job.name, job.report) else {
                continue;
            };
            if let Some(cause) = report.failure() {
                let cause = cause.to_owned();
                if self.texts.get(&name) == Some(&cause) {
                    continue;
                }
                let failure = Failure::no(format!("{name} has failed: {cause}"));
                self.texts.insert(name, cause);
                return Err(failure);
            }
            let dead = report.dead_letters.values().sum();
            let late = report.event_time.map_or(0, |time| time.late);
            for (count, what, topic, remedy) in [
                (dead, "can't be processed", job.dead_letters, ""),
                (late, "came too late", job.late, FOR_LATE_RECORDS),
            ] {
                let before = self.counts.insert((name.clone(), topic.clone()), count);
                let new = count.saturating_sub(before.unwrap_or(0));
                if new > 0 {
                    let new = counted(i64::try_from(new).unwrap_or(i64::MAX), "record");
                    warn(&format!("{name}: {new} {what}, see topic {topic}{remedy}"));
                }
            }
            if let Some(problem) = report.problem
                && self.texts.get(&name) != Some(&problem)
            {
                if !self.of_query.contains(&problem) {
                    warn(&problem);
                }
                self.texts.insert(name, problem);
            }
        }
        Ok(())
    }
}

/// Waits, and says so if it takes long.
async fn patiently<T>(global: &Global, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    tokio::select! {
        done = &mut work => return done,
        () = tokio::time::sleep(MAX_WAIT) => {}
    }
    say(
        global,
        "still waiting for views, sinks or an open transaction   ·   SHOW JOBS in another terminal says what they do   ·   Ctrl-C stops",
    );
    work.await
}

/// Runs statements. If one of them can't be parsed, none runs.
async fn execute(
    global: &Global,
    session: &mut Session,
    text: &str,
    problems: &mut Problems,
) -> Result<Option<Question>, Failure> {
    let statements = mainstem_sql::parse(text).map_err(|error| failure(&error, text))?;
    let mut statements = statements.into_iter();
    while let Some(statement) = statements.next() {
        let outcome = patiently(global, session.run(statement)).await;
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(error) => {
                return Question::of(error.followed_by(statements.map(|it| it.text)), text)
                    .map(Some);
            }
        };
        match outcome {
            StatementResult::Done(line) => {
                say(global, &line);
                session
                    .take_warnings()
                    .iter()
                    .for_each(|warning| warn(warning));
            }
            StatementResult::Listing(names, cells) if let Some(format) = global.file_format => {
                file::listing(format, names, &cells)?;
            }
            StatementResult::Listing(names, cells) => {
                let has_numbers = |at: usize| cells.iter().any(|row| row[at].is_number());
                let columns = names.iter().enumerate();
                let columns: Vec<Column> = columns
                    .map(|(at, name)| Column(name, name, has_numbers(at)))
                    .collect();
                output::rows(global, &columns, &cells)?;
            }
            StatementResult::Rows(rows) => {
                file::check(global, &rows)?;
                problems.of_query = print_rows(global, session, rows, text).await?;
            }
        }
    }
    Ok(None)
}

/// Returns the warnings that it has printed.
async fn print_rows(
    global: &Global,
    session: &Session,
    mut rows: Rows,
    text: &str,
) -> Result<Vec<String>, Failure> {
    let mut printer = Printer::new(global, &rows.batches.schema());
    while let Some(batch) = rows.batches.next().await {
        printer.batch(&batch.map_err(|error| failure(&session.explain(&error), text))?)?;
        if rows.is_endless {
            printer.flush()?;
            rows.new_warnings().iter().for_each(|warning| warn(warning));
        }
    }
    printer.finish()?;
    for records in rows.broken.report() {
        report(&records);
    }
    let warnings = rows.all_warnings();
    warnings.iter().for_each(|warning| warn(warning));
    Ok(warnings)
}

/// Reports the records that a query left out, and how to see them.
fn report(records: &BrokenRecords) {
    let BrokenRecords {
        topic,
        count,
        first,
        ..
    } = records;
    let count = counted(i64::try_from(*count).unwrap_or(i64::MAX), "record");
    let cause = records.reason();
    let example = first.first().map_or_else(String::new, |place| {
        let (partition, offset) = (place.partition, place.offset);
        format!("\n  see one: mainstem consume {topic} --partition {partition} --offset {offset} --max 1")
    });
    warn(&format!("{count} of {topic} left out: {cause}{example}"));
}

/// How much of a long line is shown before and after an error.
const CONTEXT: (usize, usize) = (40, 30);

/// Hides the secrets, and keeps the line breaks in them. One line alone doesn't show what is secret.
fn hidden_by_lines(text: &str) -> String {
    let hidden = hide_passwords(text);
    let pairs = text.chars().zip(hidden.chars());
    pairs
        .map(|(own, shown)| if own == '\n' { own } else { shown })
        .collect()
}

/// Formats an error with its line and a mark below its place.
pub(super) fn failure(error: &SqlError, text: &str) -> Failure {
    let mut message = error.message.clone();
    if let Some(place) = error.place
        && let Some(line) = hidden_by_lines(text).lines().nth(place.line - 1)
    {
        let (number, marks) = (place.line.to_string(), "^".repeat(place.width));
        let margin = " ".repeat(number.len());
        let column = place.column - 1;
        let first = column.saturating_sub(CONTEXT.0);
        let shown = line.chars().skip(first);
        let shown: String = shown
            .take(column - first + place.width + CONTEXT.1)
            .collect();
        // Keep tabs, so that the mark is below the right place.
        let before = shown.chars().take(column - first);
        let indent: String = before
            .map(|character| if character == '\t' { '\t' } else { ' ' })
            .collect();
        message = format!("{message}\n  {number} | {shown}\n  {margin} | {indent}{marks}");
    }
    match (error.cluster, error.hint.clone()) {
        (Some(Unavailable::Unreachable), _) => Failure::Unreachable {
            address: None,
            message,
            hint: "start a node: mainstem server".to_owned(),
        },
        (_, hint) => Failure::No { message, hint },
    }
}

#[cfg(test)]
mod tests {
    use super::failure;
    use crate::failure::Failure;

    #[test]
    fn an_error_marks_its_place() {
        let text = "SELECT 1;\n\tSELCT 2";
        let error = mainstem_sql::parse(text).expect_err("misspelled");
        let Failure::No { message, hint } = failure(&error, text) else {
            panic!("the statement is wrong, not the cluster");
        };
        assert_eq!(
            message,
            "a statement can't start with \"SELCT\"\n  2 | \tSELCT 2\n    | \t^^^^^"
        );
        assert_eq!(hint.as_deref(), Some("did you mean SELECT?"));
        let text = "CREATE SINK x FROM y WITH (url 'postgres://app:s3cret@db/app')";
        let error = mainstem_sql::parse(text).expect_err("without =");
        let Failure::No { message, .. } = failure(&error, text) else {
            panic!("the statement is wrong, not the cluster");
        };
        assert!(!message.contains("s3cret"), "{message}");
        assert_eq!(message.matches("app:******@db").count(), 2, "{message}");
    }

    #[test]
    fn an_error_shows_no_secret_of_a_sink() {
        for option in [
            "headers = 'A: s3cret'",
            "headers = 'A: b\nC: s3cret'",
            "url = 'https://a/?k=s3cret'",
            "password = 's3cret'",
        ] {
            let text = format!("CREATE SINK x FROM y WITH (\nconnector = 'http',\n{option} oops)");
            let error = mainstem_sql::parse(&text).expect_err("without a comma");
            let Failure::No { message, .. } = failure(&error, &text) else {
                panic!("the statement is wrong, not the cluster");
            };
            assert!(message.contains("******' oops"), "{message}");
            assert!(!message.contains("s3cret"), "{message}");
        }
    }
}
