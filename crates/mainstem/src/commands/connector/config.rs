//! Reads the configuration of a connector, and has the server validate it.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use mainstem_monitor::connect::{ConnectClient, items, text};
use mainstem_stdx::properties;
use serde_json::{Map, Value};

use crate::cli::ConnectorConfig;
use crate::failure::Failure;
use crate::output::warn;

/// The options of the file and of the command line, including `name`.
pub(super) fn read(given: &ConnectorConfig) -> Result<Value, Failure> {
    let mut config = given
        .file
        .as_deref()
        .map(read_file)
        .transpose()?
        .unwrap_or_default();
    for (at, word) in given.words.iter().enumerate() {
        match word.split_once('=') {
            Some((option, value)) => drop(config.insert(option.to_owned(), value.into())),
            None if word.ends_with(".json")
                || word.ends_with(".properties")
                || is_file_in_capitals(word) =>
            {
                config = read_file(Path::new(word))?
                    .into_iter()
                    .chain(config)
                    .collect();
            }
            None if at == 0 => drop(config.insert("name".to_owned(), word.as_str().into())),
            None => {
                return Err(Failure::usage(
                    format!("{word:?} is not KEY=VALUE"),
                    "write the name first, then options such as topics=orders",
                ));
            }
        }
    }
    match ["name", "connector.class"]
        .into_iter()
        .find(|option| !config.get(*option).is_some_and(Value::is_string))
    {
        Some(option) => Err(Failure::usage(
            format!("the configuration has no {option}"),
            format!("add it: {option}=VALUE"),
        )),
        None => Ok(config.into()),
    }
}

/// A connector may have a name such as `ORDERS.JSON`, so this needs the file to exist.
fn is_file_in_capitals(word: &str) -> bool {
    let lower = word.to_lowercase();
    (lower.ends_with(".json") || lower.ends_with(".properties")) && Path::new(word).is_file()
}

fn read_file(path: &Path) -> Result<Map<String, Value>, Failure> {
    let invalid = |cause: String| {
        Failure::usage(
            format!("{}: {cause}", path.display()),
            "give a file with a JSON object, or with KEY=VALUE lines",
        )
    };
    let mut bytes = Vec::new();
    let read = match path == "-" {
        true => std::io::stdin().read_to_end(&mut bytes),
        false => File::open(path).and_then(|mut file| file.read_to_end(&mut bytes)),
    };
    read.map_err(|error| invalid(error.to_string()))?;
    parse(&bytes).map_err(invalid)
}

/// Accepts the bodies of both `POST /connectors` and `PUT /connectors/NAME/config`, and properties.
fn parse(bytes: &[u8]) -> Result<Map<String, Value>, String> {
    let text = properties::decode(bytes).map_err(|error| error.to_string())?;
    if !text.trim_start().starts_with('{') {
        let pair = |(number, line): (usize, String)| {
            let (option, value) = properties::name_and_pattern(line.trim_end());
            match option.is_empty() || (value.is_empty() && !line.contains(['=', ':'])) {
                true => Err(format!("line {number} is not KEY=VALUE")),
                false => Ok((option, value.into())),
            }
        };
        return properties::lines(&text).map(pair).collect();
    }
    // JSON is never Latin-1.
    let text = mainstem_stdx::text::decode(bytes).map_err(|error| error.to_string())?;
    let mut outer: Map<String, Value> =
        serde_json::from_str(&text).map_err(|error| error.to_string())?;
    let Some(Value::Object(mut config)) = outer.remove("config") else {
        return Ok(outer);
    };
    config.extend(outer.remove_entry("name"));
    match outer
        .keys()
        .find(|field| !["tasks", "type"].contains(&field.as_str()))
    {
        Some(field) => Err(format!("\"{field}\" can't stand next to \"config\"")),
        None => Ok(config),
    }
}

/// Prints the warnings, and fails with all problems.
pub(super) async fn validate(api: &ConnectClient, config: &Value) -> Result<(), Failure> {
    let result = api.validate(config).await?;
    items(&result["warnings"]).map(text).for_each(warn);
    let mut problems = String::new();
    for value in items(&result["configs"]).map(|row| &row["value"]) {
        problems.extend(
            items(&value["errors"])
                .map(|error| format!("\n  {}: {}", text(&value["name"]), text(error))),
        );
    }
    match problems.is_empty() {
        true => Ok(()),
        false => Err(Failure::no(format!(
            "the configuration of {} is invalid{problems}",
            text(&config["name"])
        ))),
    }
}

/// Prints what a trial finds. These are only warnings, because a script may create the table or start the database later.
pub(super) async fn try_out(api: &ConnectClient, config: &Value) {
    let problems = match api.try_out(config).await {
        Ok(trial) => trial.problems,
        Err(error) => return warn(&format!("the connector wasn't tried: {error}")),
    };
    for problem in problems {
        let fix: Vec<_> = problem
            .fix
            .iter()
            .map(|(option, value)| format!("{option}={value}"))
            .collect();
        match fix.is_empty() {
            true => warn(&problem.message),
            false => warn(&format!("{}   ·   add: {}", problem.message, fix.join(" "))),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::parse;

    #[test]
    fn all_usual_forms_of_a_file_are_read() {
        for text in [
            r#"{"name": "a", "config": {"k": "v=\\."}}"#,
            r#" {"name": "a", "k": "v=\\."}"#,
            "\u{feff}{\"name\": \"a\", \"k\": \"v=\\\\.\"}",
            "\u{feff}name: a\rk=v\\\r  \\=\\.",
            "# note\nname = a\n\nk=v=\\\\.\n",
        ] {
            assert_eq!(
                json!(parse(text.as_bytes()).unwrap()),
                json!({"name": "a", "k": r"v=\."}),
                "{text}"
            );
        }
        for text in ["name", "{", r#"{"config": {}, "topics": "a"}"#] {
            assert!(parse(text.as_bytes()).is_err(), "{text}");
        }
    }
}
