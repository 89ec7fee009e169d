//! The forms of a function's requests and responses: ours, and those of OpenAI. No I/O.

use std::collections::BTreeMap;

use mainstem_plugin::{BadRecord, Config, InvalidOption};
use reqwest::Url;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

type Answer = Result<String, BadRecord>;

const FIELDS: &str = "request.fields";
/// The fields that carry the rows, or that change the form of a response.
const OWN_FIELDS: [&str; 4] = ["input", "messages", "stream", "encoding_format"];
/// The fields with which a user asks for a text to be cut off.
const TOKEN_LIMITS: [&str; 2] = ["max_tokens", "max_completion_tokens"];
/// The values of `finish_reason` for a whole text, as various servers spell them. Some give none.
const FINISHED: [&str; 8] = [
    "",
    "stop",
    "stop_sequence",
    "end_turn",
    "eos",
    "eos_token",
    "tool_calls",
    "function_call",
];
/// Those for a text that has reached a limit on tokens.
const CUT_OFF: [&str; 3] = ["length", "max_tokens", "model_length"];

/// Each API, and the options that mean nothing to it.
const FOREIGN: [(&str, &[&str]); 3] = [
    (
        "rows",
        &[
            "model",
            "dimensions",
            "prompt",
            "max.tokens",
            "temperature",
            FIELDS,
        ],
    ),
    (
        "openai-embeddings",
        &["prompt", "max.tokens", "temperature"],
    ),
    ("openai-chat", &["dimensions"]),
];

pub(super) enum Api {
    Rows,
    /// Each has the fields that all its requests share.
    Embeddings(Value),
    Chat(Value),
}

/// Why a successful response is of no use.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unusable {
    #[error("isn't a JSON object with the array \"{0}\"")]
    Form(&'static str),
    #[error("has {found} results for {wanted} rows")]
    Count { found: usize, wanted: usize },
    #[error("doesn't number its embeddings from 0")]
    Indexes,
    #[error("has an embedding of {found} numbers, and the option dimensions asks for {wanted}")]
    Dimensions { found: usize, wanted: u64 },
}

#[derive(Deserialize)]
struct Results<'a> {
    #[serde(borrow)]
    results: Vec<&'a RawValue>,
}

#[derive(Deserialize)]
struct Embeddings<'a> {
    #[serde(borrow)]
    data: Vec<Embedding<'a>>,
}

#[derive(Deserialize)]
struct Embedding<'a> {
    /// Gemini omits an index of 0.
    index: Option<usize>,
    #[serde(borrow)]
    embedding: &'a RawValue,
}

impl Api {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidOption> {
        let name = config.text("api");
        let own = FOREIGN.iter().filter(|(api, _)| *api == name);
        if let Some(option) = own
            .flat_map(|(_, all)| *all)
            .find(|it| config.get(it).is_some())
        {
            return Err(InvalidOption::new(
                option,
                format!("it has no effect with the api {name}; remove it, or set api"),
            ));
        }
        if name == "rows" {
            return Ok(Self::Rows);
        }
        let model = config.get("model").filter(|it| !it.is_empty());
        let model =
            model.ok_or_else(|| InvalidOption::new("model", "set it to the name of a model"))?;
        let mut fields = json!({ "model": model });
        for (option, field) in [("dimensions", "dimensions"), ("max.tokens", "max_tokens")] {
            if config.get(option).is_some() {
                fields[field] = config.number::<u64>(option).into();
            }
        }
        if config.get("temperature").is_some() {
            fields["temperature"] = config.number::<f64>("temperature").into();
        }
        add_fields(&mut fields, config.get(FIELDS).unwrap_or("{}"))?;
        if name == "openai-embeddings" {
            return Ok(Self::Embeddings(fields));
        }
        let system = config
            .get("prompt")
            .map(|it| json!({"role": "system", "content": it}));
        fields["messages"] = Value::from_iter(system);
        Ok(Self::Chat(fields))
    }

    pub(super) fn url(&self, text: &str) -> Result<Url, InvalidOption> {
        crate::http::base_url("url", text)?;
        let mut url =
            Url::parse(text).map_err(|cause| InvalidOption::new("url", cause.to_string()))?;
        let end = match self {
            Self::Rows => return Ok(url),
            Self::Embeddings(_) => "/embeddings",
            Self::Chat(_) => "/chat/completions",
        };
        let base = url.path().trim_end_matches('/').trim_end_matches(end);
        url.set_path(&format!("{base}{end}"));
        Ok(url)
    }

    pub(super) fn takes_one_text(&self) -> bool {
        !matches!(self, Self::Rows)
    }

    pub(super) fn batch_max(&self) -> usize {
        match self {
            Self::Chat(_) => 1,
            Self::Rows | Self::Embeddings(_) => usize::MAX,
        }
    }

    /// The answer for a row that needs no request: a model gives NULL for NULL.
    pub(super) fn foregone(&self, row: &str) -> Option<Answer> {
        (self.takes_one_text() && text(row).is_none()).then(|| Ok("null".to_owned()))
    }

    pub(super) fn body(&self, keys: &[String], rows: &[&str]) -> String {
        let texts = rows.iter().map(|row| text(row));
        let mut body = match self {
            Self::Rows => {
                return format!(r#"{{"keys":{},"rows":[{}]}}"#, json!(keys), rows.join(","));
            }
            Self::Embeddings(fields) | Self::Chat(fields) => fields.clone(),
        };
        match body.get_mut("messages").and_then(Value::as_array_mut) {
            Some(messages) => {
                messages.extend(texts.map(|it| json!({"role": "user", "content": it})));
            }
            None => body["input"] = texts.collect(),
        }
        body.to_string()
    }

    /// One answer for each of the `wanted` rows.
    pub(super) fn answers(&self, body: &[u8], wanted: usize) -> Result<Vec<Answer>, Unusable> {
        let answers = match self {
            Self::Rows => {
                let all: Results =
                    serde_json::from_slice(body).map_err(|_| Unusable::Form("results"))?;
                Vec::from_iter(all.results.iter().map(|it| Ok(it.get().to_owned())))
            }
            Self::Embeddings(fields) => embeddings(body, fields["dimensions"].as_u64())?,
            Self::Chat(fields) => vec![reply(
                body,
                TOKEN_LIMITS.iter().any(|it| !fields[it].is_null()),
            )?],
        };
        match answers.len() {
            found if found == wanted => Ok(answers),
            found => Err(Unusable::Count { found, wanted }),
        }
    }
}

fn add_fields(fields: &mut Value, json: &str) -> Result<(), InvalidOption> {
    let more: BTreeMap<String, Value> = serde_json::from_str(json)
        .map_err(|_| InvalidOption::new(FIELDS, "expected a JSON object"))?;
    for (name, value) in more {
        if OWN_FIELDS.contains(&&*name) || !fields[&name].is_null() {
            let message = format!("Mainstem or another option decides on {name}; remove it");
            return Err(InvalidOption::new(FIELDS, message));
        }
        fields[name] = value;
    }
    Ok(())
}

/// The only argument of a row. One that isn't text counts as its JSON.
fn text(row: &str) -> Option<String> {
    let fields: BTreeMap<String, Option<&RawValue>> = serde_json::from_str(row).ok()?;
    let json = fields.into_values().next()??.get();
    Some(serde_json::from_str(json).unwrap_or_else(|_| json.to_owned()))
}

fn embeddings(body: &[u8], dimensions: Option<u64>) -> Result<Vec<Answer>, Unusable> {
    let all: Embeddings = serde_json::from_slice(body).map_err(|_| Unusable::Form("data"))?;
    let all = all.data.into_iter().enumerate();
    let mut all = Vec::from_iter(all.map(|(at, it)| (it.index.unwrap_or(at), it.embedding)));
    all.sort_by_key(|(index, _)| *index);
    let answer = |(at, (index, embedding)): (usize, (usize, &RawValue))| {
        // A server writes null for NaN.
        let numbers = serde_json::from_str::<Vec<f64>>(embedding.get());
        match (numbers.map(|it| it.len()), dimensions) {
            _ if at != index => Err(Unusable::Indexes),
            (Ok(0) | Err(_), _) => Ok(Err(BadRecord::new(
                "the model's embedding isn't an array of numbers",
            ))),
            (Ok(found), Some(wanted)) if found as u64 != wanted => {
                Err(Unusable::Dimensions { found, wanted })
            }
            _ => Ok(Ok(embedding.get().to_owned())),
        }
    };
    all.into_iter().enumerate().map(answer).collect()
}

fn reply(body: &[u8], may_be_cut: bool) -> Result<Answer, Unusable> {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let choice = body["choices"].get(0).ok_or(Unusable::Form("choices"))?;
    let content = &choice["message"]["content"];
    let reason = choice["finish_reason"]
        .as_str()
        .unwrap_or_default()
        .to_lowercase();
    let is_cut = CUT_OFF.contains(&&*reason);
    Ok(match &*reason {
        _ if is_cut && !may_be_cut => Err(BadRecord::new(
            "the model has cut its text off; to accept that, set max.tokens",
        )),
        _ if is_cut && content.as_str().is_none_or(|it| it.trim().is_empty()) => {
            Err(BadRecord::new(
                "the model has used all its tokens before its text began, as reasoning can; raise the limit",
            ))
        }
        "content_filter" => Err(BadRecord::new("the model's filter has withheld its text")),
        _ if !is_cut && !FINISHED.contains(&&*reason) => Err(BadRecord::new(format!(
            "the model's text may be incomplete, because its finish_reason is \"{reason:.40}\""
        ))),
        _ if content.is_string() => Ok(content.to_string()),
        _ => Err(BadRecord::new("the model has replied without a text")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api(options: &[(&str, &str)]) -> Result<Api, InvalidOption> {
        let options = [&[("url", "http://a")], options].concat();
        Api::new(&Config::of(crate::function::OPTIONS, &options).ok().unwrap())
    }

    const EMBED: &[(&str, &str)] = &[
        ("api", "openai-embeddings"),
        ("model", "m"),
        ("dimensions", "2"),
    ];
    const CHAT: &[(&str, &str)] = &[("api", "openai-chat"), ("model", "m"), ("prompt", "p")];
    const SHORT: &[(&str, &str)] = &[
        ("api", "openai-chat"),
        ("model", "m"),
        (FIELDS, r#"{"max_completion_tokens": 5}"#),
    ];

    #[test]
    fn rows_become_requests() {
        for (options, url, body) in [
            (
                &[][..],
                "http://a/v1/?k=1",
                json!({"keys": ["k"], "rows": [{"t": "a\"b"}]}),
            ),
            (
                EMBED,
                "http://a/v1/embeddings?k=1",
                json!({"model": "m", "dimensions": 2, "input": ["a\"b"]}),
            ),
            (
                SHORT,
                "http://a/v1/chat/completions?k=1",
                json!({"model": "m", "max_completion_tokens": 5, "messages": [{"role": "user", "content": "a\"b"}]}),
            ),
            (
                CHAT,
                "http://a/v1/chat/completions?k=1",
                json!({"model": "m", "messages": [{"role": "system", "content": "p"}, {"role": "user", "content": "a\"b"}]}),
            ),
        ] {
            let api = api(options).unwrap();
            assert_eq!(api.url("http://a/v1/?k=1").unwrap().as_str(), url);
            assert_eq!(api.url(url).unwrap().as_str(), url);
            let sent = api.body(&["k".to_owned()], &[r#"{"t":"a\"b"}"#]);
            assert_eq!(sent.parse::<Value>().unwrap(), body);
            assert_eq!(api.foregone(r#"{"t":null}"#).is_some(), !options.is_empty());
        }
        for fields in ["[]", r#"{"stream": true}"#, r#"{"model": "other"}"#] {
            assert!(
                api(&[CHAT, &[(FIELDS, fields)]].concat()).is_err(),
                "{fields}"
            );
        }
        assert!(api(&[("model", "m")]).is_err() && api(&EMBED[..1]).is_err());
    }

    #[test]
    fn a_function_has_one_login() {
        for (login, is_valid) in [("NONE", true), ("BASIC", false)] {
            let options = [("url", "http://a"), ("api.key", "k"), ("auth.type", login)];
            let config = Config::of(crate::function::OPTIONS, &options).ok().unwrap();
            assert_eq!(crate::function::check(&config, None).is_ok(), is_valid);
        }
    }

    #[test]
    fn a_response_answers_every_row_or_none() {
        #[rustfmt::skip]
        let cases = [
            (&[][..], 2, r#"{"results": [1.10, null]}"#, "1.10 null"),
            (&[], 2, r#"{"results": [1]}"#, "has 1 results for 2 rows"),
            (&[], 1, "<html>", r#"isn't a JSON object with the array "results""#),
            (EMBED, 2, r#"{"data": [{"index": 1, "embedding": [3,4]}, {"index": 0, "embedding": [1,null]}]}"#, "refused [3,4]"),
            (EMBED, 2, r#"{"data": [{"index": 1, "embedding": [3,4]}, {"index": 1, "embedding": [1,2]}]}"#, "doesn't number its embeddings from 0"),
            (EMBED, 1, r#"{"data": [{"index": 0, "embedding": [3]}]}"#, "has an embedding of 1 numbers, and the option dimensions asks for 2"),
            (CHAT, 1, r#"{"choices": [{"finish_reason": "stop", "message": {"content": "a"}}]}"#, r#""a""#),
            (CHAT, 1, r#"{"choices": [{"finish_reason": "length", "message": {"content": "a"}}]}"#, "refused"),
            (CHAT, 1, r#"{"choices": [{"message": {"content": ""}}]}"#, r#""""#),
            (CHAT, 1, r#"{"choices": [{"finish_reason": "abort", "message": {"content": "a"}}]}"#, "refused"),
            (SHORT, 1, r#"{"choices": [{"finish_reason": "length", "message": {"content": "a"}}]}"#, r#""a""#),
            (SHORT, 1, r#"{"choices": [{"finish_reason": "length", "message": {"content": ""}}]}"#, "refused"),
            (EMBED, 2, r#"{"data": [{"embedding": [1,2]}, {"index": 1, "embedding": [3,4]}]}"#, "[1,2] [3,4]"),
        ];
        for (options, rows, body, wanted) in cases {
            let shown = match api(options).unwrap().answers(body.as_bytes(), rows) {
                Ok(all) => Vec::from_iter(all.iter().map(|it| it.as_deref().unwrap_or("refused")))
                    .join(" "),
                Err(cause) => cause.to_string(),
            };
            assert_eq!(shown, wanted, "{body}");
        }
    }
}
