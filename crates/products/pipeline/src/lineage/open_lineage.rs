//! Describes a pipeline as job events of OpenLineage. Views, inserts, sinks and connectors are jobs. Topics and outside tables are datasets.
//!
//! Invariant: an event has no option, statement or login, because any of them may be a secret. Of a URL, it has the host and the database.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_sql::{Destination, Kind, Planned, Statement};
use reqwest::Url;
use serde_json::{Value, json};

use super::{End, Graph, NodeKind};
use crate::model::{Connector, Direction, Pipeline};

const PRODUCER: &str = concat!("pkg:generic/mainstem@", env!("CARGO_PKG_VERSION"));
const SPEC: &str = "https://openlineage.io/spec";

/// A namespace and a name, as OpenLineage's conventions spell them.
type Dataset = (String, String);

struct Export<'a> {
    pipeline: &'a Pipeline,
    graph: Graph,
    /// The namespace of topics.
    cluster: String,
}

/// One event for each job. `bootstrap` names the cluster, and `time` is in RFC 3339.
pub fn open_lineage(pipeline: &Pipeline, bootstrap: &str, time: &str) -> Vec<Value> {
    let export = Export {
        pipeline,
        graph: Graph::of(pipeline),
        cluster: format!(
            "kafka://{}",
            bootstrap.split(',').next().unwrap_or_default()
        ),
    };
    (0..export.graph.nodes.len())
        .filter_map(|at| export.event(at, time))
        .collect()
}

impl Export<'_> {
    fn event(&self, at: usize, time: &str) -> Option<Value> {
        let node = &self.graph.nodes[at];
        let mut inputs = self.inputs(at);
        let outputs: Vec<Value> = match node.kind {
            NodeKind::Connector => {
                let connector = self
                    .pipeline
                    .connectors
                    .iter()
                    .find(|it| it.name == node.name)?;
                let topics = self.graph.edges.iter().filter_map(|(from, to)| {
                    (*from == at)
                        .then_some(*to)
                        .or((*to == at).then_some(*from))
                });
                let pairs =
                    topics.map(|topic| (topic, outside(connector, &self.graph.nodes[topic].name)));
                pairs
                    .map(|(topic, table)| self.copy(connector, topic, table, &mut inputs))
                    .collect()
            }
            NodeKind::View | NodeKind::Insert | NodeKind::Sink => {
                let job = self.pipeline.script.get(&node.name)?;
                let output = self.pipeline.output_of(job).map(|topic| self.topic(topic));
                let origins =
                    |column: &String| (column.clone(), self.origins(&(at, Some(column.clone()))));
                vec![dataset(
                    &output.or_else(|| destination(job))?,
                    node.columns.iter().map(origins),
                )]
            }
            _ => return None,
        };
        let kind = json!({"processingType": "STREAMING", "integration": "MAINSTEM", "jobType": node.kind.name().to_uppercase()});
        let named = |(namespace, name): &Dataset| json!({"namespace": namespace, "name": name});
        Some(json!({
            "eventTime": time,
            "producer": PRODUCER,
            "schemaURL": format!("{SPEC}/2-0-2/OpenLineage.json#/$defs/JobEvent"),
            "job": {"namespace": self.pipeline.name, "name": node.name, "facets": {"jobType": facet("2-0-4", "JobTypeJobFacet", kind)}},
            "inputs": Value::from_iter(inputs.iter().map(named)),
            "outputs": outputs,
        }))
    }

    /// The output of a connector for one topic. A transform may change any field, so only a plain copy has columns.
    fn copy(
        &self,
        connector: &Connector,
        topic: usize,
        table: Dataset,
        inputs: &mut BTreeSet<Dataset>,
    ) -> Value {
        let node = &self.graph.nodes[topic];
        let (from, to) = match connector.direction {
            Direction::Source => (table, self.topic(&node.name)),
            Direction::Sink => (self.topic(&node.name), table),
        };
        inputs.insert(from.clone());
        let columns = node
            .columns
            .iter()
            .filter(|_| !connector.config.contains_key("transforms"));
        dataset(
            &to,
            columns.map(|name| (name.clone(), BTreeSet::from([(from.clone(), name.clone())]))),
        )
    }

    fn topic(&self, name: &str) -> Dataset {
        (self.cluster.clone(), name.to_owned())
    }

    /// The topic that has the rows of a node. A source or a plain view only reads them.
    fn stored(&self, at: usize) -> Option<Dataset> {
        let node = &self.graph.nodes[at];
        let view = || {
            self.pipeline
                .script
                .get(&node.name)
                .filter(|it| it.kind == Kind::View)
        };
        match node.kind {
            NodeKind::Topic => Some(self.topic(&node.name)),
            NodeKind::View => Some(self.topic(view()?.topic()?)),
            _ => None,
        }
    }

    fn inputs(&self, at: usize) -> BTreeSet<Dataset> {
        let writers = self.graph.edges.iter().filter(|(_, to)| *to == at);
        let inputs = |(from, _): &(usize, usize)| {
            self.stored(*from)
                .map_or_else(|| self.inputs(*from), |it| [it].into())
        };
        writers.flat_map(inputs).collect()
    }

    /// The fields of topics that a column is computed from.
    fn origins(&self, end: &End) -> BTreeSet<(Dataset, String)> {
        let links = self
            .graph
            .links
            .iter()
            .filter(|(from, to)| to == end && from != end);
        let origins = |(from, _): &(End, End)| match self.stored(from.0) {
            Some(topic) => topic_field(topic, from),
            None => self.origins(from),
        };
        links.flat_map(origins).collect()
    }
}

/// Empty if only the number of rows matters.
fn topic_field(topic: Dataset, (_, column): &End) -> BTreeSet<(Dataset, String)> {
    let field = column.clone().filter(|name| name != "*");
    field.map(|name| (topic, name)).into_iter().collect()
}

fn facet(version: &str, name: &str, mut fields: Value) -> Value {
    fields["_producer"] = PRODUCER.into();
    fields["_schemaURL"] = format!("{SPEC}/facets/{version}/{name}.json#/$defs/{name}").into();
    fields
}

fn dataset(
    (namespace, name): &Dataset,
    columns: impl Iterator<Item = (String, BTreeSet<(Dataset, String)>)>,
) -> Value {
    let (mut schema, mut lineage) = (Vec::new(), BTreeMap::new());
    for (column, origins) in columns {
        let field = |((namespace, name), field): &(Dataset, String)| json!({"namespace": namespace, "name": name, "field": field});
        schema.push(json!({ "name": column }));
        lineage.insert(
            column,
            json!({"inputFields": Value::from_iter(origins.iter().map(field))}),
        );
    }
    let mut dataset = json!({"namespace": namespace, "name": name});
    if !schema.is_empty() {
        dataset["facets"] = json!({
            "schema": facet("1-2-0", "SchemaDatasetFacet", json!({ "fields": schema })),
            "columnLineage": facet("1-2-0", "ColumnLineageDatasetFacet", json!({ "fields": lineage })),
        });
    }
    dataset
}

/// The table of a SQL sink.
fn destination(sink: &Planned) -> Option<Dataset> {
    let (Some(Destination::Table { system, table, .. }), Statement::CreateSink { options, .. }) =
        (&sink.destination, &sink.parsed.statement)
    else {
        return None;
    };
    let url = options
        .clone()
        .take("url")
        .and_then(|(url, _)| Url::parse(&url).ok());
    // Two lakes may have tables of the same name.
    if let Some((lake, _)) = options
        .clone()
        .take("warehouse")
        .filter(|(it, _)| !it.contains('@'))
    {
        return Some((format!("{system}:{lake}"), table.clone()));
    }
    let address = url
        .filter(|_| *system != "iceberg")
        .and_then(|url| Address::of(&url));
    Some(table_at(system, address, table))
}

/// What a connector reads into a topic, or fills from it. Only the options of databases name a table. Any other system gets the connector's name.
fn outside(connector: &Connector, topic: &str) -> Dataset {
    let option = |name: &str| connector.config.get(name).map(String::as_str);
    let class = option("connector.class").unwrap_or_default().to_lowercase();
    let followed = || {
        let table = topic
            .strip_prefix(option("topic.prefix")?)?
            .strip_prefix('.')?;
        let address = Address {
            host: option("database.hostname")?.to_owned(),
            port: option("database.port").and_then(|it| it.parse().ok()),
            database: option("database.dbname").unwrap_or_default().to_owned(),
        };
        let system = ["postgres", "mysql", "mariadb"]
            .into_iter()
            .find(|it| class.contains(it))?;
        Some(table_at(system, Some(address), table))
    };
    let written = || {
        let url = option("connection.url")?.strip_prefix("jdbc:")?;
        // Some drivers have the login after a semicolon. The parser would take it for a part of the host.
        let url = Url::parse(url.split(';').next()?).ok()?;
        let table = option("table.name.format")
            .unwrap_or("${topic}")
            .replace("${topic}", topic);
        Some(table_at(url.scheme(), Address::of(&url), &table))
    };
    let table = match connector.direction {
        Direction::Source => followed(),
        Direction::Sink => written(),
    };
    table.unwrap_or_else(|| (format!("connector://{}", connector.name), topic.to_owned()))
}

struct Address {
    host: String,
    port: Option<u16>,
    database: String,
}

impl Address {
    fn of(url: &Url) -> Option<Self> {
        Some(Self {
            host: url.host_str()?.to_owned(),
            port: url.port_or_known_default(),
            database: url.path().trim_matches('/').to_owned(),
        })
    }
}

fn table_at(system: &str, address: Option<Address>, table: &str) -> Dataset {
    let Some(Address {
        host,
        port,
        database,
    }) = address
    else {
        return (system.to_owned(), table.to_owned());
    };
    let is_qualified = table.contains('.');
    let (system, usual_port, name) = match system {
        "postgres" | "postgresql" if is_qualified => {
            ("postgres", 5432, format!("{database}.{table}"))
        }
        "postgres" | "postgresql" => ("postgres", 5432, format!("{database}.public.{table}")),
        "mysql" | "mariadb" if is_qualified => ("mysql", 3306, table.to_owned()),
        "mysql" | "mariadb" => ("mysql", 3306, format!("{database}.{table}")),
        "clickhouse" if !database.is_empty() => (system, 8123, format!("{database}.{table}")),
        // The table of an HTTP sink may be a URL with a token.
        "http" => return (format!("http://{host}"), "/".to_owned()),
        _ => return (format!("{system}://{host}"), table.to_owned()),
    };
    (
        format!("{system}://{host}:{}", port.unwrap_or(usual_port)),
        name,
    )
}
