//! Turns the options of `CREATE SINK` into the configuration of a connector.
//!
//! Invariant: the sink sets every option that decides whether an update or a deletion arrives. The user can't change those.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use mainstem_connectors::CONNECTORS;
use mainstem_plugin::{Config, Connector, Error, Guarantee, InvalidOption, OptionType, Properties};
use mainstem_rows::schema::TopicSchema;
use mainstem_security::Files;
use mainstem_security::redact::Secrets;
use mainstem_sinks::{LakeForm, LakeMode, WORKER_CREDENTIALS};
use mainstem_stdx::HIDDEN;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::WithOptions;

use super::LakeCatalog;
use super::records::{DELETED, Form};
use crate::limits::{LAKE_INTERVAL_MS, SINK_ROWS_MAX};
use crate::secret::{Reference, SecretUrl, check_secret, is_password};

/// Connectors read it from the environment if they get no keys for S3.
const AWS_SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const FORMATS: [(&str, &str); 3] = [
    ("parquet", "parquet.Parquet"),
    ("json", "json.Json"),
    ("avro", "avro.Avro"),
];

/// The options of connectors that a sink sets from its own, each with the name of that one.
const RENAMED: [(&str, &str); 30] = [
    ("clickhouse.url", "url"),
    ("hostname", "url"),
    ("port", "url"),
    ("ssl", "url"),
    ("username", "url"),
    ("password", "url"),
    ("database", "url"),
    ("topic2TableMap", "table"),
    ("redis.uri", "url"),
    ("redis.host", "url"),
    ("redis.port", "url"),
    ("redis.keyspace", "table"),
    ("connection.url", "url"),
    ("linger.ms", "commit.interval.ms"),
    ("store.url", "url"),
    ("s3.bucket.name", "bucket"),
    ("topics.dir", "table"),
    ("format.class", "format"),
    ("rotate.schedule.interval.ms", "commit.interval.ms"),
    ("iceberg.catalog.uri", "url"),
    ("iceberg.catalog.warehouse", "warehouse"),
    ("iceberg.tables", "table"),
    ("iceberg.tables.upsert-mode-enabled", "mode"),
    ("iceberg.tables.upsert-keys-max", "keys.max"),
    ("iceberg.control.commit.interval-ms", "commit.interval.ms"),
    ("file", "path"),
    ("topic.index.map", "table"),
    ("mqtt.server.uri", "url"),
    ("mqtt.topic", "table"),
    ("http.api.url", "url"),
];

/// A system that SQL reaches through a connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum System {
    Redis,
    Search,
    S3,
    /// Iceberg in a bucket, or with a REST catalog.
    Rest,
    ClickHouse,
    File,
    Mqtt,
    Http,
}

impl System {
    /// Its value of the option `connector`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Redis => "redis",
            Self::Search => "elasticsearch",
            Self::S3 => "s3",
            Self::Rest => "iceberg",
            Self::ClickHouse => "clickhouse",
            Self::File => "file",
            Self::Mqtt => "mqtt",
            Self::Http => "http",
        }
    }

    pub(super) fn connector(self) -> &'static Connector {
        let is_ours = |it: &&Connector| it.alias.strip_suffix("-sink") == Some(self.name());
        let found = CONNECTORS.iter().copied().find(is_ours);
        found.expect("each system has a connector")
    }

    /// True if it appends by default, so it gets every change as a row.
    pub(super) fn is_history(self) -> bool {
        matches!(self, Self::S3 | Self::Rest | Self::File | Self::Http)
    }
}

/// What a sink tells its connector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) system: System,
    /// The server and the bucket or warehouse, without a login.
    place: Vec<String>,
    /// The prefix of keys, the index, the directory, the table or the file.
    pub(super) table: String,
    /// Of a lake whose catalog is a file.
    pub(super) catalog_folder: Option<PathBuf>,
    pub(super) form: Form,
    pub(super) is_history: bool,
    /// The default time between commits.
    pub(super) interval_ms: u64,
    pub(super) guarantee: Guarantee,
    options: BTreeMap<String, SecretUrl>,
}

impl Plan {
    /// Takes the options of a system. `table` is the name of its table, or the sink's.
    pub(super) fn read(
        system: System,
        table: String,
        (from, lake): (&TopicSchema, &LakeForm),
        (options, directory): (&mut WithOptions, &Path),
    ) -> Result<Self, SqlError> {
        let mut plan = Self {
            system,
            place: Vec::new(),
            table,
            catalog_folder: None,
            form: Form::Text,
            is_history: system.is_history() && lake.mode == LakeMode::Append,
            interval_ms: 0,
            guarantee: Guarantee::AtLeastOnce,
            options: BTreeMap::new(),
        };
        if plan.is_history && from.columns.iter().any(|column| column.name == DELETED) {
            let message = format!("the sink adds the column {DELETED}, and the rows have one");
            return Err(SqlError::new(message).hint("rename it in a view"));
        }
        let defaults = match system {
            System::Redis => plan.redis(from, options)?,
            System::Search => plan.search(from, options)?,
            System::S3 => plan.s3(options)?,
            System::Rest => plan.rest(lake, LakeCatalog::take(options, directory)?)?,
            System::ClickHouse => plan.clickhouse(from, options)?,
            System::File => plan.file(options, directory)?,
            System::Mqtt => plan.mqtt(from, options)?,
            System::Http => plan.http(options)?,
        };
        plan.take_others(options)?;
        for (name, value) in defaults {
            let value = SecretUrl::literal(&value);
            plan.options.entry(name.to_owned()).or_insert(value);
        }
        Ok(plan)
    }

    fn redis(
        &mut self,
        from: &TopicSchema,
        options: &mut WithOptions,
    ) -> Result<Defaults, SqlError> {
        if !from.is_table() {
            let message = "Redis stores rows by their key, and these rows have none";
            let hint = "copy a TABLE, or a view with GROUP BY that has its groups as columns";
            return Err(SqlError::new(message).hint(hint));
        }
        self.set_url("redis.uri", &options.require("url", "redis://host:6379")?)?;
        self.set(&[("redis.keyspace", "${topic}")]);
        Ok(vec![("redis.type", "HASH".to_owned())])
    }

    fn search(
        &mut self,
        from: &TopicSchema,
        options: &mut WithOptions,
    ) -> Result<Defaults, SqlError> {
        let is_valid =
            |it: char| (it.is_alphanumeric() && !it.is_uppercase()) || "._-".contains(it);
        if !self.table.starts_with(char::is_alphanumeric) || !self.table.chars().all(is_valid) {
            return Err(self.bad_table("an index", "use lower case letters, digits and ._-"));
        }
        let url = options.require("url", "http://host:9200")?;
        self.set_url("connection.url", &url)?;
        self.set(&[
            ("key.ignore", if from.is_table() { "false" } else { "true" }),
            ("topic.key.ignore", ""),
            // An offset is no version, because a key moves when its topic gets more partitions.
            ("write.method", "replace"),
            ("external.version.header", ""),
            ("behavior.on.null.values", "delete"),
            ("behavior.on.malformed.documents", "fail"),
            ("drop.invalid.message", "false"),
            ("linger.ms", "0"),
        ]);
        Ok(Vec::new())
    }

    fn s3(&mut self, options: &mut WithOptions) -> Result<Defaults, SqlError> {
        let mut parts = self.table.split('/');
        if parts.any(|part| matches!(part, "" | "." | "..")) {
            return Err(self.bad_table("a directory", "use a path such as shop/orders"));
        }
        let bucket = options.require("bucket", "lake")?;
        if let Some((url, _)) = options.take("url") {
            self.set_url("store.url", &url)?;
        }
        let format = options.choose("format", &FORMATS)?;
        if format.is_none_or(|format| format == FORMATS[0].1) {
            self.form = Form::Columns;
        }
        let format = format.unwrap_or(FORMATS[0].1);
        let class = format!("io.confluent.connect.s3.format.{format}Format");
        // Without the clock, a replay builds the same files.
        let usual = (!options.has("flush.size")).then_some(LAKE_INTERVAL_MS);
        let interval = options.number("commit.interval.ms")?.or(usual);
        let schedule = interval.map_or("-1".to_owned(), |millis| millis.max(1).to_string());
        self.set(&[
            ("s3.bucket.name", &bucket),
            ("topics.dir", ""),
            ("format.class", &class),
            ("json.decimal.format", "NUMERIC"),
            ("rotate.schedule.interval.ms", &schedule),
        ]);
        self.place.push(bucket);
        Ok(vec![
            ("flush.size", SINK_ROWS_MAX.to_string()),
            ("timestamp.extractor", "Record".to_owned()),
        ])
    }

    fn rest(&mut self, lake: &LakeForm, catalog: LakeCatalog) -> Result<Defaults, SqlError> {
        for (name, value) in super::lake_form::for_connector(lake) {
            self.set(&[(name, &value)]);
        }
        if !self.table.contains('.') {
            self.table.insert_str(0, "default.");
        }
        (self.form, self.interval_ms) = (Form::Columns, LAKE_INTERVAL_MS);
        // Only a worker that may use the file can run the sink, so no URL may name one.
        let local_type = catalog.file.as_ref().map_or("rest", |_| "jdbc");
        self.catalog_folder = (catalog.file).and_then(|it| it.parent().map(Path::to_owned));
        match (catalog.address, &self.catalog_folder) {
            (Some((option, url)), None) => self.set_url(option, &url)?,
            (Some((option, file)), Some(_)) => self.set(&[(option, &file)]),
            (None, _) => {}
        }
        if let Some(warehouse) = catalog.warehouse {
            self.set(&[("iceberg.catalog.warehouse", &warehouse)]);
            self.place.push(warehouse);
        }
        self.set(&[
            ("iceberg.tables", &self.table.clone()),
            ("iceberg.catalog.type", catalog.kind.unwrap_or(local_type)),
            ("iceberg.tables.route-field", ""),
            ("iceberg.tables.dynamic-enabled", "false"),
            ("iceberg.tables.auto-create-enabled", "true"),
            ("iceberg.tables.evolve-schema-enabled", "true"),
            ("iceberg.control.commit.interval-ms", "0"),
        ]);
        Ok(Vec::new())
    }

    fn clickhouse(
        &mut self,
        from: &TopicSchema,
        options: &mut WithOptions,
    ) -> Result<Defaults, SqlError> {
        self.form = Form::Columns;
        // ClickHouse makes a part of each insert, and asks for at most one a second.
        self.interval_ms = 1000;
        self.set_url(
            "clickhouse.url",
            &options.require("url", "http://host:8123/database")?,
        )?;
        self.fit_mode(from);
        self.set(&[("pk.fields", ""), ("bufferFlushTime", "0")]);
        let switches = ["exactlyOnce", "auto.create", "auto.evolve"];
        Ok(switches.map(|name| (name, "true".to_owned())).into())
    }

    /// ClickHouse replaces rows that have a key, and inserts the others.
    pub(super) fn fit_mode(&mut self, from: &TopicSchema) {
        if self.system == System::ClickHouse {
            let mode = if from.is_table() { "upsert" } else { "insert" };
            self.set(&[("insert.mode", mode)]);
        }
    }

    fn file(&mut self, options: &mut WithOptions, directory: &Path) -> Result<Defaults, SqlError> {
        let path = directory.join(options.require("path", "changes.jsonl")?);
        self.table = path.components().collect::<PathBuf>().display().to_string();
        self.form = Form::Line;
        self.set(&[("file", &self.table.clone())]);
        Ok(Vec::new())
    }

    fn mqtt(
        &mut self,
        from: &TopicSchema,
        options: &mut WithOptions,
    ) -> Result<Defaults, SqlError> {
        if self.table.contains("${") {
            return Err(self.bad_table(
                "an MQTT topic",
                "the sink adds the key itself, so use a path such as shop/orders",
            ));
        }
        self.set_url(
            "mqtt.server.uri",
            &options.require("url", "tcp://host:1883")?,
        )?;
        let key = if from.is_table() { "/${key}" } else { "" };
        let qos = options.choose("mqtt.qos", &[("1", "1"), ("2", "2")])?;
        self.set(&[
            ("mqtt.topic", &format!("{}{key}", self.table)),
            ("mqtt.qos", qos.unwrap_or("1")),
        ]);
        Ok(vec![("mqtt.retained.enabled", from.is_table().to_string())])
    }

    fn http(&mut self, options: &mut WithOptions) -> Result<Defaults, SqlError> {
        self.set_url(
            "http.api.url",
            &options.require("url", "https://host/path")?,
        )?;
        self.set(&[
            ("behavior.on.error", "fail"),
            ("behavior.on.null.values", "fail"),
        ]);
        Ok(vec![
            ("request.body.format", "json".to_owned()),
            ("batch.json.as.array", "false".to_owned()),
        ])
    }

    fn bad_table(&self, what: &str, remedy: &str) -> SqlError {
        let message = format!("\"{}\" can't be the name of {what}", self.table);
        SqlError::new(message).hint(format!("{remedy}: WITH (table = '...')"))
    }

    fn set(&mut self, options: &[(&str, &str)]) {
        for (name, value) in options {
            self.options
                .insert((*name).to_owned(), SecretUrl::literal(value));
        }
    }

    fn set_url(&mut self, option: &str, url: &str) -> Result<(), SqlError> {
        // The connector would fall back on an address of its own.
        if url.trim().is_empty() {
            return Err(SqlError::new("the option url is empty"));
        }
        let url = SecretUrl::parse(url).map_err(SqlError::new)?;
        self.place.push(url.database());
        self.options.insert(option.to_owned(), url);
        Ok(())
    }

    /// Takes the options that have the same name as in the connector.
    fn take_others(&mut self, options: &mut WithOptions) -> Result<(), SqlError> {
        for known in self.system.connector().options {
            let is_free = own_name(known.name).is_none() && !self.options.contains_key(known.name);
            if is_free {
                options.offer(known.name);
            }
            // SQL folds a name such as `exactlyOnce` to lower case.
            let is_folded = |name: &str| known.name.eq_ignore_ascii_case(name);
            while let Some((name, value, place)) =
                options.take_if(|name| known.covers(name) || is_folded(name))
            {
                let name = if is_folded(&name) {
                    known.name.to_owned()
                } else {
                    name
                };
                let refuse =
                    |why: &str| SqlError::new(format!("option \"{name}\" {why}")).at(place);
                if let Some(own) = own_name(&name) {
                    return Err(refuse("has another name in SQL").hint(format!("use \"{own}\"")));
                }
                if !is_free {
                    return Err(refuse("is set by the sink, so that every change arrives"));
                }
                let value = SecretUrl::parse(&value).map_err(|why| SqlError::new(why).at(place))?;
                let is_text = matches!(known.kind, OptionType::String | OptionType::Password);
                if !is_text && value.references().next().is_some() {
                    return Err(refuse("can't be a secret"));
                }
                self.options.insert(name, value);
            }
        }
        Ok(())
    }

    /// Lets the connector check its options, without reading a secret. The worker checks the options that have one.
    pub(super) fn check(&mut self) -> Result<(), SqlError> {
        let examples = self.options.iter();
        let examples = examples.map(|(name, value)| (name.clone(), value.with_stand_ins()));
        let invalid = |problem: InvalidOption| SqlError::new(problem.to_string());
        let config = self.parse(&examples.collect()).map_err(invalid)?;
        let connector = self.system.connector();
        if let Err(problem) = (connector.check)(&config) {
            let value = self.options.get(&problem.option);
            if value.is_none_or(|value| value.references().next().is_none()) {
                return Err(invalid(renamed(problem)));
            }
        }
        self.guarantee = (connector.guarantee)(&config);
        Ok(())
    }

    fn parse(&self, properties: &Properties) -> Result<Config, InvalidOption> {
        let config = Config::parse(self.system.connector().options, properties);
        config.map_err(|mut problems| renamed(problems.swap_remove(0)))
    }

    /// The configuration with the secrets of this machine. Collects them, so that errors can hide them.
    pub(super) fn resolve(&self, files: &Files, secrets: &mut Secrets) -> Result<Config, Error> {
        self.check_aws_keys(files, std::env::var_os(AWS_SECRET).is_some())?;
        let mut properties = Properties::new();
        for (name, value) in &self.options {
            let resolved = value.resolve_into(files, secrets).map_err(Error::fatal)?;
            if resolved.trim().is_empty() && value.references().next().is_some() {
                return Err(renamed(InvalidOption::new(name, "its secret is empty")).into());
            }
            if is_password(name) {
                secrets.add(&resolved, HIDDEN);
            }
            properties.insert(name.clone(), resolved);
        }
        // The rule for the worker's keys also covers its roles, and its credentials for other clouds.
        if matches!(self.system, System::S3 | System::Rest) && *files != Files::Anywhere {
            properties.insert(WORKER_CREDENTIALS.to_owned(), "false".to_owned());
        }
        let config = self.parse(&properties)?;
        (self.system.connector().check)(&config).map_err(renamed)?;
        Ok(config)
    }

    /// The worker's own keys are a secret like any other.
    pub(super) fn check_aws_keys(
        &self,
        files: &Files,
        has_keys: bool,
    ) -> Result<(), InvalidOption> {
        let option = match self.system {
            System::S3 => "aws.secret.access.key",
            System::Rest => "iceberg.catalog.s3.secret-access-key",
            System::Redis
            | System::Search
            | System::ClickHouse
            | System::File
            | System::Mqtt
            | System::Http => {
                return Ok(());
            }
        };
        let given = self.options.get(option).map(SecretUrl::with_stand_ins);
        if !has_keys || given.is_some_and(|key| !key.trim().is_empty()) {
            return Ok(());
        }
        check_secret(files, &Reference::Variable(AWS_SECRET.to_owned())).map_err(|why| {
            InvalidOption::new(option, format!("set it and the id of its key; {why}"))
        })
    }

    pub(super) fn references(&self) -> impl Iterator<Item = &Reference> {
        self.options.values().flat_map(SecretUrl::references)
    }

    pub(super) fn has_same_table(&self, other: &Self) -> bool {
        (self.system, &self.place, &self.table) == (other.system, &other.place, &other.table)
    }
}

/// Options that the user may change.
type Defaults = Vec<(&'static str, String)>;

fn own_name(option: &str) -> Option<&'static str> {
    let found = RENAMED.iter().find(|(name, _)| *name == option);
    found.map(|(_, own)| *own)
}

/// A problem with the name of the option that the user has written.
pub(super) fn renamed(problem: InvalidOption) -> InvalidOption {
    match own_name(&problem.option) {
        Some(own) => InvalidOption::new(own, problem.message),
        None => problem,
    }
}
