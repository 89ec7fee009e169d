//! YAML as a tree with lines.
//!
//! Serde stops at the first mistake, and reads `1.10` as a number and `off` as false. In this tree, every scalar stays as it was written.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, StrInput};

use crate::diagnostic::{Diagnostic, Place};
use crate::limits::{FILE_BYTES, YAML_DEPTH};

/// What a node costs besides its text.
const NODE_BYTES: usize = 16;

#[derive(Clone, Debug)]
pub(crate) struct Node {
    /// Its key, or the key of the list that it is in.
    pub(crate) key: String,
    file: Rc<str>,
    pub(crate) line: usize,
    /// Tells `"1"` from `1`.
    pub(crate) is_quoted: bool,
    pub(crate) value: Value,
}

#[derive(Clone, Debug)]
pub(crate) enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    Map(Vec<Node>),
}

impl Node {
    pub(crate) fn place(&self) -> Place {
        Place::new(&*self.file, self.line)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Value::Map(entries) = &self.value else {
            return None;
        };
        entries.iter().find(|entry| entry.key == key)
    }

    /// The items of a list. Any other value is a list of one.
    pub(crate) fn items(&self) -> &[Self] {
        match &self.value {
            Value::Null => &[],
            Value::List(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    /// The items under a key.
    pub(crate) fn list(&self, key: &str) -> &[Self] {
        self.get(key).map_or(&[], Self::items)
    }

    pub(crate) fn children(&self) -> &[Self] {
        match &self.value {
            Value::List(nodes) | Value::Map(nodes) => nodes,
            Value::Null | Value::Text(_) => &[],
        }
    }
}

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    file: Rc<str>,
    line: usize,
    anchors: BTreeMap<usize, Node>,
    bytes: usize,
    problems: &'a mut Vec<Diagnostic>,
}

/// Parses a file. Duplicate keys go to `problems`; any other mistake ends the parsing.
pub(crate) fn parse(file: &str, text: &str, problems: &mut Vec<Diagnostic>) -> Option<Node> {
    let mut builder = Builder {
        parser: Parser::new_from_str(text),
        file: file.into(),
        line: 1,
        anchors: BTreeMap::new(),
        bytes: 0,
        problems,
    };
    let root = builder.node(file, 0).ok()?;
    if builder.node(file, 0).ok()?.is_some() {
        builder.report(
            "the file has a second document",
            "remove \"---\": a file holds one pipeline, or one list of tests",
        );
        return None;
    }
    root.or(Some(Node {
        key: file.into(),
        file: file.into(),
        line: 1,
        is_quoted: false,
        value: Value::Null,
    }))
}

/// The problem is in the list.
struct Reported;

impl Builder<'_> {
    /// `None` at the end of a list, a map or the file.
    fn node(&mut self, key: &str, depth: usize) -> Result<Option<Node>, Reported> {
        while let Some(next) = self.parser.next() {
            let (event, span) = next.map_err(|error| {
                self.line = error.marker().line();
                let remedy = "indent with spaces, and put values with any of : { } # * in quotes";
                self.report(&format!("this isn't valid YAML: {}", error.info()), remedy)
            })?;
            let line = span.start.line();
            self.charge(key.len(), depth)?;
            let is_quoted = match &event {
                Event::Scalar { style, .. } => !matches!(style, ScalarStyle::Plain { .. }),
                Event::Alias { anchor_id, .. } => self
                    .anchors
                    .get(anchor_id)
                    .is_some_and(|node| node.is_quoted),
                _ => false,
            };
            let (value, anchor) = match event {
                Event::Scalar {
                    value, anchor_id, ..
                } => {
                    self.line = line;
                    let is_null = !is_quoted && matches!(&*value, "" | "~");
                    (
                        if is_null {
                            Value::Null
                        } else {
                            Value::Text(value.into_owned())
                        },
                        anchor_id,
                    )
                }
                Event::SequenceStart { anchor_id, .. } => {
                    let items = std::iter::from_fn(|| self.node(key, depth + 1).transpose());
                    (Value::List(items.collect::<Result<_, _>>()?), anchor_id)
                }
                Event::MappingStart { anchor_id, .. } => (self.map(depth + 1)?, anchor_id),
                Event::Alias { anchor_id, .. } => (self.alias(anchor_id, depth)?, 0),
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } => break,
                _ => continue,
            };
            let node = Node {
                key: key.to_owned(),
                file: self.file.clone(),
                is_quoted,
                line,
                value,
            };
            if anchor != 0 {
                self.anchors.insert(anchor, node.clone());
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    fn map(&mut self, depth: usize) -> Result<Value, Reported> {
        let (mut entries, mut merged, mut keys) = (Vec::new(), Vec::new(), BTreeSet::new());
        while let Some(Node { line, value, .. }) = self.node("", depth)? {
            let Value::Text(key) = value else {
                return Err(self.report("a key must be a text", "put it in quotes"));
            };
            let is_new = keys.insert(key.clone());
            if !is_new {
                self.report(&format!("{key:?} appears twice"), "remove or rename one");
            }
            let Some(node) = self.node(&key, depth)? else {
                break;
            };
            if key == "<<"
                && node
                    .items()
                    .iter()
                    .all(|item| matches!(item.value, Value::Map(_)))
            {
                merged.extend(node.items().iter().flat_map(Node::children).cloned());
            } else if is_new {
                entries.push(Node { line, ..node });
            }
        }
        entries.extend(
            merged
                .into_iter()
                .filter(|entry| keys.insert(entry.key.clone())),
        );
        Ok(Value::Map(entries))
    }

    fn alias(&mut self, anchor: usize, depth: usize) -> Result<Value, Reported> {
        let Some(node) = self.anchors.get(&anchor).cloned() else {
            return Err(self.report("an alias contains itself", "write the value out"));
        };
        self.charge_copy(&node, depth)?;
        Ok(node.value)
    }

    fn charge_copy(&mut self, node: &Node, depth: usize) -> Result<(), Reported> {
        let text = if let Value::Text(text) = &node.value {
            text.len()
        } else {
            0
        };
        self.charge(node.key.len() + text, depth)?;
        node.children()
            .iter()
            .try_for_each(|child| self.charge_copy(child, depth + 1))
    }

    fn charge(&mut self, bytes: usize, depth: usize) -> Result<(), Reported> {
        self.bytes += NODE_BYTES + bytes;
        if depth > YAML_DEPTH {
            return Err(self.report(
                &format!("the file has more than {YAML_DEPTH} levels"),
                "check the brackets and the indentation",
            ));
        }
        if self.bytes > FILE_BYTES {
            return Err(self.report(
                "the file expands to too many values",
                "use fewer aliases, or split the pipeline",
            ));
        }
        Ok(())
    }

    fn report(&mut self, message: &str, remedy: &str) -> Reported {
        self.problems.push(Diagnostic::error(
            &Place::new(&*self.file, self.line),
            message,
            remedy,
        ));
        Reported
    }
}
