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
use std::sync::Mutex;

use futures::future::{AbortHandle, Abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use mainstem_stdx::lock;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::cli::Global;
use crate::cli::mcp::McpOptions;
use crate::failure::Failure;
use crate::output::print;
use limits::{CALL_TIME, CALLS_MAX, MESSAGE_BYTES_MAX};
use protocol::{Action, Decision};

/// Ends once the input has ended and each request has its response.
pub(crate) async fn run(global: &Global, options: &McpOptions) -> Result<(), Failure> {
    let (sender, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || read_lines(&sender));
    let handles = &Mutex::new(BTreeMap::<String, AbortHandle>::new());
    // The future gives the response. A call can be cancelled from now on, even if it runs later.
    let begin = |action| {
        let (handle, registration) = AbortHandle::new_pair();
        match &action {
            Action::Call(id, ..) => drop(lock(handles).insert(id.to_string(), handle)),
            Action::Cancel(id) => lock(handles)
                .remove(&id.to_string())
                .iter()
                .for_each(AbortHandle::abort),
            Action::Nothing | Action::Reply(_) => {}
        }
        let respond = async move {
            let (id, tool, arguments) = match action {
                Action::Call(id, tool, arguments) => (id, tool, arguments),
                Action::Reply(message) => return Some(message),
                Action::Nothing | Action::Cancel(_) => return None,
            };
            let outcome =
                tokio::time::timeout(CALL_TIME, call::run(global, options, tool, &arguments)).await;
            lock(handles).remove(&id.to_string());
            let outcome = outcome.unwrap_or_else(|_| Err(tool.lateness()));
            Some(protocol::response(&id, result::of(outcome)))
        };
        Abortable::new(Box::pin(respond), registration).map(Result::unwrap_or_default)
    };
    let mut calls = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(line) = lines.recv(), if calls.len() < CALLS_MAX => calls.push(match protocol::decide(&line, options.allow_changes) {
                Decision::Single(action) => begin(action).left_future(),
                Decision::Batch(actions) => in_order(actions.into_iter().map(begin).collect()).right_future(),
            }),
            Some(response) = calls.next() => if let Some(response) = response {
                print(&format!("{response}\n"))?;
            },
            else => return Ok(()),
        }
    }
}

/// The response to a batch. One that has only notifications gets none.
async fn in_order(calls: Vec<impl Future<Output = Option<Value>>>) -> Option<Value> {
    let mut responses = Vec::new();
    for call in calls {
        responses.extend(call.await);
    }
    (!responses.is_empty()).then(|| responses.into())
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
