//! Decides whether the reader accepts every value of the writer, by Confluent's strict rules.
//!
//! Two of those rules are optimistic: `oneOf` may gain a branch that overlaps another, and a
//! property with a default may become required. A keyword without a rule must stay the same.

use jsonschema::JsonType;

use super::constraints;
use super::graph::{ANYTHING, Graph, NOTHING, Node, NodeId, Simple};
use super::keywords::Keywords;
use crate::comparison::{Memo, Reasons, at, reason};

pub(super) struct Checker<'a> {
    pub reader: &'a Graph,
    pub writer: &'a Graph,
    /// True while the two schemas have traded roles, as they do below `not`.
    is_reversed: bool,
    pub memo: Memo<(bool, NodeId, NodeId)>,
}

pub(super) fn check(reader: &Graph, writer: &Graph) -> Reasons {
    let mut checker = Checker {
        reader,
        writer,
        is_reversed: false,
        memo: Memo::new(),
    };
    let reasons = checker.compare(reader.root, writer.root);
    checker.memo.finish("#", reasons)
}

impl Checker<'_> {
    pub(super) fn compare(&mut self, reader: NodeId, writer: NodeId) -> Reasons {
        let (reader, writer) = (self.reader.resolve(reader), self.writer.resolve(writer));
        if reader == ANYTHING || writer == NOTHING {
            return Reasons::new();
        }
        let pair = (self.is_reversed, reader, writer);
        if let Some(reasons) = self.memo.enter(pair) {
            return reasons;
        }
        let reasons = self.nodes(reader, writer);
        self.memo.leave(pair, reasons)
    }

    fn nodes(&mut self, reader: NodeId, writer: NodeId) -> Reasons {
        match (&self.reader[reader], &self.writer[writer]) {
            (Node::Simple(reader), Node::Simple(writer)) => self.simple(reader, writer),
            (Node::All(parts), _) => self.all(parts.iter().map(|&part| (part, writer))),
            (
                Node::Any {
                    is_exclusive: true,
                    branches: read,
                },
                Node::Any {
                    is_exclusive: false,
                    branches: written,
                },
            ) if read.len() > 1 && written.len() > 1 => reason(
                "COMBINED_TYPE_CHANGED",
                "The reader uses oneOf, so it rejects values that match several branches. Use anyOf",
            ),
            (_, Node::Any { branches, .. }) => {
                self.all(branches.iter().map(|&branch| (reader, branch)))
            }
            (Node::Any { branches, .. }, written) => {
                let mut pairs: Vec<_> = branches.iter().map(|&branch| (branch, writer)).collect();
                if let Node::All(parts) = written {
                    pairs.extend(parts.iter().map(|&part| (reader, part)));
                }
                self.any(
                    pairs,
                    "SUM_TYPE_NARROWED",
                    "The writer allows a type that the reader lacks. Add it to the reader",
                )
            }
            (Node::Simple(_), Node::All(parts)) => self.any(
                parts.iter().map(|&part| (reader, part)),
                "PRODUCT_TYPE_EXTENDED",
                "The reader has a condition that no part of allOf in the writer ensures. Remove it",
            ),
        }
    }

    fn all(&mut self, pairs: impl Iterator<Item = (NodeId, NodeId)>) -> Reasons {
        let mut reasons = Reasons::new();
        for (reader, writer) in pairs {
            reasons.extend(self.compare(reader, writer));
        }
        reasons.dedup();
        reasons
    }

    /// One compatible pair is enough. Otherwise the closest pair with matching types gives the details.
    fn any(
        &mut self,
        pairs: impl IntoIterator<Item = (NodeId, NodeId)>,
        error_type: &'static str,
        description: &str,
    ) -> Reasons {
        let mut closest = Reasons::new();
        for (reader, writer) in pairs {
            let reasons = self.compare(reader, writer);
            let Some(first) = reasons.first() else {
                return reasons;
            };
            let types_match = first.error_type != "TYPE_CHANGED" || !first.path.is_empty();
            if types_match && (closest.is_empty() || reasons.len() < closest.len()) {
                closest = reasons;
            }
        }
        if closest.is_empty() {
            return reason(error_type, description);
        }
        closest.extend(reason(
            "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
            "A subschema has no compatible counterpart. The other reasons describe the closest one",
        ));
        closest
    }

    fn simple(&mut self, reader: &Simple, writer: &Simple) -> Reasons {
        let mut reasons = constraints::types(reader, writer);
        if !reasons.is_empty() {
            return reasons;
        }
        reasons = constraints::values(&reader.keywords, writer);
        if writer.may_be(JsonType::Object) {
            reasons.extend(self.objects(&reader.keywords, &writer.keywords));
        }
        if writer.may_be(JsonType::Array) {
            reasons.extend(self.arrays(&reader.keywords, &writer.keywords));
        }
        reasons.extend(self.conditions(&reader.keywords, &writer.keywords));
        reasons
    }

    fn conditions(&mut self, reader: &Keywords, writer: &Keywords) -> Reasons {
        let mut reasons = Reasons::new();
        if let Some(excluded) = reader.single("not")
            && !self.writer_covers(excluded, writer.single("not").unwrap_or(NOTHING))
        {
            let text = "The reader excludes values that the writer allows. Narrow or remove 'not'";
            reasons.extend(at("not", reason("NOT_TYPE_EXTENDED", text)));
        }
        for keyword in ["if", "then", "else", "contains", "propertyNames"] {
            let is_same = match (reader.single(keyword), writer.single(keyword)) {
                (Some(reader), Some(writer)) => {
                    self.compare(reader, writer).is_empty() && self.writer_covers(reader, writer)
                }
                (reader, writer) => reader == writer,
            };
            if !is_same {
                reasons.extend(constraints::changed(keyword));
            }
        }
        reasons
    }

    /// The opposite direction: true if the writer's node accepts every value of the reader's.
    fn writer_covers(&mut self, reader: NodeId, writer: NodeId) -> bool {
        self.reverse();
        let reasons = self.compare(writer, reader);
        self.reverse();
        reasons.is_empty()
    }

    fn reverse(&mut self) {
        std::mem::swap(&mut self.reader, &mut self.writer);
        self.is_reversed = !self.is_reversed;
    }
}
