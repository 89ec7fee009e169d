//! An address with the placeholders `${topic}` and `${key}`.
//!
//! Invariant: a placeholder inside a topic or a key stays text.

use mainstem_plugin::{Config, InvalidOption};

const TOPIC: &str = "${topic}";
pub const KEY: &str = "${key}";

pub struct Template {
    /// The texts around the keys.
    parts: Vec<String>,
}

impl Template {
    pub fn new(config: &Config, option: &str) -> Result<Self, InvalidOption> {
        let parts = config.text(option).split(KEY).map(str::to_owned).collect();
        let template = Self { parts };
        match template.fill("a", "a").contains("${") {
            true => Err(InvalidOption::new(
                option,
                format!("the only placeholders are {TOPIC} and {KEY}"),
            )),
            false => Ok(template),
        }
    }

    pub fn has_key(&self) -> bool {
        self.parts.len() > 1
    }

    /// The caller escapes both.
    pub fn fill(&self, topic: &str, key: &str) -> String {
        Vec::from_iter(self.parts.iter().map(|part| part.replace(TOPIC, topic))).join(key)
    }
}
