//! `mainstem mcp`: serves the Model Context Protocol on standard input and output.
//!
//! Invariant: a tool uses only the public API and commands, with the user's login. So the node decides what is allowed, and audits it.

mod call;
mod limits;
mod protocol;
mod result;
mod tools;

use std::collections::BTreeMap;
use std::io::{BufRead, Read};

use futures::StreamExt;
use futures::future::{AbortHandle, Abortable};
use futures::stream::FuturesUnordered;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::cli::Global;
use crate::cli::mcp::McpOptions;
use crate::failure::Failure;
use crate::output::print;
use limits::{CALL_TIME, CALLS_MAX, MESSAGE_BYTES_MAX};
use protocol::Action;

/// Ends once the input has ended and each request has its response.
pub(crate) async fn run(global: &Global, options: &McpOptions) -> Result<(), Failure> {
    let (sender, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || read_lines(&sender));
    let (mut calls, mut handles) = (
        FuturesUnordered::new(),
        BTreeMap::<String, AbortHandle>::new(),
    );
    let reply = |message: Value| print(&format!("{message}\n"));
    loop {
        tokio::select! {
            Some(line) = lines.recv(), if calls.len() < CALLS_MAX => match protocol::decide(&line, options.allow_changes) {
                Action::Nothing => {}
                Action::Reply(message) => reply(message)?,
                Action::Cancel(id) => handles.remove(&id.to_string()).iter().for_each(AbortHandle::abort),
                Action::Call(id, tool, arguments) => {
                    let (handle, registration) = AbortHandle::new_pair();
                    handles.insert(id.to_string(), handle);
                    let call = async move {
                        let outcome = tokio::time::timeout(CALL_TIME, call::run(global, options, tool, &arguments)).await;
                        (id, outcome.unwrap_or_else(|_| Err(tool.lateness())))
                    };
                    calls.push(Abortable::new(Box::pin(call), registration));
                }
            },
            Some(call) = calls.next() => if let Ok((id, outcome)) = call {
                handles.remove(&id.to_string());
                reply(protocol::response(&id, result::of(outcome)))?;
            },
            else => return Ok(()),
        }
    }
}

/// A line that is too long arrives cut off, so it isn't JSON.
fn read_lines(lines: &mpsc::Sender<Vec<u8>>) -> std::io::Result<()> {
    let mut input = std::io::stdin().lock();
    loop {
        let mut line = Vec::new();
        let length = input
            .by_ref()
            .take(MESSAGE_BYTES_MAX)
            .read_until(b'\n', &mut line)?;
        if length as u64 == MESSAGE_BYTES_MAX && !line.ends_with(b"\n") {
            input.skip_until(b'\n')?;
        }
        if length == 0 || lines.blocking_send(line).is_err() {
            return Ok(());
        }
    }
}
