//! Advice after an error from a broker. It's the second line of the message.
//!
//! It depends on the broker's error code, and on the topic and properties that the user typed. Mainstem sends the same messages as Apache Kafka, so
//! the advice works for both.

use mainstem_access::own_names::{is_internal, is_reserved};
use mainstem_broker::limits::{PARTITIONS_PER_REQUEST_MAX, RECORDS_PER_REQUEST_MAX};
use mainstem_broker::{PropertyScope, property_docs};
use mainstem_client::SecurityError;
use mainstem_protocol::ErrorCode;
use mainstem_stdx::nearest;
use mainstem_terminal::words::thousands;

/// What to do without a permission.
pub(crate) const DENIED: &str = "this user lacks the permission; an admin can grant it with `acl allow`, and explain it with `acl check`";

/// What to do if a request needs nodes that don't respond.
pub(crate) const NODES_DOWN: &str =
    "nodes may be down, and the quorum needs a majority of them; see which: mainstem cluster";

/// What a command asks a broker for, as the user typed it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Asked<'a> {
    /// `None` if the command isn't about one topic.
    topic: Option<&'a str>,
    scope: PropertyScope,
    /// Names and new values of properties.
    properties: Vec<(&'a str, &'a str)>,
}

impl<'a> Asked<'a> {
    pub(crate) fn topic(topic: &'a str) -> Self {
        Self {
            topic: Some(topic),
            scope: PropertyScope::Topic,
            properties: Vec::new(),
        }
    }

    pub(crate) fn of(scope: PropertyScope) -> Self {
        Self {
            scope,
            ..Self::default()
        }
    }

    pub(crate) fn with_properties(
        self,
        properties: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        Self {
            properties: properties.collect(),
            ..self
        }
    }

    /// What to do if the broker refuses.
    pub(crate) fn advice(&self, code: ErrorCode, message: &str) -> Option<String> {
        let topic = self.topic.unwrap_or("TOPIC");
        Some(match code {
            ErrorCode::TopicAlreadyExists => format!("see it: mainstem topic describe {topic}"),
            ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException
                if is_reserved(topic) && !is_internal(topic) =>
            {
                "the node keeps this name for itself: choose another topic".to_owned()
            }
            ErrorCode::UnknownTopicOrPartition => format!(
                "list the topics: mainstem topic list   ·   create it: mainstem topic create {topic}"
            ),
            ErrorCode::InvalidTopicException if is_internal(topic) => {
                "the node writes its internal topics itself: choose another topic".to_owned()
            }
            // A legal name is refused only if it collides with another.
            ErrorCode::InvalidTopicException if self.topic.is_some_and(is_legal_name) => {
                "choose a name that differs in more than letter case, '.' and '_'".to_owned()
            }
            ErrorCode::InvalidTopicException => {
                "use at most 249 letters, digits, '.', '_' and '-'".to_owned()
            }
            ErrorCode::InvalidPartitions => format!(
                "a topic has at least 1 partition, and the number can only grow: mainstem topic alter {topic} --partitions N"
            ),
            ErrorCode::InvalidReplicationFactor => {
                "each replica needs a node of its own   ·   count the nodes: mainstem cluster"
                    .to_owned()
            }
            // `produce` checks the keys of a compacted topic itself, so that leaves the contract.
            ErrorCode::InvalidRecord => {
                format!("see the contract: mainstem topic describe {topic}")
            }
            ErrorCode::PolicyViolation => return of_policy(message, self.topic),
            ErrorCode::InvalidConfig => return self.of_property(message),
            // Brokers use this code for their own properties, but not for those of topics.
            ErrorCode::InvalidRequest if self.scope == PropertyScope::Broker => {
                return self.of_property(message);
            }
            ErrorCode::NonEmptyGroup => "stop its consumers, then try again".to_owned(),
            ErrorCode::GroupIdNotFound => "list the groups: mainstem group list".to_owned(),
            ErrorCode::InvalidRegularExpression => {
                "use a regular expression for the whole id: --pattern \"billing-.*\"".to_owned()
            }
            ErrorCode::ConcurrentTransactions => {
                "its last transaction is still ending: try again".to_owned()
            }
            ErrorCode::MessageTooLarge => format!(
                "raise the topic's limit: mainstem topic alter {topic} --set max.message.bytes=N"
            ),
            ErrorCode::UnknownMemberId => {
                "the group has members: stop its consumers, then try again".to_owned()
            }
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed
            | ErrorCode::TransactionalIdAuthorizationFailed => DENIED.to_owned(),
            ErrorCode::SecurityDisabled => {
                "turn ACLs on: start the node with --secure, or set authorizer.class.name"
                    .to_owned()
            }
            ErrorCode::RequestTimedOut
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::NotEnoughReplicasAfterAppend => NODES_DOWN.to_owned(),
            ErrorCode::KafkaStorageError => {
                "the node's disk is full or failed: read the node's log".to_owned()
            }
            _ => return None,
        })
    }

    fn of_property(&self, message: &str) -> Option<String> {
        let (name, value) = self.rejected(message)?;
        let mut docs = property_docs().filter(|doc| doc.scope == self.scope);
        Some(match docs.find(|doc| doc.name == name) {
            None => unknown_property(name, self.scope),
            Some(doc) if !doc.dynamic => {
                format!("set it when the node starts: mainstem server -o {name}=VALUE")
            }
            Some(_) => in_unit_of(name, value).unwrap_or_else(|| {
                format!("see which values it accepts: mainstem config docs {name}")
            }),
        })
    }

    /// The property that was rejected. If the user typed several, only the message says which one it is.
    fn rejected(&self, message: &str) -> Option<(&'a str, &'a str)> {
        if let [only] = self.properties.as_slice() {
            return Some(*only);
        }
        let properties = self.properties.iter().copied();
        let named = properties.filter(|(name, _)| message.contains(name));
        named.max_by_key(|(name, _)| name.len()) // `local.retention.ms` contains `retention.ms`
    }
}

/// Kafka's rule for the names of topics.
fn is_legal_name(topic: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    topic.len() <= 249 && !["", ".", ".."].contains(&topic) && topic.bytes().all(is_legal)
}

/// What to do if encryption or the login fails.
pub(crate) fn of_security(cause: &SecurityError) -> &'static str {
    match cause {
        SecurityError::NeedsTls => {
            "authenticate: --user NAME --ca FILE   ·   or use a client's properties: --command-config FILE"
        }
        SecurityError::NeedsLogin { .. } => {
            "authenticate: --user NAME   ·   or use a client's properties: --command-config FILE"
        }
        SecurityError::NoTls => {
            "check the port, or leave out --user and --ca   ·   to authenticate without encryption, set security.protocol=SASL_PLAINTEXT in --command-config FILE"
        }
        SecurityError::NoLogin => {
            "check the port, or leave out --user, and SASL in security.protocol"
        }
        SecurityError::Mechanism { .. } => {
            "set sasl.mechanism in --command-config FILE to SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN"
        }
        SecurityError::Login { .. } => {
            "check the name and the password   ·   an admin can set a new one with `user password`"
        }
        SecurityError::Untrusted => {
            "name the cluster's CA certificate: --ca FILE. A node with --secure has it in its data directory, as ca.pem"
        }
        SecurityError::OtherName { .. } => {
            "use one of the certificate's names in --bootstrap and in the node's advertised.listeners"
        }
        SecurityError::ClientCertificate { .. } => {
            "set ssl.keystore.location, or ssl.certificate.location and ssl.key.location, in --command-config FILE"
        }
        SecurityError::Tls { .. } => "check the node's certificate, and this machine's clock",
        SecurityError::Token { .. } => "check the properties sasl.oauthbearer.*",
        SecurityError::Sasl(_) | SecurityError::NotOwnLogin => {
            "check that the address belongs to your cluster"
        }
    }
}

/// What to do about a policy violation. Only the message says which policy it is.
fn of_policy(message: &str, topic: Option<&str>) -> Option<String> {
    let number = |count: usize| thousands(i64::try_from(count).unwrap_or(i64::MAX));
    let create = |topic: &str| {
        // The topic itself takes one record.
        let most = number(RECORDS_PER_REQUEST_MAX - 1);
        format!(
            "a new topic has at most {most} partitions and properties together; create it with fewer, then add the rest: mainstem topic alter {topic} --partitions N"
        )
    };
    let name = topic.unwrap_or("TOPIC");
    Some(match message {
        "Excessively large number of partitions per request." => create(name),
        "Excessively large number of additional partitions per request." => format!(
            "add at most {} partitions at a time: mainstem topic alter {name} --partitions N",
            thousands(i64::from(PARTITIONS_PER_REQUEST_MAX))
        ),
        "Unable to perform excessively large batch operation." => topic.map_or_else(
            || {
                format!(
                    "split the request: it may make at most {} changes",
                    number(RECORDS_PER_REQUEST_MAX)
                )
            },
            create,
        ),
        _ => return None,
    })
}

/// What to do about a property that doesn't exist.
pub(crate) fn unknown_property(name: &str, scope: PropertyScope) -> String {
    let known = property_docs().filter(|doc| doc.scope == scope);
    match nearest(name, known.map(|doc| doc.name)) {
        Some(near) => format!("did you mean \"{near}\"?"),
        None => format!("see all: mainstem config docs --{}", scope.name()),
    }
}

/// Converts a time to the unit of its property. Example: `log.retention.hours=7d` should be 168.
pub(crate) fn in_unit_of(name: &str, value: &str) -> Option<String> {
    let units = [("ms", 1), ("minutes", 60_000), ("hours", 3_600_000)];
    let (unit, milliseconds) = units
        .into_iter()
        .find(|(unit, _)| name.ends_with(&format!(".{unit}")))?;
    if value.parse::<i64>().is_ok() {
        return None; // The unit isn't the problem.
    }
    let number = mainstem_client::when::duration(value).ok()?.as_millis() / milliseconds;
    Some(format!("write it in {unit}: {name}={number}"))
}

#[cfg(test)]
mod tests;
