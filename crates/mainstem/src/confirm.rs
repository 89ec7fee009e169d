//! Asks for confirmation before a command destroys something.

use std::io::{self, IsTerminal, Write};

use mainstem_terminal::streams::{note, printable, stderr};

use crate::cli::Global;
use crate::failure::Failure;

/// Ends the line of the prompt if the user presses Ctrl-C instead of answering.
struct OpenLine;

impl Drop for OpenLine {
    fn drop(&mut self) {
        note("");
    }
}

/// Asks whether to continue. `what` is an imperative, such as "delete topic orders". Without a terminal, `--yes` is required.
pub(crate) async fn confirm(global: &Global, what: &str) -> Result<(), Failure> {
    match agrees(global, what).await? {
        true => Ok(()),
        false => Err(Failure::no("not confirmed, so nothing was changed")),
    }
}

/// Like [`confirm`], for a step that the command can do without. A separate thread waits for the answer, so that Ctrl-C can end the command.
pub(crate) async fn agrees(global: &Global, what: &str) -> Result<bool, Failure> {
    if global.yes {
        return Ok(true);
    }
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(
            format!("will not {what} without confirmation"),
            "there is no terminal to ask on; add --yes to confirm",
        ));
    }
    write!(stderr(), "This will {}. Go on? [y/N] ", printable(what))?;
    let open_line = OpenLine;
    let answer = tokio::task::spawn_blocking(|| {
        let mut answer = String::new();
        io::stdin().read_line(&mut answer).map(|_| answer)
    });
    let answer = answer.await.map_err(io::Error::other)??;
    // An earlier Ctrl-C must win. The runtime notices it only when it polls for events.
    tokio::task::yield_now().await;
    if answer.ends_with('\n') {
        std::mem::forget(open_line);
    }
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}
