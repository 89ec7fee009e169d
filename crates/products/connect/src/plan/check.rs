//! Checks a configuration against the tables of all plugins that it names, and collects every problem.

use std::collections::BTreeMap;

use mainstem_convert::{CONVERTERS, PREDICATES, TRANSFORMS};
use mainstem_plugin::{
    Config, Connector, Converter, DATABASE_URL, Direction, Guarantee, InvalidOption, OptionDef,
    OptionType, Part, Plugin, Properties, url_options,
};
use mainstem_stdx::nearest;
use regex::Regex;

use super::secrets::{HIDDEN, Secrets, has_unknown_provider};
use super::{Chosen, Environment, Plan, Step, classes, options};
use crate::limits::{NAME_BYTES_MAX, STAGES_MAX};

/// A table of options that applies to a configuration.
pub(crate) struct Section {
    /// The heading in a form.
    pub(crate) group: String,
    /// Comes before the names in the table.
    pub(crate) prefix: String,
    pub(crate) table: &'static [OptionDef],
}

impl Section {
    pub(crate) fn find(&self, name: &str) -> Option<&'static OptionDef> {
        let name = name.strip_prefix(&self.prefix)?;
        self.table.iter().find(|option| option.covers(name))
    }
}

/// The result of [`check`].
pub(crate) struct Checked {
    pub(crate) sections: Vec<Section>,
    pub(crate) plan: Result<Plan, Vec<InvalidOption>>,
    /// Options and placeholders that nothing reads. Kafka Connect ignores them, so existing configurations have some.
    pub(crate) warnings: Vec<String>,
}

/// Resolves the secrets of a configuration, and checks it.
pub(crate) fn check(environment: &Environment, given: &Properties) -> Checked {
    let mut checker = Checker {
        environment,
        properties: given.clone(),
        secrets: Secrets::default(),
        sections: Vec::new(),
        problems: Vec::new(),
    };
    let is_kept = given.contains_key(options::KEPT_AT);
    for (option, value) in &mut checker.properties {
        if is_kept && option == options::KEPT_PARTITION_BY {
            continue;
        }
        match checker
            .secrets
            .resolve(option, value, &environment.files, &environment.variables)
        {
            Ok(resolved) => *value = resolved,
            Err(problem) => checker.problems.push(problem),
        }
    }
    let plan = checker.expand_url().and_then(|()| checker.plan());
    let Checker {
        sections,
        mut problems,
        secrets,
        ..
    } = checker;
    for problem in &mut problems {
        problem.message = secrets.hide(&problem.message);
    }
    // A statement of SQL has no place for these warnings, and no old configuration depends on them.
    if given.contains_key(options::SQL_AT) && problems.is_empty() {
        let unknown = unknown_options(given, &sections).into_iter();
        problems.extend(unknown.map(|it| InvalidOption::new("WITH", it)));
    }
    Checked {
        warnings: [unknown_options(given, &sections), unknown_providers(given)].concat(),
        plan: plan.filter(|_| problems.is_empty()).ok_or(problems),
        sections,
    }
}

fn unknown_options(given: &Properties, sections: &[Section]) -> Vec<String> {
    let known = sections.iter().flat_map(|section| {
        section
            .table
            .iter()
            .map(|option| [&section.prefix, option.name].concat())
    });
    let known: Vec<String> = known.collect();
    let unknown = given
        .keys()
        .filter(|name| sections.iter().all(|section| section.find(name).is_none()));
    let warning = |name: &String| {
        format!(
            "{name} isn't a known option and has no effect{}",
            suggestion(name, &known)
        )
    };
    unknown.take(STAGES_MAX).map(warning).collect()
}

fn unknown_providers(given: &Properties) -> Vec<String> {
    let unknown = given
        .iter()
        .filter(|(_, value)| has_unknown_provider(value));
    let warning = |(name, _)| {
        format!("{name} has a placeholder that stays as it is; the providers are env, file and dir")
    };
    unknown.take(STAGES_MAX).map(warning).collect()
}

fn suggestion(wrong: &str, known: &[String]) -> String {
    let is_short = wrong.len() <= NAME_BYTES_MAX;
    let near = is_short
        .then(|| nearest(wrong, known.iter().map(String::as_str)))
        .flatten();
    near.map(|near| format!("; did you mean {near}?"))
        .unwrap_or_default()
}

/// Each method returns `None` only after it has added a problem.
struct Checker<'a> {
    environment: &'a Environment,
    properties: Properties,
    secrets: Secrets,
    sections: Vec<Section>,
    problems: Vec<InvalidOption>,
}

impl Checker<'_> {
    /// Adds the options for a URL that was one reference to a secret. The statement's own options win.
    fn expand_url(&mut self) -> Option<()> {
        let Some(url) = self.properties.get(DATABASE_URL) else {
            return Some(());
        };
        if !self.problems.is_empty() {
            return None;
        }
        let options = match url_options(url, &self.common("connector.class")) {
            Ok(options) => options,
            Err(error) => return self.refuse("url", error.to_string()),
        };
        for (name, value) in options {
            self.properties.entry(name).or_insert(value);
        }
        Some(())
    }

    fn plan(&mut self) -> Option<Plan> {
        let common = self.section("Common", "", options::COMMON);
        let errors = self.section("Error Handling", "", options::ERRORS);
        let connector = self.connector()?;
        let transport = match connector.direction {
            Direction::Source(_) => self.section("Common", "", options::SOURCE),
            Direction::Sink(_) => self.section("Common", "", options::SINK),
        };
        let config = self.section("Connector", "", connector.options);
        self.problems.extend(
            config
                .as_ref()
                .and_then(|config| (connector.check)(config).err()),
        );
        let is_sink = matches!(connector.direction, Direction::Sink(_));
        let pattern = transport
            .as_ref()
            .filter(|_| is_sink)
            .and_then(|transport| self.pattern(transport));
        let key = self.converter("key.converter", Part::Key);
        let value = self.converter("value.converter", Part::Value);
        let header = self.converter("header.converter", Part::Value);
        let transforms = self.transforms();
        let plan = Plan {
            connector,
            config: config?,
            common: common?,
            errors: errors?,
            transport: transport?,
            pattern,
            key: key?,
            value: value?,
            header: header?,
            transforms: transforms?,
            secrets: self.secrets.clone(),
        };
        if self.problems.is_empty() {
            self.problems.extend(conflict(&plan));
        }
        Some(plan)
    }

    fn refuse<T>(&mut self, option: &str, message: impl Into<String>) -> Option<T> {
        self.problems.push(InvalidOption::new(option, message));
        None
    }

    /// A value of [`options::COMMON`], even if others in that table are invalid.
    fn common(&self, name: &str) -> String {
        let default = options::COMMON
            .iter()
            .find(|option| option.name == name)
            .and_then(|option| option.default);
        let given = self.properties.get(name).map(|value| value.trim());
        given.or(default).unwrap_or_default().to_owned()
    }

    /// Checks the options after a prefix against a table.
    fn section(
        &mut self,
        group: &str,
        prefix: &str,
        table: &'static [OptionDef],
    ) -> Option<Config> {
        let section = Section {
            group: group.to_owned(),
            prefix: prefix.to_owned(),
            table,
        };
        let mut own = Properties::new();
        for (name, value) in &self.properties {
            own.extend(
                name.strip_prefix(prefix)
                    .map(|name| (name.to_owned(), value.clone())),
            );
            if section
                .find(name)
                .is_some_and(|option| option.kind == OptionType::Password)
            {
                self.secrets.add(value, HIDDEN);
            }
        }
        self.sections.push(section);
        Config::parse(table, &own)
            .map_err(|problems| self.add_below(prefix, problems))
            .ok()
    }

    fn add_below(&mut self, prefix: &str, problems: impl IntoIterator<Item = InvalidOption>) {
        for mut problem in problems {
            // The message gets the full name, too.
            for lead in ["for configuration ", "required configuration \""] {
                problem.message = problem.message.replacen(lead, &[lead, prefix].concat(), 1);
            }
            problem.option.insert_str(0, prefix);
            self.problems.push(problem);
        }
    }

    fn connector(&mut self) -> Option<&'static Connector> {
        let (class, all) = (
            self.properties.get("connector.class")?.clone(),
            self.environment.connectors,
        );
        classes::connector(all, &class).or_else(|| {
            let all = all.iter().map(|connector| connector.class).collect::<Vec<_>>().join(", ");
            self.refuse("connector.class", format!("Failed to find any class that implements Connector and which name matches {class}, available connectors are: {all}"))
        })
    }

    /// Checks which topics a sink reads. Returns its pattern, if it has one.
    fn pattern(&mut self, sink: &Config) -> Option<Regex> {
        let mut refuse_both = |message| {
            self.problems.push(InvalidOption::new("topics", message));
            self.refuse("topics.regex", message)
        };
        match (sink.list("topics").is_empty(), sink.text("topics.regex")) {
            (true, "") => refuse_both("Must configure one of topics or topics.regex"),
            (false, "") => None,
            (false, _) => refuse_both(
                "topics and topics.regex are mutually exclusive options, but both are set.",
            ),
            (true, pattern) => match Regex::new(&format!("^(?:{pattern})$")) {
                Ok(pattern) => Some(pattern),
                Err(error) => self.refuse("topics.regex", error.to_string()),
            },
        }
    }

    fn converter(&mut self, option: &str, part: Part) -> Option<Chosen<dyn Converter>> {
        if let Some(url) = &self.environment.registry_url {
            let given = self
                .properties
                .entry(format!("{option}.schema.registry.url"));
            given.or_insert_with(|| url.reveal().to_owned());
        }
        let (plugin, _) = self.class(CONVERTERS, option, &self.common(option))?;
        self.configure(plugin, part, "Converters", &format!("{option}."))
    }

    fn class<T: ?Sized>(
        &mut self,
        plugins: &'static [Plugin<T>],
        option: &str,
        class: &str,
    ) -> Option<(&'static Plugin<T>, Option<Part>)> {
        classes::plugin(plugins, class).or_else(|| {
            let hint = match classes::plugin(plugins, &format!("{class}$Value")) {
                Some(_) => "; add $Key or $Value".to_owned(),
                None => suggestion(class, &classes::names(plugins)),
            };
            self.refuse(option, format!("Invalid value {class} for configuration {option}: Class {class} could not be found{hint}"))
        })
    }

    fn configure<T: ?Sized>(
        &mut self,
        plugin: &'static Plugin<T>,
        part: Part,
        group: &str,
        prefix: &str,
    ) -> Option<Chosen<T>> {
        let config = self.section(group, prefix, plugin.options)?;
        let chosen = Chosen {
            plugin,
            config,
            part,
        };
        chosen
            .build()
            .map_err(|problem| self.add_below(prefix, [problem]))
            .ok()?;
        Some(chosen)
    }

    /// Checks all transforms or all predicates. Returns each with its name, and with the options of `table`.
    fn stages<T: ?Sized>(
        &mut self,
        heading: &str,
        table: &'static [OptionDef],
        plugins: &'static [Plugin<T>],
    ) -> Option<Vec<(String, Config, Chosen<T>)>> {
        let option = heading.to_lowercase();
        let list = self.common(&option);
        let names: Vec<&str> = list
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .collect();
        if names.len() > STAGES_MAX {
            return self.refuse(
                &option,
                format!("a connector can have at most {STAGES_MAX} {option}"),
            );
        }
        if names
            .iter()
            .enumerate()
            .any(|(at, name)| names[..at].contains(name))
        {
            return self.refuse(
                &option,
                format!(
                    "Invalid value {list} for configuration {option}: Duplicate alias provided."
                ),
            );
        }
        let stage = |name: &str| {
            let (group, prefix) = (format!("{heading}: {name}"), format!("{option}.{name}."));
            let config = self.section(&group, &prefix, table)?;
            let (plugin, part) =
                self.class(plugins, &format!("{prefix}type"), config.text("type"))?;
            let chosen = self.configure(plugin, part.unwrap_or(Part::Value), &group, &prefix)?;
            Some((name.to_owned(), config, chosen))
        };
        // Check all of them, even after a problem.
        let stages: Vec<_> = names.into_iter().map(stage).collect();
        stages.into_iter().collect()
    }

    fn transforms(&mut self) -> Option<Vec<Step>> {
        let transforms = self.stages("Transforms", options::TRANSFORM, TRANSFORMS);
        let predicates = self.stages("Predicates", options::PREDICATE, PREDICATES)?;
        let predicates: BTreeMap<_, _> = predicates
            .into_iter()
            .map(|(name, _, chosen)| (name, chosen))
            .collect();
        let mut steps = Vec::new();
        for (name, config, transform) in transforms? {
            let wanted = config.text("predicate");
            let predicate = predicates.get(wanted).cloned();
            if predicate.is_none() && !wanted.is_empty() {
                return self.refuse(
                    &format!("transforms.{name}.predicate"),
                    format!("{wanted} isn't listed in predicates"),
                );
            }
            steps.push(Step {
                name,
                transform,
                predicate,
                is_negated: config.boolean("negate"),
            });
        }
        Some(steps)
    }
}

/// Checks the rules that span several tables.
fn conflict(plan: &Plan) -> Option<InvalidOption> {
    let name = plan.name();
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Some(InvalidOption::new(
            "name",
            format!("a name has 1 to {NAME_BYTES_MAX} bytes and no control characters"),
        ));
    }
    let guarantee = (plan.connector.guarantee)(&plan.config);
    match plan.connector.direction {
        Direction::Sink(_) => {
            let topic = plan.dead_letters().filter(|topic| plan.reads(topic))?;
            Some(InvalidOption::new(
                "topics",
                format!(
                    "The DLQ topic '{topic}' may not be included in the list of topics consumed by the connector"
                ),
            ))
        }
        Direction::Source(_) => {
            let is_required = plan.transport.text("exactly.once.support") == "required";
            (is_required && guarantee != Guarantee::ExactlyOnce).then(|| {
                InvalidOption::new(
                    "exactly.once.support",
                    format!("with these options, the connector is {}", guarantee.name()),
                )
            })
        }
    }
}
