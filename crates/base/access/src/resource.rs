//! Resources and the operations on them, with Kafka's wire codes and names.

use std::fmt;

/// Defines an enum with a wire code and a name for each variant.
macro_rules! wire_enum {
    ($(#[$doc:meta])* $kind:ident { $($(#[$about:meta])* $variant:ident = $code:literal $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $kind {
            $($(#[$about])* $variant = $code,)*
        }

        impl $kind {
            pub const VARIANTS: &[Self] = &[$(Self::$variant,)*];

            pub fn from_code(code: i8) -> Option<Self> {
                Self::VARIANTS.iter().copied().find(|known| known.code() == code)
            }

            pub fn code(self) -> i8 {
                self as i8
            }

            /// The name in Kafka's spelling, such as `DESCRIBE_CONFIGS`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }

        impl std::fmt::Display for $kind {
            fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                out.write_str(self.name())
            }
        }
    };
}

pub(crate) use wire_enum;

wire_enum! {
    /// Kafka's `AclOperation`, without the values that only filters use.
    Operation {
        All = 2 "ALL",
        Read = 3 "READ",
        Write = 4 "WRITE",
        Create = 5 "CREATE",
        Delete = 6 "DELETE",
        Alter = 7 "ALTER",
        Describe = 8 "DESCRIBE",
        ClusterAction = 9 "CLUSTER_ACTION",
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        AlterConfigs = 11 "ALTER_CONFIGS",
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        CreateTokens = 13 "CREATE_TOKENS",
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

wire_enum! {
    /// Kafka's `ResourceType`, without the values that only filters use.
    ResourceType {
        Topic = 2 "TOPIC",
        Group = 3 "GROUP",
        Cluster = 4 "CLUSTER",
        TransactionalId = 5 "TRANSACTIONAL_ID",
        DelegationToken = 6 "DELEGATION_TOKEN",
        User = 7 "USER",
    }
}

impl ResourceType {
    /// The operations that Kafka reports for a resource of this type (KIP-430).
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Self::Topic => &[
                Read,
                Write,
                Create,
                Delete,
                Alter,
                Describe,
                DescribeConfigs,
                AlterConfigs,
            ],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }

    /// Brokers store an ACL such as WRITE on a group, although no request ever checks it.
    pub fn is_checked_for(self, operation: Operation) -> bool {
        // DeleteTopics checks this one, but Kafka doesn't list it.
        let deletes_topics = (operation, self) == (Operation::Delete, Self::Cluster);
        operation == Operation::All || deletes_topics || self.operations().contains(&operation)
    }

    /// The name in a sentence, such as `transactional id`.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Group => "group",
            Self::Cluster => "cluster",
            Self::TransactionalId => "transactional id",
            Self::DelegationToken => "delegation token",
            Self::User => "user",
        }
    }
}

/// What a request wants to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource<'a> {
    pub kind: ResourceType,
    pub name: &'a str,
}

impl<'a> Resource<'a> {
    pub const CLUSTER: Self = Self {
        kind: ResourceType::Cluster,
        name: "kafka-cluster",
    };

    pub fn topic(name: &'a str) -> Self {
        let kind = ResourceType::Topic;
        Self { kind, name }
    }

    pub fn group(name: &'a str) -> Self {
        let kind = ResourceType::Group;
        Self { kind, name }
    }

    pub fn transactional_id(name: &'a str) -> Self {
        let kind = ResourceType::TransactionalId;
        Self { kind, name }
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ResourceType::Cluster => out.write_str("the cluster"),
            kind => write!(out, "{} {}", kind.noun(), self.name),
        }
    }
}
