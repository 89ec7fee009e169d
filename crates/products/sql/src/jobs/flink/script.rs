//! Translates a view into Flink's SQL. Pure.
//!
//! Invariant: every name and text passes through [`name`] or [`text`], and all other output is from a fixed list. So a statement can't reach other
//! topics, connectors or functions with Flink's login.

mod avro;
mod calls;
mod changes;
mod expressions;
mod fields;
mod input;
mod output;
mod queries;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::differences::{Difference, Differences};
use crate::jobs::view::View;
use crate::limits::FLINK_SCRIPT_BYTES;
pub(crate) use avro::{Schemas, schemas};
use mainstem_dialect::meaning::Edition;
use mainstem_rows::limits::DAY;
use mainstem_rows::schema::{ColumnType, Format, TopicSchema};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::relations;
use mainstem_views::body::ViewBody;
use queries::Printer;

/// The format of Flink for records with a schema id.
const AVRO_FORMAT: &str = "avro-confluent";
/// The properties of Confluent's clients that name the registry, and the options of that format for them.
pub(super) const REGISTRY_OPTIONS: [(&str, &str); 3] = [
    ("schema.registry.url", "url"),
    (
        "basic.auth.credentials.source",
        "basic-auth.credentials-source",
    ),
    ("basic.auth.user.info", "basic-auth.user-info"),
];

/// A piece of Flink's SQL, or why there is none.
type Sql = Result<String, SqlError>;

/// All that Flink needs to run a view, except how to connect to the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Script {
    pub(super) settings: BTreeMap<String, String>,
    tables: Vec<Table>,
    views: Vec<String>,
    /// The statement that starts the job.
    pub(super) insert: String,
    pub(super) inputs: Vec<Reader>,
    #[serde(skip)]
    pub(super) differences: Differences,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Table {
    name: String,
    columns: Vec<String>,
    options: BTreeMap<String, String>,
}

impl Table {
    fn is_avro(&self) -> bool {
        self.options
            .get("value.format")
            .is_some_and(|it| it == AVRO_FORMAT)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Reader {
    pub(super) topic: String,
    pub(super) group: String,
}

impl Script {
    /// `number` is that of the view's definition.
    pub(crate) fn new(
        view: &View,
        (body, result): (&ViewBody, &TopicSchema),
        number: u64,
        schemas: &Schemas,
    ) -> Result<Self, SqlError> {
        if body.has_lookup() || body.edition == Edition::Complete {
            let hint = "give the TABLE a WATERMARK and join it FOR SYSTEM_TIME AS OF the event time, or join in a view without Flink";
            return Err(
                refusal("a lookup or join of a table's current row for a SOURCE").hint(hint),
            );
        }
        let prefix = super::prefix(&view.name, number);
        let inputs: BTreeMap<_, _> = relations(&view.query)
            .iter()
            .filter_map(|it| view.topics.get_key_value(&it.text))
            .collect();
        let mut printer = Printer::new(&view.query, inputs.values().copied());
        let mut script = Self {
            settings: settings(view),
            ..Self::default()
        };
        let mut inserts = vec![output::rows(
            &mut printer,
            &view.query,
            (result, body.key()),
        )?];
        if inputs
            .values()
            .any(|rows| !rows.is_table() && rows.format == Format::Json)
        {
            // `json.ignore-parse-errors` would also swallow the errors of chained operators, even those of the sink.
            script
                .settings
                .extend(options(&[("pipeline.operator-chaining.enabled", "false")]));
        }
        let mut letters = Vec::new();
        for (at, (called, rows)) in inputs.into_iter().enumerate() {
            let group = format!("{prefix}{at}");
            let input = input::Input::new((called, rows), (view, body), schemas)?
                .translate(&mut printer, &group)?;
            script.tables.push(input.table);
            script.views.extend(input.views);
            script.inputs.push(Reader {
                topic: rows.topic.clone(),
                group,
            });
            letters.push(input.letters);
        }
        inserts.push(format!(
            "INSERT INTO `$letters`\n{}",
            letters.join("\nUNION ALL\n")
        ));
        script.tables.extend([
            output::result(result, &prefix),
            output::letters(&view.dead_letters, &prefix),
        ]);
        script.insert = format!("EXECUTE STATEMENT SET BEGIN\n{};\nEND", inserts.join(";\n"));
        bounded(script.definitions(&BTreeMap::new()).collect::<String>() + &script.insert)?;
        script.differences = printer.differences;
        script
            .differences
            .extend([Difference::Delay, Difference::Records]);
        script
            .differences
            .extend(view.ttl.map(|_| Difference::Expiry));
        Ok(script)
    }

    /// Lets the script of a view use the topics of its next version. The plan stays the same.
    pub(super) fn redirect(&mut self, view: &View, next: &View) {
        let inputs = view.topics.values().zip(next.topics.values());
        let mut moved = inputs
            .map(|(own, next)| (&own.topic, &next.topic))
            .collect::<BTreeMap<_, _>>();
        moved.extend([
            (&view.topic, &next.topic),
            (&view.dead_letters, &next.dead_letters),
        ]);
        let tables = self.tables.iter_mut();
        let topics = tables.filter_map(|it| it.options.get_mut("topic"));
        for topic in topics.chain(self.inputs.iter_mut().map(|it| &mut it.topic)) {
            if let Some(other) = moved.get(&*topic) {
                *topic = (*other).clone();
            }
        }
        let name = format!("mainstem.{}", next.name);
        self.settings.insert("pipeline.name".to_owned(), name);
    }

    /// Makes Flink fail at deleted records, instead of skipping them. Its connector 5.0 has that only for a start at the offsets of a group.
    pub(super) fn forbid_gaps(&mut self) {
        for table in &mut self.tables {
            if table.options.contains_key("scan.startup.mode") {
                table.options.extend(options(&[
                    ("scan.startup.mode", "group-offsets"),
                    ("properties.auto.offset.reset", "none"),
                ]));
            }
        }
    }

    pub(super) fn needs_registry(&self) -> bool {
        self.tables.iter().any(Table::is_avro)
    }

    pub(super) fn set_statements(&self) -> impl Iterator<Item = String> {
        self.settings
            .iter()
            .map(|(key, value)| format!("SET {} = {}", text(key), text(value)))
    }

    /// The statements before [`Self::insert`]. `client` has properties for Flink's Kafka clients, which can't replace ours.
    pub(super) fn definitions(
        &self,
        client: &BTreeMap<String, String>,
    ) -> impl Iterator<Item = String> {
        let tables = self.tables.iter().map(|table| {
            let client = client.iter().filter_map(|(key, value)| {
                let option = match REGISTRY_OPTIONS.iter().find(|it| it.0 == key) {
                    Some((_, own)) if table.is_avro() => format!("value.{AVRO_FORMAT}.{own}"),
                    Some(_) => return None,
                    None => format!("properties.{key}"),
                };
                Some((option, value.clone()))
            });
            let options: BTreeMap<_, _> = client.chain(table.options.clone()).collect();
            let options = options
                .iter()
                .map(|(key, value)| format!("{} = {}", text(key), text(value)));
            format!(
                "CREATE TEMPORARY TABLE {} (\n  {}\n) WITH (\n  {}\n)",
                table.name,
                table.columns.join(",\n  "),
                Vec::from_iter(options).join(",\n  ")
            )
        });
        tables.chain(self.views.iter().cloned())
    }
}

fn settings(view: &View) -> BTreeMap<String, String> {
    let millis = |micros: i64| format!("{} ms", micros.unsigned_abs().div_ceil(1000));
    let mut settings = options(&[
        ("pipeline.name", &format!("mainstem.{}", view.name)),
        ("execution.runtime-mode", "streaming"),
        ("execution.checkpointing.mode", "EXACTLY_ONCE"),
        (
            "execution.checkpointing.externalized-checkpoint-retention",
            "RETAIN_ON_CANCELLATION",
        ),
        ("table.dml-sync", "false"),
        ("table.local-time-zone", "UTC"),
        ("table.exec.state.ttl", &millis(view.ttl.unwrap_or(0))),
        (
            "table.exec.source.idle-timeout",
            &format!("{} ms", view.idle.unwrap_or_default().as_millis()),
        ),
        // The rows and the dead letters of an input then share one scan.
        (
            "table.optimizer.reuse-optimize-block-with-digest-enabled",
            "true",
        ),
    ]);
    if let Some(own) = view.flink {
        settings.insert(
            "execution.checkpointing.interval".to_owned(),
            millis(own.interval),
        );
        settings.extend(
            own.parallelism
                .map(|tasks| ("parallelism.default".to_owned(), tasks.to_string())),
        );
    }
    settings
}

fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

fn refusal(what: impl std::fmt::Display) -> SqlError {
    SqlError::new(format!("{what} isn't supported with engine = 'flink'"))
        .hint("compute that part in a view without Flink, before or after this one")
}

/// Computed columns and aliases are copied to where they are used, so a short statement can have a huge translation.
fn bounded(sql: String) -> Sql {
    match sql.len() <= FLINK_SCRIPT_BYTES {
        true => Ok(sql),
        false => Err(refusal(format!(
            "a script of more than {} KiB",
            FLINK_SCRIPT_BYTES >> 10
        ))),
    }
}

fn name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn commas(items: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}

fn interval(micros: i64) -> Sql {
    let (days, ms) = (micros / DAY, micros % DAY / 1000);
    if micros % 1000 != 0 || days > 999 {
        return Err(refusal(
            "an interval with microseconds, or of 1,000 days or more,",
        ));
    }
    Ok(format!(
        "INTERVAL '{days} {:02}:{:02}:{:02}.{:03}' DAY(3) TO SECOND",
        ms / 3_600_000,
        ms / 60_000 % 60,
        ms / 1000 % 60,
        ms % 1000
    ))
}

/// Queries compute with local times in UTC. Records have instants, because only those are written with a `Z`.
const LOCAL: &str = "TIMESTAMP(6)";
const INSTANT: &str = "TIMESTAMP_LTZ(6)";

/// Flink's name for a type. `time` is [`LOCAL`] or [`INSTANT`].
fn type_name(of: &ColumnType, time: &str) -> String {
    match of {
        ColumnType::Text => "STRING".to_owned(),
        ColumnType::Domain(domain) => type_name(domain.base(), time),
        ColumnType::Timestamp => time.to_owned(),
        ColumnType::Array(element) => format!("ARRAY<{}>", type_name(element, time)),
        ColumnType::Map(key, value) => {
            format!("MAP<{}, {}>", type_name(key, time), type_name(value, time))
        }
        ColumnType::Row(fields) => format!(
            "ROW<{}>",
            commas(fields.iter().map(|(field, of)| format!(
                "{} {}",
                name(field),
                type_name(of, time)
            )))
        ),
        same => same.to_string(),
    }
}
