//! Draws a graph as text, as Mermaid and as JSON.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{End, Graph, Node, NodeKind};

impl Graph {
    /// A tree for each beginning of the flow. Then the origins of the columns that queries compute.
    pub fn text(&self) -> String {
        let (mut lines, mut drawn) = (Vec::new(), BTreeSet::new());
        for root in self.roots() {
            self.tree(root, ["", ""], &mut drawn, &mut lines);
        }
        let nodes = self.nodes.iter().enumerate();
        for (at, node) in
            nodes.filter(|(_, node)| matches!(node.kind, NodeKind::View | NodeKind::Insert))
        {
            let Some(width) = node.columns.iter().map(|name| name.chars().count()).max() else {
                continue;
            };
            lines.push(format!("\n{}", title(node)));
            for column in &node.columns {
                let origins: Vec<String> = self
                    .origins(at, column)
                    .map(|end| self.label(end))
                    .collect();
                lines.push(match origins.is_empty() {
                    true => format!("  {column:width$}   is a constant"),
                    false => format!("  {column:width$} ← {}", origins.join(", ")),
                });
            }
        }
        lines.join("\n") + "\n"
    }

    /// `first` indents the node's own line, and `rest` the lines below it.
    fn tree(
        &self,
        node: usize,
        [first, rest]: [&str; 2],
        drawn: &mut BTreeSet<usize>,
        lines: &mut Vec<String>,
    ) {
        let line = format!("{first}{}", title(&self.nodes[node]));
        if !drawn.insert(node) {
            return lines.push(line + " (see above)");
        }
        lines.push(line);
        let mut readers = self.readers(node).peekable();
        while let Some(reader) = readers.next() {
            let marks = if readers.peek().is_some() {
                ["├─ ", "│  "]
            } else {
                ["└─ ", "   "]
            };
            let [first, rest] = marks.map(|mark| format!("{rest}{mark}"));
            self.tree(reader, [&first, &rest], drawn, lines);
        }
    }

    /// A flowchart. Each node lists its columns.
    pub fn mermaid(&self) -> String {
        let mut lines = vec!["flowchart LR".to_owned()];
        for (at, node) in self.nodes.iter().enumerate() {
            let (open, close) = match node.kind {
                NodeKind::Topic => ("([", "])"),
                NodeKind::Sink => ("[(", ")]"),
                NodeKind::Alert => ("{{", "}}"),
                NodeKind::Connector | NodeKind::Consumer => ("[[", "]]"),
                NodeKind::Source | NodeKind::Table | NodeKind::View | NodeKind::Insert => {
                    ("[", "]")
                }
            };
            let parts = [title(node), node.columns.join(", ")];
            let parts = parts.iter().filter(|part| !part.is_empty());
            let parts: Vec<String> = parts.map(|part| escaped(part)).collect();
            lines.push(format!("  n{at}{open}\"{}\"{close}", parts.join("<br>")));
        }
        lines.extend(
            self.edges
                .iter()
                .map(|(from, to)| format!("  n{from} --> n{to}")),
        );
        lines.join("\n") + "\n"
    }

    /// Nodes and edges. The id of a node is its kind and its name, such as `view:paid`.
    pub fn json(&self) -> Value {
        let id = |at: usize| format!("{}:{}", self.nodes[at].kind.name(), self.nodes[at].name);
        let origin = |(node, column): &End| json!({"node": id(*node), "column": column});
        let nodes = self.nodes.iter().enumerate().map(|(at, node)| {
            let columns = node.columns.iter().map(|name| {
                let from: Value = self.origins(at, name).map(origin).collect();
                json!({"name": name, "from": from})
            });
            let columns: Value = columns.collect();
            json!({"id": id(at), "kind": node.kind.name(), "name": node.name, "detail": node.detail, "columns": columns})
        });
        let edges = self
            .edges
            .iter()
            .map(|(from, to)| json!({"from": id(*from), "to": id(*to)}));
        json!({"nodes": nodes.collect::<Value>(), "edges": edges.collect::<Value>()})
    }
}

fn title(node: &Node) -> String {
    let detail = node.detail.as_ref().map(|detail| format!(": {detail}"));
    format!(
        "{} {}{}",
        node.kind.name(),
        node.name,
        detail.unwrap_or_default()
    )
}

/// A quoted name can contain anything, and Mermaid reads HTML and Markdown in labels.
fn escaped(text: &str) -> String {
    let escape = |letter: char| match letter.is_alphanumeric() || " _.,:-".contains(letter) {
        true => letter.to_string(),
        false => format!("#{};", u32::from(letter)),
    };
    text.chars().map(escape).collect()
}
