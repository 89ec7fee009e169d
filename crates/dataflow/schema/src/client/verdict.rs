//! The result of a compatibility check. Registries send its parts as messages that only look like JSON.

use std::fmt;

use serde::Deserialize;

/// The result of a compatibility check.
#[derive(Clone, Debug, Deserialize)]
pub struct CompatibilityResult {
    /// True if the registry would accept the schema.
    pub is_compatible: bool,
    /// The reasons for a refusal.
    #[serde(default)]
    pub messages: Vec<String>,
}

/// One reason for a refusal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IncompatibilityReason<'a> {
    /// Such as `TYPE_MISMATCH`.
    pub rule: Option<&'a str>,
    /// The place in the schema, such as `/fields/0/type`.
    pub path: Option<&'a str>,
    /// The cause and the fix.
    pub description: &'a str,
    /// The side that can't read the other: `new schema` or `old schema`.
    pub reader: Option<&'a str>,
}

impl CompatibilityResult {
    /// The version that the schema conflicts with.
    pub fn old_version(&self) -> Option<i32> {
        self.messages.iter().find_map(|message| {
            // Foreign text: Confluent's API has the version only in a message.
            message
                .strip_prefix("{oldSchemaVersion: ")?
                .strip_suffix('}')?
                .parse()
                .ok()
        })
    }

    /// The reasons, without the copy of the old schema.
    pub fn reasons(&self) -> Vec<IncompatibilityReason<'_>> {
        let mut reasons: Vec<IncompatibilityReason<'_>> = Vec::new();
        for message in &self.messages {
            // Foreign text: Confluent's API has these details only in its messages.
            match message.split_once(": ") {
                Some(("{oldSchema" | "{oldSchemaVersion" | "{validateFields", _)) => {}
                // The roles follow the reasons that they apply to.
                Some(("{reader", roles)) => {
                    for reason in reasons
                        .iter_mut()
                        .rev()
                        .take_while(|reason| reason.reader.is_none())
                    {
                        reason.reader = roles.split('\'').nth(1);
                    }
                }
                _ => reasons.push(IncompatibilityReason::parse(message).unwrap_or(
                    IncompatibilityReason {
                        description: message,
                        ..IncompatibilityReason::default()
                    },
                )),
            }
        }
        reasons
    }
}

impl<'a> IncompatibilityReason<'a> {
    fn parse(message: &'a str) -> Option<Self> {
        // Foreign text: Confluent's API has the type only in a message.
        let (rule, rest) = message
            .strip_prefix("{errorType:")?
            .split_once(", description:")?;
        let rest = rest
            .strip_prefix(['\'', '"'])?
            .strip_suffix('}')?
            .strip_suffix(['\'', '"'])?;
        // Confluent's registry names the path inside the description.
        let (description, path) = match rest.rsplit_once("', path:'") {
            Some((description, path)) => (description, Some(path)),
            None => (rest.split("', additionalInfo:").next()?, None),
        };
        Some(Self {
            rule: Some(rule.trim_matches(['\'', '"'])),
            path,
            description,
            reader: None,
        })
    }
}

impl fmt::Display for IncompatibilityReason<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(path) = self.path {
            write!(f, "{path}: ")?;
        }
        f.write_str(self.description)?;
        if let Some(reader) = self.reader {
            write!(f, " (the reader is the {reader})")?;
        }
        self.rule.map_or(Ok(()), |rule| write!(f, " [{rule}]"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_become_reasons() {
        let messages = [
            "{errorType:'A', description:'it's: bad', path:'/x'}",
            "{reader: 'new schema', writer: 'old schema'}",
            "{errorType:'B', description:'at /y', additionalInfo:'y'}",
            "plain",
            "{oldSchemaVersion: 3}",
            "{oldSchema: '\"int\"'}",
        ];
        let verdict = CompatibilityResult {
            is_compatible: false,
            messages: messages.map(str::to_owned).into(),
        };
        let lines: Vec<_> = verdict
            .reasons()
            .iter()
            .map(IncompatibilityReason::to_string)
            .collect();
        assert_eq!(
            lines,
            [
                "/x: it's: bad (the reader is the new schema) [A]",
                "at /y [B]",
                "plain"
            ]
        );
        assert_eq!(verdict.old_version(), Some(3));
    }
}
