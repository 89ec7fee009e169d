//! Turns a folder into a [`Pipeline`], or into a list of its problems. It needs no cluster.
//!
//! Loading goes on after a problem. It skips only the checks that would report the consequences of an earlier one.

mod alerts;
mod connectors;
mod quality;
mod statements;
mod switches;
#[cfg(test)]
pub(crate) mod tests;
mod topics;
mod vars;
mod violations;
mod wiring;

use crate::diagnostic::{Diagnostics, Place};
use crate::folder::{Folder, MANIFEST};
use crate::model::{Pipeline, Vars};
use crate::secrets::{has_commented_secret, has_url_password};
use crate::yaml::reader::Reader;
use crate::yaml::tree::{self, Node, Value};
use statements::Statements;
use switches::switches;
use vars::Expander;

const KEYS: &str = "name owner description vars topics sources sql sinks quality alerts tests lint";

impl Pipeline {
    /// `vars` overrides the defaults in `pipeline.yaml`.
    pub fn load(folder: &Folder, vars: &Vars) -> Result<Self, Diagnostics> {
        let mut reader = Reader {
            folder: folder.clone(),
            ..Reader::default()
        };
        let text = folder.get(MANIFEST).unwrap_or_default();
        // A comment can have a secret too. Values with variables are checked after they are expanded.
        for (_, line) in text.lines().zip(1..).filter(|(text, _)| {
            has_commented_secret(text) || (!text.contains("${") && has_url_password(text))
        }) {
            reader.report_secret(&Place::new(MANIFEST, line));
        }
        let root = tree::parse(MANIFEST, text, &mut reader.problems);
        match root.and_then(|root| read(&mut reader, root, vars)) {
            Some(pipeline) if reader.problems.is_empty() => Ok(pipeline),
            _ => Err(Diagnostics::new(reader.problems, &reader.folder).without(&reader.secrets)),
        }
    }
}

fn read(reader: &mut Reader, mut root: Node, given: &Vars) -> Option<Pipeline> {
    let mut vars = Expander::new(reader, &root, given);
    vars.tree(reader, &mut root);
    let root = &root;
    reader.keys(root, KEYS);
    for section in ["vars", "sources", "sinks"]
        .iter()
        .filter_map(|key| root.get(key))
    {
        find_secrets(reader, section);
    }
    let name = name(reader, root).unwrap_or_else(|| "unnamed".into());
    let owner = reader.optional(root, "owner");
    let topics = topics::read(reader, root, owner.as_deref());
    let mut statements = Statements::read(reader, root, &mut vars);
    let mut connectors = connectors::read(reader, root, &mut statements);
    // Quality rules need the columns of the other statements.
    let mut script = statements.plan(reader, &topics);
    let quality = quality::read(reader, root, &name, script.as_ref(), &mut statements);
    if quality.iter().any(|rule| rule.view.is_some()) {
        script = statements.plan(reader, &topics).or(script);
    }
    let mut pipeline = Pipeline {
        name,
        owner,
        description: reader.optional(root, "description"),
        topics,
        connectors: Vec::new(),
        alerts: alerts::read(reader, root, script.as_ref(), &quality),
        quality,
        tests: reader
            .files(root, "tests", &["tests"], &[".yaml", ".yml"])
            .into_keys()
            .collect(),
        lint: switches(reader, root),
        places: statements.places(script.as_ref()?),
        script: script?,
        folder: reader.folder.clone(),
    };
    let derived: Vec<_> = pipeline.derived_topics().collect();
    for connector in &mut connectors {
        connector.topics = connectors::topics(reader, connector, &pipeline.topics, &derived);
    }
    pipeline.connectors = connectors;
    wiring::check(reader, &pipeline);
    Some(pipeline)
}

fn name(reader: &mut Reader, root: &Node) -> Option<String> {
    let node = reader.require(root, "name", "shop")?;
    let name = reader.text(node)?;
    reader.check_name(node, &name);
    Some(name)
}

fn find_secrets(reader: &mut Reader, node: &Node) {
    if let Value::Text(text) = &node.value
        && reader.secrets.check(&node.key, text)
    {
        reader.report_secret(&node.place());
    }
    node.children()
        .iter()
        .for_each(|child| find_secrets(reader, child));
}
