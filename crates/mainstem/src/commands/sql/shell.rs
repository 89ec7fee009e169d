//! The SQL shell. A statement ends with a semicolon. Ctrl-C stops a query or clears the line. Ctrl-D ends the shell.

use std::path::PathBuf;

use mainstem_sql::hide_passwords;
use rustyline::error::ReadlineError;
use rustyline::{DefaultEditor, Result as LineResult};

use crate::cli::Global;
use crate::failure::Failure;
use crate::output::say;

const HELP: &str = "statements end with a semicolon: SHOW TABLES;   ·   Ctrl-D ends";
/// Words that people type to get help, and to leave.
const HELPS: [&str; 4] = ["help", "\\?", "?", "help;"];
const ENDS: [&str; 5] = ["exit", "quit", "\\q", "exit;", "quit;"];

/// The file for the history, in the user's directory for program state.
fn history() -> Option<PathBuf> {
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let home = || Some(PathBuf::from(std::env::var_os("HOME")?).join(".local/state"));
    Some(state.or_else(home)?.join("mainstem/sql_history"))
}

fn shell_error(error: ReadlineError) -> Failure {
    Failure::no(error.to_string())
}

pub(super) async fn run(
    global: &Global,
    mut execute: impl AsyncFnMut(&str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut editor = DefaultEditor::new().map_err(shell_error)?;
    let history = history();
    if let Some(file) = &history {
        // The file doesn't exist before the first session.
        let _ = editor.load_history(file);
    }
    say(global, HELP);
    let mut text = String::new();
    loop {
        let prompt = if text.is_empty() { "sql> " } else { "  -> " };
        // Reading a line blocks the thread.
        let read = tokio::task::spawn_blocking(move || {
            let line = editor.readline(prompt);
            (editor, line)
        });
        let line: LineResult<String>;
        (editor, line) = read.await.map_err(|error| Failure::no(error.to_string()))?;
        match line {
            Ok(line) if text.is_empty() && ENDS.contains(&line.trim()) => break,
            Ok(line) if text.is_empty() && HELPS.contains(&line.trim()) => say(global, HELP),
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
        let statement = std::mem::take(&mut text);
        tokio::select! {
            result = execute(&statement) => {
                if let Err(failure) = result {
                    failure.report();
                }
            }
            _ = tokio::signal::ctrl_c() => say(global, "stopped"),
        }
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
