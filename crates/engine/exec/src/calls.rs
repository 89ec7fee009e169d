//! The services that an `INSERT` calls: their options, and the body that passes its questions to them.

use std::collections::BTreeMap;

use mainstem_client::RecordList;
use mainstem_jobs::{
    Body, Clock, JobError, JobState, LogTopic, Output, PendingCalls, Relay, SamePartitions, Timing,
};
use mainstem_outbound::function;
use mainstem_plugin::{
    Call, Config, Context, Error, Files, Function, InvalidOption, OptionType, Properties,
};
use mainstem_protocol::Str;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::FunctionService;
use mainstem_views::body::{BodyError, ViewBody};

use crate::secret::{SecretUrl, check_secret};

/// The options of a function, with references to their secrets.
pub struct ServiceOptions {
    name: String,
    arguments: usize,
    values: BTreeMap<&'static str, SecretUrl>,
}

impl ServiceOptions {
    /// Checks them without reading a secret. The worker checks those that have one.
    pub fn of(service: &FunctionService) -> Result<Self, SqlError> {
        let (mut options, mut values) = (service.options.clone(), BTreeMap::new());
        options.clone().require("url", "https://host/path")?;
        for known in function::OPTIONS {
            let Some((text, place)) = options.take(known.name) else {
                continue;
            };
            let value = match known.name {
                "prompt" => SecretUrl::literal(&text),
                _ => SecretUrl::parse(&text).map_err(|why| SqlError::new(why).at(place))?,
            };
            let is_text = matches!(known.kind, OptionType::String | OptionType::Password);
            if !is_text && value.references().next().is_some() {
                return Err(
                    SqlError::new(format!("option \"{}\" can't be a secret", known.name)).at(place),
                );
            }
            values.insert(known.name, value);
        }
        options.finish()?;
        let this = Self {
            name: service.name.clone(),
            arguments: service.parameters.len(),
            values,
        };
        let examples = this
            .values
            .iter()
            .map(|(name, it)| ((*name).to_owned(), it.with_stand_ins()));
        let is_secret = |name: &str| {
            this.values
                .get(name)
                .is_some_and(|it| it.references().next().is_some())
        };
        match this.checked(&examples.collect()) {
            Err(problem) if !is_secret(&problem.option) => Err(SqlError::new(problem.to_string())),
            _ => Ok(this),
        }
    }

    fn checked(&self, properties: &Properties) -> Result<Config, InvalidOption> {
        let config =
            Config::parse(function::OPTIONS, properties).map_err(|mut all| all.swap_remove(0))?;
        function::check(&config, Some(self.arguments)).map(|()| config)
    }

    async fn connect(&self, job: &str, files: &Files) -> Result<Box<dyn Function>, Error> {
        let mut properties = Properties::new();
        for (name, value) in &self.values {
            value
                .references()
                .try_for_each(|it| check_secret(files, it))
                .map_err(Error::fatal)?;
            properties.insert(
                (*name).to_owned(),
                value.resolve(files).map_err(Error::fatal)?,
            );
        }
        let context = Context::single(&format!("{job}\0{}", self.name), self.checked(&properties)?);
        function::connect(Context {
            files: files.clone(),
            ..context
        })
        .await
    }
}

/// What a job needs to call its services.
pub struct Services<'a> {
    pub job: &'a str,
    /// In the order in which the query was planned with them. Empty for most jobs.
    pub options: &'a [ServiceOptions],
    pub files: &'a Files,
}

/// The body of a view, with its connections to services.
pub(crate) struct Calling<'a> {
    view: ViewBody,
    services: &'a Services<'a>,
    functions: Vec<Box<dyn Function>>,
    /// The calls that the last step has listed, and the index of their function.
    asked: Option<(usize, Vec<Call>)>,
}

impl<'a> Calling<'a> {
    pub(crate) fn new(view: ViewBody, services: &'a Services<'a>) -> Self {
        Self {
            view,
            services,
            functions: Vec::new(),
            asked: None,
        }
    }
}

impl Body for Calling<'_> {
    type Error = BodyError;

    fn output(&self) -> Option<Str> {
        self.view.output()
    }

    fn timing(&self) -> Timing {
        self.view.timing()
    }

    fn needs_order(&self) -> bool {
        self.view.needs_order()
    }

    fn awaits_tables(&self) -> bool {
        self.view.awaits_tables()
    }

    fn fillers(&self) -> Vec<Relay> {
        self.view.fillers()
    }

    fn is_unfinished(&self, state: &JobState) -> bool {
        self.view.is_unfinished(state)
    }

    fn step_size(&mut self, records: &RecordList, inputs: &BTreeMap<Str, LogTopic>) -> usize {
        self.view.step_size(records, inputs)
    }

    fn follows_wall_clock(&self) -> bool {
        self.view.follows_wall_clock()
    }

    fn same_partitions(&self) -> Option<SamePartitions> {
        self.view.same_partitions()
    }

    fn keeps_keys_in_place(&self) -> bool {
        self.view.keeps_keys_in_place()
    }

    async fn prepare(&mut self, records: &RecordList) -> Result<(), JobError> {
        let Services {
            job,
            options,
            files,
        } = self.services;
        for service in &options[self.functions.len()..] {
            let connected = service
                .connect(job, files)
                .await
                .map_err(|error| JobError::Sink {
                    unreachable: None,
                    is_retriable: matches!(error, Error::Retry(_)),
                    cause: format!("the function {}: {error}", service.name).into(),
                });
            self.functions.push(connected?);
        }
        self.view.prepare(records).await
    }

    fn step(
        &mut self,
        records: &RecordList,
        clock: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), BodyError> {
        if self.functions.is_empty() {
            return self.view.step(records, clock, state, output);
        }
        // One thread lists the calls in the order of their records.
        state.threads.count = 1;
        self.view.answers.begin(self.asked.take());
        let stepped = self.view.step(records, clock, state, output);
        self.asked = self.view.answers.end(stepped.is_err());
        stepped
    }

    fn calls_services(&self) -> bool {
        !self.functions.is_empty()
    }

    fn questions(&mut self) -> Option<PendingCalls<'_>> {
        let (index, calls) = self.asked.as_mut()?;
        Some(PendingCalls {
            name: &self.services.options[*index].name,
            function: &*self.functions[*index],
            calls,
        })
    }

    fn is_too_large(error: &BodyError) -> bool {
        ViewBody::is_too_large(error)
    }
}
