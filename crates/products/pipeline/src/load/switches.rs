//! Reads the levels that `lint:` gives to rules.

use crate::diagnostic::{Level, one_of};
use crate::lint::RULES;
use crate::model::Switches;
use crate::yaml::reader::Reader;
use crate::yaml::tree::Node;

pub(super) fn switches(reader: &mut Reader, parent: &Node) -> Switches {
    let mut switches = Switches::new();
    for entry in reader.entries(parent.get("lint")) {
        if !RULES.iter().any(|rule| rule.name == entry.key) {
            let remedy = one_of(&entry.key, RULES.iter().map(|rule| rule.name));
            reader.report(
                &entry.place(),
                format!("there is no lint rule {:?}", entry.key),
                remedy,
            );
        }
        let level = reader.choice(Some(entry), &Level::ALL.map(|level| (level.name(), level)));
        switches.extend(level.map(|level| (entry.key.clone(), level)));
    }
    switches
}
