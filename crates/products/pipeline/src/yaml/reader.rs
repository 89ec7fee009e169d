//! Reads values and files. A method that finds a problem records it and returns nothing, so that loading goes on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::tree::{Node, Value};
use crate::diagnostic::{Diagnostic, Place, one_of};
use crate::folder::{Folder, FolderError, MANIFEST, has_ending};
use crate::limits::NAME_BYTES;
use crate::secrets;

#[derive(Default)]
pub(crate) struct Reader {
    pub(crate) folder: Folder,
    pub(crate) problems: Vec<Diagnostic>,
    pub(crate) secrets: secrets::Found,
}

impl Reader {
    pub(crate) fn report(
        &mut self,
        place: &Place,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.problems
            .push(Diagnostic::error(place, message, remedy));
    }

    pub(crate) fn refuse<T>(
        &mut self,
        node: &Node,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Option<T> {
        self.report(&node.place(), message, remedy);
        None
    }

    pub(crate) fn report_secret(&mut self, place: &Place) {
        let remedy = "write ${env:NAME} or ${file:/path} instead; if the file was ever committed, change the secret";
        self.problems.push(Diagnostic {
            is_secret: true,
            ..Diagnostic::error(place, secrets::PROBLEM, remedy)
        });
    }

    /// The entries of a map with free keys.
    pub(crate) fn entries<'a>(&mut self, node: Option<&'a Node>) -> &'a [Node] {
        let Some(node) = node else { return &[] };
        if matches!(node.value, Value::Text(_) | Value::List(_)) {
            self.report(
                &node.place(),
                format!("{:?} needs keys with values", node.key),
                "write lines of \"key: value\", without \"-\"",
            );
            return &[];
        }
        node.children()
    }

    /// Checks that a map has only these keys, which are separated by spaces.
    pub(crate) fn keys(&mut self, node: &Node, known: &str) {
        for entry in self.entries(Some(node)) {
            if !known.split(' ').any(|key| key == entry.key) {
                self.report(
                    &entry.place(),
                    format!("unknown key {:?}", entry.key),
                    one_of(&entry.key, known.split(' ')),
                );
            }
        }
    }

    pub(crate) fn require<'a>(
        &mut self,
        node: &'a Node,
        key: &str,
        example: &str,
    ) -> Option<&'a Node> {
        node.get(key).or_else(|| {
            self.refuse(
                node,
                format!("the key {key:?} is missing"),
                format!("add it, such as {key}: {example}"),
            )
        })
    }

    pub(crate) fn text(&mut self, node: &Node) -> Option<String> {
        match &node.value {
            Value::Text(text) => Some(text.clone()),
            Value::Null => self.refuse(
                node,
                format!("{:?} has no value", node.key),
                "add one, or remove the key",
            ),
            _ => self.refuse(
                node,
                format!("{:?} needs a single value", node.key),
                "put a text that starts with { or [ in quotes",
            ),
        }
    }

    pub(crate) fn optional(&mut self, node: &Node, key: &str) -> Option<String> {
        self.text(node.get(key)?)
    }

    pub(crate) fn texts(&mut self, items: &[Node]) -> Vec<String> {
        items.iter().filter_map(|item| self.text(item)).collect()
    }

    /// A map of texts. A list becomes a text with commas, as Kafka's properties have it.
    pub(crate) fn properties(&mut self, node: Option<&Node>) -> BTreeMap<String, String> {
        let entries = self.entries(node).iter();
        entries
            .map(|entry| (entry.key.clone(), self.texts(entry.items()).join(",")))
            .collect()
    }

    pub(crate) fn parsed<T>(
        &mut self,
        node: &Node,
        examples: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        let text = self.text(node)?;
        parse(&text).or_else(|| {
            self.refuse(
                node,
                format!("{text:?} isn't valid for {:?}", node.key),
                format!("write {examples}"),
            )
        })
    }

    pub(crate) fn choice<T: Copy>(
        &mut self,
        node: Option<&Node>,
        choices: &[(&str, T)],
    ) -> Option<T> {
        let (node, text) = (node?, self.text(node?)?);
        match choices
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(&text))
        {
            Some((_, value)) => Some(*value),
            None => self.refuse(
                node,
                format!("unknown value {text:?}"),
                one_of(&text, choices.iter().map(|(name, _)| *name)),
            ),
        }
    }

    pub(crate) fn flag(&mut self, node: Option<&Node>) -> Option<bool> {
        self.choice(node, &[("true", true), ("false", false)])
    }

    pub(crate) fn check_name(&mut self, node: &Node, name: &str) {
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if name.len() > NAME_BYTES
            || !name.starts_with(char::is_alphanumeric)
            || !name.chars().all(is_legal)
        {
            let remedy = format!(
                "use at most {NAME_BYTES} letters, digits, \"-\", \"_\" and \".\", and start with a letter or digit"
            );
            self.report(
                &node.place(),
                format!("{name:?} isn't a valid name"),
                remedy,
            );
        }
    }

    /// Reads a file that `node` names. Returns its path and text.
    pub(crate) fn file(&mut self, node: &Node, path: &str) -> Option<(String, String)> {
        let path = self.folder.fetch(path);
        let path = self.found(node, path)?;
        let text = self.folder.get(&path)?.to_owned();
        Some((path, text))
    }

    /// Reads the files and directories under a key, or else the default directories.
    pub(crate) fn files(
        &mut self,
        root: &Node,
        key: &str,
        defaults: &[&str],
        endings: &[&str],
    ) -> BTreeMap<String, String> {
        let is_default = root.get(key).is_none();
        let named: Vec<(&Node, String)> = match is_default {
            true => defaults
                .iter()
                .map(|path| (root, (*path).to_owned()))
                .collect(),
            false => root
                .list(key)
                .iter()
                .filter_map(|item| Some((item, self.text(item)?)))
                .collect(),
        };
        let (mut files, mut seen) = (BTreeMap::new(), BTreeSet::from([MANIFEST.to_owned()]));
        for (node, path) in named {
            let listed = match has_ending(&path, endings) {
                true => Ok(vec![path.clone()]),
                false => self.folder.list(&path, endings),
            };
            let Some(paths) = self.found(node, listed) else {
                continue;
            };
            if paths.is_empty() && !is_default {
                let message = format!("there is no {} file in {path}", endings.join(" or "));
                self.report(&node.place(), message, "add one, or correct the path");
            }
            let new = paths.into_iter().filter(|path| seen.insert(path.clone()));
            files.extend(new.filter_map(|path| self.file(node, &path)));
        }
        files
    }

    fn found<T>(&mut self, node: &Node, result: Result<T, FolderError>) -> Option<T> {
        result.map_or_else(
            |error| self.refuse(node, error.to_string(), error.remedy()),
            Some,
        )
    }
}

/// A duration above zero. It needs a unit: `retention: 7` must not mean seven seconds.
pub(crate) fn duration(text: &str) -> Option<Duration> {
    let duration = mainstem_client::when::duration(text).ok()?;
    let fits = i64::try_from(duration.as_micros()).is_ok_and(|micros| micros > 0);
    (fits && text.ends_with(char::is_alphabetic)).then_some(duration)
}
