//! One pipeline with every kind of node, drawn in every form. `UPDATE=1` rewrites the output.

use mainstem_stdx::transcript;

use super::{ExportOptions, Graph};
use crate::load::tests::{golden, load};

fn draw(graph: &Graph, form: &str) -> String {
    match form {
        "text" => graph.text().replace("\n\n", "\n"),
        "mermaid" => graph.mermaid(),
        "json" => graph.json().to_string(),
        _ => {
            let paths = graph.paths().into_iter();
            paths
                .map(|path| Vec::from_iter(path.iter().map(|node| &*node.name)).join(" > ") + "\n")
                .collect()
        }
    }
}

#[test]
fn columns_are_traced_from_connectors_to_sinks() {
    golden("src/lineage/transcript.txt", |text| {
        let mut graph = Graph::default();
        transcript::run(text, |block| match block.split_once(' ') {
            Some(("name:", _)) => load(block)
                .map(|pipeline| graph = Graph::of(&pipeline))
                .err()
                .unwrap_or_default(),
            Some((form, column)) => graph
                .of_column(column)
                .map_or_else(|error| format!("{error:?}"), |graph| draw(&graph, form)),
            None => draw(&graph, block),
        })
    });
}

#[test]
fn an_event_has_no_parameter_of_a_jdbc_url() {
    let pipeline = load(
        r#"name: p
topics: {o: {}}
sinks:
  out: {connector.class: JdbcSinkConnector, topics: o, connection.url: "jdbc:sqlserver://db;user=ann"}
"#,
    );
    let events = super::open_lineage(&pipeline.unwrap(), ExportOptions::default());
    assert_eq!(events[0]["outputs"][0]["namespace"], "connector://out");
}

#[test]
fn an_event_names_the_table_that_the_sink_writes() {
    const JDBC: &str = "connector.class: jdbc-sink, connection.url: 'jdbc:postgresql://db/shop";
    const ROUTER: &str = "transforms: r, transforms.r.regex: '.*[.](.*)', transforms.r.replacement: $1, transforms.r.type";
    #[rustfmt::skip]
    let cases = [
        (format!("{JDBC}'"), "postgres://db:5432 shop.public.orders"),
        (format!("{JDBC}?currentSchema=eu,us', table.name.format: t"), "postgres://db:5432 shop.eu.t"),
        (format!("{JDBC}', {ROUTER}: RegexRouter, connection.currentSchema: eu"), "postgres://db:5432 shop.eu.orders"),
        (format!("{JDBC}', {ROUTER}: TimestampRouter"), "connector://out shop.public.orders"),
        (format!("{}'", JDBC.replace("jdbc-sink", "debezium-jdbc-sink")), "postgres://db:5432 shop.public.shop_public_orders"),
        ("connector.class: iceberg-sink, iceberg.catalog.type: glue, iceberg.tables: a.b".to_owned(), "arn table/a/b"),
    ];
    for (options, wanted) in cases {
        let pipeline = load(&format!(
            "name: p\ntopics: {{shop.public.orders: {{}}}}\nsinks:\n  out: {{topics: shop.public.orders, {options}}}\n"
        ));
        let export = ExportOptions {
            glue_arn: Some("arn"),
            as_runs: true,
            ..ExportOptions::default()
        };
        let event = &super::open_lineage(&pipeline.unwrap(), export)[0];
        let found = ["namespace", "name"].map(|key| event["outputs"][0][key].as_str().unwrap());
        assert_eq!(found.join(" "), wanted, "{options}");
        assert!(event["eventType"] == "COMPLETE" && event["run"]["runId"].is_string());
    }
}
