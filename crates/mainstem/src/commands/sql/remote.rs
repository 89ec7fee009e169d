//! Runs statements on a node, which applies the user's permissions. Only admins may read the definitions themselves.

use mainstem_monitor::split_urls;
use mainstem_security::http::root_cause;
use mainstem_sql::{SqlError, TextSpan};
use reqwest::Url;
use serde_json::{Value, json};

use super::failure;
use super::print::Printer;
use super::runner::{Question, Runner};
use crate::cli::Global;
use crate::commands::{alert, discovery};
use crate::failure::Failure;
use crate::limits::SQL_LINE_BYTES_MAX;
use crate::output::{say, warn};
use crate::profile::http::{Service, advice};

const NAME_THE_CONSOLE: &str = "the node runs SQL for you if you name its console: --console-url https://HOST:8080, or mainstem.console.url in --command-config";

/// The SQL API of a node's console.
pub(super) struct Remote {
    http: reqwest::Client,
    url: Url,
    waits: bool,
}

/// The warnings of a statement. They are printed on drop, so they follow its result and no error loses them.
#[derive(Default)]
struct Warnings(Vec<String>);

impl Drop for Warnings {
    fn drop(&mut self) {
        self.0.iter().for_each(|warning| warn(warning));
    }
}

impl Remote {
    pub(super) async fn connect(
        global: &Global,
        option: Option<&str>,
        waits: bool,
    ) -> Result<Self, Failure> {
        let global = &discovery::learn_urls(global, &[(Service::Console, option)]).await;
        let mut http = global.profile.http();
        let url = http.chosen(Service::Console, option).ok_or_else(|| {
            Failure::with_hint(
                "you may not read the cluster's SQL definitions",
                NAME_THE_CONSOLE,
            )
        })?;
        // A statement is never repeated, so the choice of a console comes first.
        let url = match split_urls(&url).len() {
            1 => url,
            _ => alert::read_any(global, &http.security, &url, "/api/me")
                .await?
                .0
                .to_string(),
        };
        let mut url = Url::parse(&url).map_err(|error| {
            Failure::usage(
                format!("the console's URL is invalid: {error}"),
                NAME_THE_CONSOLE,
            )
        })?;
        url.set_path(match global.file_format {
            Some(_) => "/sql",
            None => "/api/sql",
        });
        let client = http.security.client(std::slice::from_ref(&url));
        let client = client.connect_timeout(global.timeout).build();
        let http = client.map_err(|error| unreachable(&error))?;
        Ok(Self { http, url, waits })
    }
}

impl Runner for Remote {
    async fn names(&mut self, statement: &str) -> Vec<String> {
        let mut url = self.url.clone();
        url.set_path("/api/sql");
        let request = self.http.post(url).header(mainstem_web::WRITE_HEADER, "1");
        let Ok(response) = request
            .json(&json!({ "sql": statement, "read_only": true }))
            .send()
            .await
        else {
            return Vec::new();
        };
        let (body, mut names) = (response.bytes().await.unwrap_or_default(), Vec::new());
        for line in body
            .split(|byte| *byte == b'\n')
            .flat_map(serde_json::from_slice::<Value>)
        {
            let rows = line["rows"].as_array().into_iter().flatten();
            names.extend(rows.filter_map(|row| row[0].as_str().map(str::to_owned)));
        }
        names
    }

    async fn execute(&mut self, global: &Global, text: &str) -> Result<Option<Question>, Failure> {
        let request = self
            .http
            .post(self.url.clone())
            .header(
                "accept",
                global.file_format.map_or("*/*", |it| it.media_type()),
            )
            .header(mainstem_web::WRITE_HEADER, "1");
        let sent = request
            .json(&json!({ "sql": text, "wait": self.waits }))
            .send()
            .await;
        let mut response = sent.map_err(|error| unreachable(&error))?;
        if !response.status().is_success() {
            let hint = advice(response.status().as_u16()).unwrap_or(NAME_THE_CONSOLE);
            let is_of_statement = matches!(response.status().as_u16(), 400 | 403 | 429 | 503);
            let body: Value = response.json().await.unwrap_or_default();
            if global.file_format.is_some() && is_of_statement && body["error"].is_object() {
                return Err(failure(&error_of(&body), text));
            }
            let what = body["error"]["what"]
                .as_str()
                .unwrap_or("the console refused the request");
            return Err(Failure::with_hint(what, hint));
        }
        if let Some(format) = global.file_format {
            return super::file::download(format, response).await.map(|()| None);
        }
        let (mut buffer, mut printer, mut warnings) = (Vec::new(), None, Warnings::default());
        while let Some(chunk) = response
            .chunk()
            .await
            .map_err(|error| unreachable(&error))?
        {
            for part in chunk.split_inclusive(|byte| *byte == b'\n') {
                buffer.extend_from_slice(part);
                if buffer.len() > SQL_LINE_BYTES_MAX {
                    return Err(Failure::no(format!(
                        "a row has more than {SQL_LINE_BYTES_MAX} bytes"
                    )));
                }
                if part.ends_with(b"\n") {
                    // Empty lines only keep the connection open.
                    let line = serde_json::from_slice(&std::mem::take(&mut buffer));
                    let line: Value = line.unwrap_or_default();
                    if line["type"] == "error" {
                        return Question::of(error_of(&line), text).map(Some);
                    }
                    show(global, &line, &mut printer, &mut warnings)?;
                }
            }
        }
        Ok(None)
    }
}

pub(super) fn unreachable(error: &reqwest::Error) -> Failure {
    Failure::Unreachable {
        address: None,
        message: format!("cannot run SQL on the console: {}", root_cause(error)),
        hint: NAME_THE_CONSOLE.to_owned(),
    }
}

/// Prints one line of the response. `/api/openapi.json` describes them as `SqlLine`.
fn show(
    global: &Global,
    line: &Value,
    printer: &mut Option<Printer>,
    warnings: &mut Warnings,
) -> Result<(), Failure> {
    let items = |key: &str| line[key].as_array().into_iter().flatten();
    match line["type"].as_str().unwrap_or_default() {
        "columns" => {
            let name = |column: &Value| column["name"].as_str().unwrap_or_default().to_owned();
            let numbers = items("columns").map(|column| column["numeric"] == true);
            let printer = printer.insert(Printer::of(
                global,
                items("columns").map(name).collect(),
                numbers.collect(),
            ));
            printer.is_endless = line["is_endless"] == true;
            if line["is_listing"] == true {
                printer.use_headings();
            }
        }
        "rows" => {
            if let Some(printer) = printer {
                items("rows")
                    .filter_map(Value::as_array)
                    .try_for_each(|row| printer.texts(row))?;
                if printer.is_endless {
                    printer.flush()?;
                }
            }
        }
        "warning" => {
            warnings
                .0
                .extend(line["message"].as_str().map(str::to_owned));
            if printer.as_ref().is_some_and(|it| it.is_endless) {
                drop(std::mem::take(warnings));
            }
        }
        "done" => {
            printer.take().map_or(Ok(()), Printer::finish)?;
            line["message"]
                .as_str()
                .inspect(|message| say(global, message));
            drop(std::mem::take(warnings));
        }
        _ => {}
    }
    Ok(())
}

fn error_of(line: &Value) -> SqlError {
    let text = |key: &str| line["error"][key].as_str();
    let number = |key: &str| {
        usize::try_from(line["place"][key].as_u64()?)
            .ok()
            .filter(|it| *it > 0)
    };
    let place = || {
        Some(TextSpan {
            line: number("line")?,
            column: number("column")?,
            width: number("width")?,
        })
    };
    SqlError {
        hint: text("remedy").map(str::to_owned),
        confirmed: line["confirmed"].as_str().map(Into::into),
        ..SqlError::new(text("why").or(text("what")).unwrap_or_default()).at(place())
    }
}
