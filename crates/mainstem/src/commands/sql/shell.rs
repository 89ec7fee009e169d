//! The SQL shell. A statement ends with a semicolon. Ctrl-C stops a query or clears the line. Ctrl-D ends the shell.

use std::path::PathBuf;
use std::time::Duration;

use mainstem_sql::hide_passwords;
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{CompletionType, Config, Editor, Result as LineResult};
use tokio::sync::mpsc;

use super::complete::{Completer, completions};
use super::runner::Runner;
use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{say, warn};

const HELP: &str = "statements end with a semicolon: SHOW TABLES;   ·   \\d lists tables, \\d NAME columns   ·   Tab completes   ·   Ctrl-D ends";
/// Words that people type to get help, and to leave.
const HELPS: [&str; 4] = ["help", "\\?", "?", "help;"];
const ENDS: [&str; 5] = ["exit", "quit", "\\q", "exit;", "quit;"];

/// How long Tab waits for names.
const COMPLETION: Duration = Duration::from_secs(3);

type Lines = Editor<Completer, DefaultHistory>;

/// The file for the history, in the user's directory for program state.
fn history() -> Option<PathBuf> {
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let home = || Some(PathBuf::from(std::env::var_os("HOME")?).join(".local/state"));
    Some(state.or_else(home)?.join("mainstem/sql_history"))
}

fn shell_error(error: ReadlineError) -> Failure {
    Failure::no(error.to_string())
}

pub(super) async fn run(global: &Global, runner: &mut impl Runner) -> Result<(), Failure> {
    let config = Config::builder().completion_type(CompletionType::List);
    let mut editor = Lines::with_config(config.build()).map_err(shell_error)?;
    let history = history();
    if let Some(file) = &history {
        // The file doesn't exist before the first session.
        let _ = editor.load_history(file);
    }
    say(global, HELP);
    let mut text = String::new();
    loop {
        let prompt = if text.is_empty() { "sql> " } else { "  -> " };
        let line;
        (editor, line) = read(editor, prompt, (&mut *runner, &text)).await?;
        match line {
            Ok(line) if text.is_empty() && ENDS.contains(&line.trim()) => break,
            Ok(line) if text.is_empty() && HELPS.contains(&line.trim()) => say(global, HELP),
            Ok(line) if text.is_empty() && line.trim().starts_with('\\') => match shortcut(&line) {
                Some(statements) => text = statements,
                None => warn("the shell knows only \\d, \\d NAME, \\dt, \\? and \\q"),
            },
            Ok(line) => {
                text.push_str(&line);
                text.push('\n');
            }
            Err(ReadlineError::Interrupted) => text.clear(),
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(shell_error(error)),
        }
        if text.trim().is_empty() {
            text.clear();
        }
        if !text.trim_end().ends_with(';') {
            continue;
        }
        // If this fails, only the history lacks the line.
        let _ = editor.add_history_entry(hide_passwords(text.trim()));
        editor = execute(global, runner, editor, std::mem::take(&mut text)).await?;
    }
    if let Some(file) = history {
        let saved = file.parent().map_or(Ok(()), std::fs::create_dir_all);
        if saved.is_err() || editor.save_history(&file).is_err() {
            say(
                global,
                &format!("the history can't be saved to {}", file.display()),
            );
        }
    }
    Ok(())
}

/// The statements for one of psql's commands.
fn shortcut(line: &str) -> Option<String> {
    let line = line.trim().trim_end_matches(';');
    let (command, name) = line.split_once(' ').unwrap_or((line, ""));
    match (command.trim_end_matches('+'), name.trim()) {
        ("\\d", "") => Some("SHOW TABLES; SHOW TOPICS;".to_owned()),
        ("\\dt" | "\\dv" | "\\dm", "") => Some("SHOW TABLES;".to_owned()),
        ("\\d", name) => Some(format!("DESCRIBE {name};")),
        _ => None,
    }
}

/// Reads a line on another thread, and completes its words meanwhile.
async fn read(
    mut editor: Lines,
    prompt: &'static str,
    (runner, earlier): (&mut impl Runner, &str),
) -> Result<(Lines, LineResult<String>), Failure> {
    let (completer, mut requests) = mpsc::channel(1);
    let reading = tokio::task::spawn_blocking(move || {
        editor.set_helper(Some(Completer(completer)));
        let line = editor.readline(prompt);
        editor.set_helper(None);
        (editor, line)
    });
    while let Some((line, cursor, reply)) = requests.recv().await {
        let found = completions(runner, earlier, (&line, cursor));
        if let Ok(found) = tokio::time::timeout(COMPLETION, found).await {
            drop(reply.send(found));
        }
    }
    reading
        .await
        .map_err(|error| Failure::no(error.to_string()))
}

/// Asks for consent through the editor. After Ctrl-C, another reader of the terminal would take the next line.
async fn execute(
    global: &Global,
    runner: &mut impl Runner,
    mut editor: Lines,
    mut text: String,
) -> Result<Lines, Failure> {
    loop {
        let question = tokio::select! {
            result = runner.execute(global, &text) => result.unwrap_or_else(|failure| {
                // The shell goes on, so it needs no exit code.
                let _ = failure.report();
                None
            }),
            _ = tokio::signal::ctrl_c() => {
                say(global, "stopped");
                None
            }
        };
        let Some(question) = question else {
            return Ok(editor);
        };
        warn(&question.effects);
        if !global.yes {
            let cluster = crate::confirm::cluster_prefix(global);
            if !cluster.is_empty() {
                say(global, cluster.trim_end());
            }
            let answer;
            (editor, answer) = read(editor, "Go on? [y/N] ", (&mut *runner, "")).await?;
            if !answer.is_ok_and(|answer| matches!(&*answer.trim().to_lowercase(), "y" | "yes")) {
                say(global, "not confirmed, so nothing was replaced");
                return Ok(editor);
            }
        }
        text = question.confirmed;
    }
}
