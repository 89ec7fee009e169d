//! A function that is a service over HTTP. It gets its calls in batches, several at a time. See `docs/adr/0059-functions-as-services.md`.
//!
//! Invariant: an answer goes to the call at its own place, so the order of responses doesn't matter.

mod api;
mod load;
mod model_errors;

use std::cell::Cell;
use std::time::Duration;

use futures::{StreamExt, stream};
use mainstem_plugin::OptionType::{self, Choice, Double, Int, Password};
use mainstem_plugin::{Call, Config, Context, Error, Function, InvalidOption, OptionDef, Pending};
use reqwest::Method;
use reqwest::header::HeaderValue;
use tokio::time::Instant;

use self::api::Api;
use self::load::Load;
use crate::limits::{BATCH_BYTES_MAX, BATCH_CALLS_MAX, IN_FLIGHT_MAX, ROUND_SECONDS};
use crate::options;
use crate::service::{HttpService, ServiceRequest, idempotency_key, is_timeout};
use crate::verdict::ResponseRules;

const TEXT: OptionType = OptionType::String;
const KEY: &str = "api.key";

pub const OPTIONS: &[OptionDef] = &options::after::<{ OWN.len() + options::SHARED.len() }>(OWN);

const OWN: &[OptionDef] = &[
    OptionDef::required(
        "url",
        TEXT,
        "The service. For an OpenAI API, its base URL is enough, such as `https://api.openai.com/v1`.",
    ),
    OptionDef::new(
        "api",
        Choice(&["rows", "openai-embeddings", "openai-chat"]),
        "rows",
        "The form of requests and responses.",
    ),
    OptionDef::optional(KEY, Password, "A bearer token."),
    OptionDef::optional(
        "model",
        TEXT,
        "For an OpenAI API, the model. It must be set.",
    ),
    OptionDef::optional(
        "dimensions",
        Int(1, 65_536),
        "For embeddings, the length to ask for. Another length fails the job.",
    ),
    OptionDef::optional(
        "prompt",
        TEXT,
        "With `openai-chat`, the system message. The argument is the user's message.",
    ),
    OptionDef::optional(
        "max.tokens",
        Int(1, i64::MAX),
        "With `openai-chat`, the output token limit. Without it, a truncated response is rejected.",
    ),
    OptionDef::optional(
        "temperature",
        Double,
        "With `openai-chat`, the sampling temperature.",
    ),
    OptionDef::optional(
        "request.fields",
        TEXT,
        "For an OpenAI API, a JSON object with more fields for each request, such as `{\"max_completion_tokens\": 500}`.",
    ),
    OptionDef::new(
        "batch.max.size",
        Int(1, BATCH_CALLS_MAX),
        "100",
        "The most rows in a request. With `openai-chat`, it is always 1.",
    ),
    OptionDef::new(
        "max.in.flight.requests",
        Int(1, IN_FLIGHT_MAX),
        "16",
        "The most requests at a time. Timeouts lower that for a while. The results keep the order of their rows.",
    ),
    OptionDef::optional(
        "calls.per.second",
        Int(1, 1_000_000_000),
        "The most rows that a job or task sends in a second.",
    ),
    OptionDef::optional(
        "calls.per.day",
        Int(1, i64::MAX),
        "The most rows that it sends per day (UTC). Then it waits, and its status says so.",
    ),
];

/// Checks what the table can't express. `arguments` is their number, if it is known.
pub fn check(config: &Config, arguments: Option<usize>) -> Result<(), InvalidOption> {
    options::check(config)?;
    ResponseRules::new(config, false)?;
    bearer(config)?;
    let api = Api::new(config)?;
    api.url(config.text("url"))?;
    match api.takes_one_text() && arguments != Some(1) {
        true => Err(InvalidOption::new(
            "api",
            "a model takes exactly one argument; join several texts first",
        )),
        false => Ok(()),
    }
}

fn bearer(config: &Config) -> Result<Option<HeaderValue>, InvalidOption> {
    if config.get(KEY).is_some() && config.text("auth.type") != "NONE" {
        return Err(InvalidOption::new(KEY, "set either this or auth.type"));
    }
    let header = config.get(KEY).map(|key| format!("Bearer {key}").parse());
    header
        .transpose()
        .map_err(|_| InvalidOption::new(KEY, "expected one line"))
}

/// Checks the address, and sends nothing. The name in `context` is part of each key.
pub fn connect(context: Context) -> Pending<'static, Box<dyn Function>> {
    Box::pin(async move {
        let config = &context.config;
        let (api, mut rules) = (Api::new(config)?, ResponseRules::new(config, false)?);
        if api.takes_one_text() {
            rules.recognize = model_errors::recognize;
        }
        let url = api.url(config.text("url"))?;
        let mut service = HttpService::new(&context, &url, rules, "application/json").await?;
        service.outlives_errors = true;
        if let Some(header) = bearer(config)? {
            service.authorize(header);
        }
        let per_second = Some(config.number("calls.per.second")).filter(|it| *it > 0);
        let batch = config
            .number::<usize>("batch.max.size")
            .min(api.batch_max());
        Ok(Box::new(Remote {
            url: url.into(),
            load: Cell::new(Load::new(
                batch.min(per_second.unwrap_or(usize::MAX)),
                config.number("max.in.flight.requests"),
            )),
            timeout: Duration::from_millis(config.number("http.request.timeout.ms")),
            per_day: Some(config.number("calls.per.day")).filter(|it| *it > 0),
            name: context.connector.clone(),
            free_at: Cell::new(Instant::now()),
            per_second,
            api,
            service,
        }) as _)
    })
}

struct Remote {
    name: String,
    url: String,
    api: Api,
    service: HttpService,
    load: Cell<Load>,
    timeout: Duration,
    per_second: Option<usize>,
    per_day: Option<u64>,
    /// When the rate allows the next request.
    free_at: Cell<Instant>,
}

impl Function for Remote {
    fn round(&self) -> usize {
        let by_rate = self.per_second.map_or(usize::MAX, |it| it * ROUND_SECONDS);
        by_rate.min(self.load.get().round())
    }

    fn calls_per_day(&self) -> Option<u64> {
        self.per_day
    }

    fn sends(&self, call: &Call) -> bool {
        self.api.foregone(&call.row).is_none()
    }

    fn call<'a>(&'a self, calls: &'a mut [Call]) -> Pending<'a, ()> {
        Box::pin(async move {
            let mut left = calls;
            while let Some(first) = left.iter().position(|call| call.answer.is_none()) {
                let unanswered = &mut std::mem::take(&mut left)[first..];
                let count = self.load.get().round().min(unanswered.len());
                let round;
                (round, left) = unanswered.split_at_mut(count);
                self.answer_round(round).await?;
            }
            Ok(())
        })
    }
}

impl Remote {
    /// Answers some calls under the current load, and adapts that to the outcome.
    async fn answer_round(&self, calls: &mut [Call]) -> Result<(), Error> {
        // After a failure, the requests in flight still end: their answers may cost money.
        let (failure, has_failed) = (Cell::new(None), Cell::new(false));
        let (load, slowest) = (self.load.get(), Cell::new(None));
        let send = async |batch| {
            if has_failed.get() {
                return;
            }
            match self.answer(batch).await {
                Ok(time) => slowest.set(slowest.get().max(Some(time))),
                Err(error) => {
                    if is_timeout(&error) {
                        self.load.set(load.after_timeout());
                    }
                    has_failed.set(true);
                    failure.set(Some(error));
                }
            }
        };
        stream::iter(self.batches(calls, load.batch()))
            .for_each_concurrent(load.in_flight(), send)
            .await;
        match (failure.take(), slowest.get()) {
            (Some(error), _) if is_timeout(&error) => Err(Error::retry(format!(
                "{error}, so the service gets fewer rows at a time; if this recurs, lower max.in.flight.requests or raise http.request.timeout.ms"
            ))),
            (Some(error), _) => Err(error),
            (None, Some(slowest)) => {
                self.load.set(load.after_round(slowest, self.timeout));
                Ok(())
            }
            (None, None) => Ok(()),
        }
    }

    fn batches<'a>(&self, calls: &'a mut [Call], size: usize) -> Vec<Vec<&'a mut Call>> {
        let (mut batches, mut bytes) = (Vec::<Vec<_>>::new(), 0);
        for call in calls.iter_mut().filter(|call| call.answer.is_none()) {
            call.answer = self.api.foregone(&call.row);
            bytes += call.row.len();
            match batches.last_mut() {
                _ if call.answer.is_some() => {}
                Some(batch) if batch.len() < size && bytes <= BATCH_BYTES_MAX => {
                    batch.push(call);
                }
                _ => {
                    bytes = call.row.len();
                    batches.push(vec![call]);
                }
            }
        }
        batches
    }

    /// A refused batch is halved until the refused rows are alone. Returns the longest wait for a response.
    async fn answer(&self, batch: Vec<&mut Call>) -> Result<Duration, Error> {
        let (mut parts, mut slowest) = (vec![batch], Duration::ZERO);
        while let Some(mut part) = parts.pop() {
            self.pace(part.len()).await;
            let sent_at = Instant::now();
            let delivered = self.service.deliver(&self.request(&part)).await?;
            slowest = slowest.max(sent_at.elapsed());
            match delivered {
                Ok(response) => {
                    let answers =
                        self.api
                            .answers(&response.body, part.len())
                            .map_err(|cause| {
                                let start = self.service.excerpt(&response, None);
                                Error::fatal(format!(
                                    "the service's response {cause}; it starts with {start:?}"
                                ))
                            })?;
                    for (call, answer) in part.into_iter().zip(answers) {
                        call.answer = Some(answer);
                    }
                }
                Err(refusal) if part.len() == 1 => part[0].answer = Some(Err(refusal)),
                Err(_) => {
                    let second = part.split_off(part.len() / 2);
                    parts.extend([second, part]);
                }
            }
        }
        Ok(slowest)
    }

    async fn pace(&self, calls: usize) {
        if let Some(rate) = self.per_second {
            let turn = self.free_at.get().max(Instant::now());
            self.free_at
                .set(turn + Duration::from_secs_f64(calls as f64 / rate as f64));
            tokio::time::sleep_until(turn).await;
        }
    }

    fn request(&self, calls: &[&mut Call]) -> ServiceRequest<'_> {
        let key = |call: &&mut Call| {
            let parts = [&*self.name, "\0", &call.origin, "\0", &call.row];
            idempotency_key(&parts.map(str::as_bytes))
        };
        let keys = Vec::from_iter(calls.iter().map(key));
        let rows = Vec::from_iter(calls.iter().map(|call| call.row.as_str()));
        ServiceRequest {
            method: Method::POST,
            url: &self.url,
            headers: vec![(
                "idempotency-key",
                idempotency_key(&[keys.concat().as_bytes()]),
            )],
            body: self.api.body(&keys, &rows).into(),
        }
    }
}
