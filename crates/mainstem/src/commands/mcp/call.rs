//! Runs a tool: as a request to the console, or as a command of this binary.

use std::io::Read;
use std::process::{Child, Command, Stdio};

use mainstem_monitor::split_urls;
use reqwest::{Response, StatusCode, Url};
use serde_json::{Map, Value, json};

use super::limits::{RESPONSE_BYTES_MAX, ROWS_MAX};
use super::tools::{Given, Tool, Way};
use crate::cli::Global;
use crate::cli::mcp::McpOptions;
use crate::commands::alert::unreadable;
use crate::commands::discovery;
use crate::defaults::BOOTSTRAP_VARIABLE;
use crate::failure::Failure;
use crate::profile::http::Service;

pub(super) async fn run(
    global: &Global,
    options: &McpOptions,
    tool: &Tool,
    arguments: &Map<String, Value>,
) -> Result<Value, Failure> {
    let (required, mut others) = tool.read(arguments)?;
    let (path, body) = match tool.way {
        Way::Command(words) => return command(global, options, words, (required, others)).await,
        Way::Get(path) | Way::Search(path) => (path, None),
        Way::Sql => (
            "sql",
            Some(json!({"sql": required[0], "read_only": !tool.changes})),
        ),
    };
    if matches!(tool.way, Way::Search(_)) && others.iter().all(|it| it.0 != "limit") {
        others.push(("limit", "10".to_owned()));
    }
    let (need, mut data) = (
        (Service::Console, options.console_url.as_deref()),
        Value::Null,
    );
    let request = async |global: &Global| {
        let mut values = required.iter().map(String::as_str);
        let path = path.split('/').map(|part| {
            if part == "*" {
                values.next().unwrap_or(part)
            } else {
                part
            }
        });
        let response = send(
            global,
            options,
            &Vec::from_iter(path),
            &others,
            body.as_ref(),
        )
        .await?;
        data = gather(response, tool.way).await?;
        Ok(())
    };
    discovery::using(global, need, request).await?;
    Ok(data)
}

/// Asks the next console only if the request can't have run.
async fn send(
    global: &Global,
    options: &McpOptions,
    path: &[&str],
    query: &[(&str, String)],
    body: Option<&Value>,
) -> Result<Response, Failure> {
    let mut http = global.profile.http();
    let (urls, mut last) = (
        http.url(Service::Console, options.console_url.as_deref()),
        None,
    );
    for url in split_urls(&urls) {
        let invalid = || {
            Failure::usage(
                "the console's URL is invalid",
                "check --console-url and mainstem.console.url",
            )
        };
        let mut url = Url::parse(url).map_err(|_| invalid())?;
        url.path_segments_mut()
            .map_err(|()| invalid())?
            .clear()
            .push("api")
            .extend(path);
        let client = http
            .security
            .client(std::slice::from_ref(&url))
            .connect_timeout(global.timeout)
            .build();
        let client = client.map_err(|error| unreadable(&url, &error))?;
        let request = match body {
            Some(body) => client
                .post(url.clone())
                .header(mainstem_web::WRITE_HEADER, "1")
                .json(body),
            None => client.get(url.clone()).query(query),
        };
        match request.send().await {
            Ok(response)
                if body.is_none() && response.status() == StatusCode::SERVICE_UNAVAILABLE =>
            {
                last = Some(Ok(response));
            }
            Err(error) if error.is_connect() => last = Some(Err(unreadable(&url, &error))),
            sent => return sent.map_err(|error| unreadable(&url, &error)),
        }
    }
    last.expect("a list has at least one URL")
}

/// Dropping the response early cancels its query.
async fn gather(mut response: Response, way: Way) -> Result<Value, Failure> {
    let (url, refusal) = (
        response.url().clone(),
        response.error_for_status_ref().err(),
    );
    let is_stream = refusal.is_none() && !matches!(way, Way::Get(_));
    let (mut data, mut rest, mut bytes) = (json!({}), Vec::new(), 0);
    while let Some(chunk) = response
        .chunk()
        .await
        .map_err(|error| unreadable(&url, &error))?
    {
        bytes += chunk.len();
        if bytes > RESPONSE_BYTES_MAX {
            return Err(Failure::with_hint(
                "the result is too large",
                "ask for less",
            ));
        }
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            rest.extend(part);
            if is_stream && part.ends_with(b"\n") {
                let line = serde_json::from_slice(&std::mem::take(&mut rest)).unwrap_or_default();
                if !add_line(&mut data, line) {
                    return Ok(data);
                }
            }
        }
    }
    match (serde_json::from_slice::<Value>(&rest), refusal) {
        _ if is_stream => Ok(data),
        (Ok(body), None) => Ok(body),
        (Ok(body), Some(_)) if body["error"].is_object() => Ok(body),
        (_, Some(refusal)) => Err(unreadable(&url, &refusal)),
        (Err(_), None) => Err(Failure::with_hint(
            "the response isn't JSON",
            "check --console-url",
        )),
    }
}

fn list<'a>(data: &'a mut Value, key: &str) -> &'a mut Vec<Value> {
    let list = &mut data[key];
    if !list.is_array() {
        *list = json!([]);
    }
    list.as_array_mut().expect("it was just made one")
}

/// Adds a line of a search or of SQL. Returns whether more are wanted.
fn add_line(data: &mut Value, mut line: Value) -> bool {
    match line["type"].as_str() {
        _ if line["error"].is_object() => data["error"] = line["error"].take(),
        Some("columns") if line["is_endless"] == true => {
            data["error"] = json!({"what": "a query with EMIT CHANGES never ends", "remedy": "remove these words"});
        }
        Some("columns") => {
            list(data, "results").push(json!({"columns": line["columns"], "rows": []}));
        }
        Some("rows") => {
            let Some(result) = list(data, "results").last_mut() else {
                return true;
            };
            let rows = list(result, "rows");
            rows.append(list(&mut line, "rows"));
            if rows.len() > ROWS_MAX {
                rows.truncate(ROWS_MAX);
                data["stopped"] = format!("after {ROWS_MAX} rows, and later statements may not have run; add LIMIT or aggregate").into();
                return false;
            }
        }
        Some("warning") => list(data, "warnings").push(line["message"].take()),
        Some("done") if line["message"].is_string() => {
            list(data, "done").push(line["message"].take());
        }
        None if line.is_object() => {
            list(data, "records").append(list(&mut line, "records"));
            for key in ["records_read", "records_unjudged", "offsets_left"] {
                data[key] = line[key].take();
            }
        }
        _ => {}
    }
    data["error"].is_null()
}

/// Kills its process when a call is cancelled.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // It has ended already, unless the call was cancelled.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

async fn command(
    global: &Global,
    options: &McpOptions,
    words: &str,
    (required, others): Given,
) -> Result<Value, Failure> {
    let bootstrap =
        (!global.has_default_bootstrap()).then_some((BOOTSTRAP_VARIABLE, &global.bootstrap));
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(words.split(' '))
        .arg("--json")
        .arg(format!("--timeout={}ms", global.timeout.as_millis()))
        .args(
            others.iter().flat_map(|(name, lines)| {
                lines.lines().map(move |line| format!("--{name}={line}"))
            }),
        )
        // A value can't become an option.
        .arg("--")
        .args(required)
        .envs(global.login_variables())
        .envs(bootstrap)
        .envs(
            options
                .console_url
                .iter()
                .map(|url| ("MAINSTEM_CONSOLE_URL", url)),
        );
    let mut child = Running(
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?,
    );
    let (out, err) = tokio::join!(text(child.0.stdout.take()), text(child.0.stderr.take()));
    let code = child.0.wait()?.code();
    let line = |line: &str| serde_json::from_str(line).unwrap_or_else(|_| Value::from(line));
    let mut data = json!({"exit_code": code, "output": Value::from_iter(out.lines().map(line))});
    match code != Some(0) && (out.is_empty() || words == "pipeline apply") {
        true => data["error"] = json!({"what": err.trim()}),
        false => data["messages"] = err.trim().into(),
    }
    Ok(data)
}

async fn text(pipe: Option<impl Read + Send + 'static>) -> String {
    let read = || std::io::read_to_string(pipe?).ok();
    tokio::task::spawn_blocking(read)
        .await
        .ok()
        .flatten()
        .unwrap_or_default()
}
