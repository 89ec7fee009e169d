//! One pipeline with every kind of node, drawn in every form. `UPDATE=1` rewrites the output.

use mainstem_stdx::transcript;

use super::Graph;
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
    let events = super::open_lineage(&pipeline.unwrap(), "a:1", "2026-01-01T00:00:00Z");
    assert_eq!(events[0]["outputs"][0]["namespace"], "sqlserver://db");
}
