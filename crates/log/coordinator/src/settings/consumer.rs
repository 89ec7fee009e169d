//! The settings that only consumer groups have.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Assignor {
    #[default]
    Uniform,
    Range,
}

impl Assignor {
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Parses an entry of `group.consumer.assignors`: a name, or the class in Apache Kafka.
    pub fn from_property(entry: &str) -> Option<Self> {
        let package = "org.apache.kafka.coordinator.group.assignor.";
        match entry.trim().trim_start_matches(package) {
            "uniform" | "UniformAssignor" => Some(Self::Uniform),
            "range" | "RangeAssignor" => Some(Self::Range),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerSettings {
    /// The first is the default.
    pub assignors: Vec<Assignor>,
    /// Whether a classic group with members may become a consumer group.
    pub may_upgrade: bool,
    pub may_downgrade: bool,
}

impl ConsumerSettings {
    /// From `group.consumer.assignors` and `group.consumer.migration.policy`.
    pub fn from_properties(assignors: &str, policy: &str) -> Self {
        let is = |name| policy.eq_ignore_ascii_case(name);
        Self {
            assignors: assignors
                .split(',')
                .filter_map(Assignor::from_property)
                .collect(),
            may_upgrade: is("bidirectional") || is("upgrade"),
            may_downgrade: is("bidirectional") || is("downgrade"),
        }
    }
}

impl Default for ConsumerSettings {
    fn default() -> Self {
        Self::from_properties("uniform,range", "bidirectional")
    }
}
