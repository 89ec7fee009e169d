//! Errors of commands. Each has a line that says what failed and why, a line that says what to do, and an exit code.

use std::io::Write;
use std::process::ExitCode;

use mainstem_broker::StartError;
use mainstem_client::ClientError;
use mainstem_terminal::TerminalError;
use mainstem_terminal::streams::{note, stderr, stderr_is_terminal};

use crate::advice::{Asked, NODES_DOWN, of_security};
use crate::defaults::BOOTSTRAP;

/// Why a command failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The command ran, but the request was rejected or the check failed.
    No {
        message: String,
        hint: Option<String>,
    },
    /// Wrong usage.
    Use {
        message: String,
        hint: Option<String>,
    },
    /// The cluster cannot be reached.
    Unreachable {
        message: String,
        hint: String,
        /// The node that has refused the connection.
        address: Option<String>,
    },
    /// A comparison found differences, or a check says no. That is its output, so this has no message.
    Different,
    /// Ctrl-C.
    Interrupted,
    /// The reader of the output has closed the pipe. This isn't reported.
    PipeClosed,
}

impl Failure {
    pub(crate) fn no(message: impl Into<String>) -> Self {
        Self::No {
            message: message.into(),
            hint: None,
        }
    }

    pub(crate) fn with_hint(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::No {
            message: message.into(),
            hint: Some(hint.into()),
        }
    }

    pub(crate) fn usage(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Use {
            message: message.into(),
            hint: Some(hint.into()),
        }
    }

    /// A request to the cluster failed. The advice mentions the names in `asked`.
    pub(crate) fn of_request(error: &ClientError, asked: &Asked<'_>) -> Self {
        let message = error.to_string();
        match error {
            ClientError::Connect { address, .. } => Self::Unreachable {
                message,
                hint: start_hint(address),
                address: Some(address.clone()),
            },
            ClientError::Lost { .. } | ClientError::Timeout { .. } => {
                let hint =
                    "the node may be overloaded, stopping or in a network partition: try again, name another, or read its log or /readyz".to_owned();
                Self::Unreachable {
                    message,
                    hint,
                    address: None,
                }
            }
            ClientError::Security { cause, .. } => Self::Unreachable {
                address: None,
                message,
                hint: of_security(cause).to_owned(),
            },
            ClientError::Refused {
                code,
                message: reason,
                ..
            } => Self::No {
                message,
                hint: asked.advice(*code, reason),
            },
            _ => Self::no(message),
        }
    }

    /// Adds what happened before the failure, in front of the advice. Does nothing for wrong usage, because then nothing has happened.
    pub(crate) fn after(mut self, history: &str) -> Self {
        match &mut self {
            Self::Unreachable { hint, .. } => *hint = format!("{history}   ·   {hint}"),
            Self::No { hint, .. } => {
                *hint = Some(match hint.take() {
                    Some(advice) => format!("{history}   ·   {advice}"),
                    None => history.to_owned(),
                });
            }
            Self::Use { .. } | Self::Different | Self::Interrupted | Self::PipeClosed => {}
        }
        self
    }

    /// The operating system reported an error.
    pub(crate) fn system(error: std::io::Error) -> Self {
        if error.kind() == std::io::ErrorKind::BrokenPipe {
            Self::PipeClosed
        } else {
            Self::no(error.to_string())
        }
    }

    /// The message, the hint and the exit code. Without a message, nothing is printed.
    pub(crate) fn parts(self) -> (Option<String>, Option<String>, ExitCode) {
        match self {
            Self::No { message, hint } => (Some(message), hint, ExitCode::from(1)),
            Self::Use { message, hint } => (Some(message), hint, ExitCode::from(2)),
            Self::Unreachable { message, hint, .. } => {
                (Some(message), Some(hint), ExitCode::from(3))
            }
            Self::Different => (None, None, ExitCode::from(1)),
            Self::Interrupted => (None, None, ExitCode::from(130)),
            Self::PipeClosed => (None, None, ExitCode::SUCCESS),
        }
    }

    /// Logs the failure, for a node that logs JSON. Returns the exit code.
    pub(crate) fn log(self) -> ExitCode {
        let (message, hint, code) = self.parts();
        if let Some(message) = message {
            tracing::error!(hint, "{message}");
        }
        code
    }

    /// Prints the failure. Returns the exit code.
    pub(crate) fn report(self) -> ExitCode {
        let (message, hint, code) = self.parts();
        let Some(message) = message else {
            return code;
        };
        let label = if crate::colour::colours(stderr_is_terminal()) {
            "\x1b[1;31merror:\x1b[0m"
        } else {
            "error:"
        };
        let mut out = stderr();
        let _ = write!(out.verbatim(), "{label} "); // it never fails
        note(&message);
        if let Some(hint) = hint {
            note(&format!("  {hint}"));
        }
        code
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self::of_request(&error, &Asked::default())
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::system(error)
    }
}

impl From<TerminalError> for Failure {
    fn from(mistake: TerminalError) -> Self {
        match mistake {
            TerminalError::No { message, hint } => Self::No { message, hint },
            error @ TerminalError::Record { .. } => error.counting("line").into(),
            TerminalError::Use { message, hint } => Self::usage(message, hint),
            TerminalError::Request { error, topic } => Self::of_request(
                &error,
                &topic.as_deref().map(Asked::topic).unwrap_or_default(),
            ),
            #[cfg(feature = "products")]
            TerminalError::Registry(error) => error.into(),
            TerminalError::System(error) => Self::system(error),
        }
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        let hint = match &error {
            StartError::Listen { .. } => {
                "choose another address: --listen HOST:PORT for Kafka clients, --http HOST:PORT for /metrics, --cluster-listen HOST:PORT for other nodes"
            }
            StartError::Cluster(error) => cluster_hint(error),
            StartError::NoBucket { .. } => {
                "name that bucket: --bucket URL   ·   or download the records of a single node: mainstem storage recall"
            }
            StartError::Unfinished { .. } => "run that command again",
            StartError::DataDir(mainstem_broker::DataDirError::Dir(
                mainstem_broker::LogDirError::Locked { .. },
            )) => "stop that node, or choose another directory: --data-dir DIR",
            StartError::DataDir(mainstem_broker::DataDirError::OtherNode { .. }) => {
                "start the node with the id of this directory: -o node.id=N   ·   or choose another directory: --data-dir DIR"
            }
            StartError::DataDir(mainstem_broker::DataDirError::Journal(_)) => {
                "the journal is kept, because it may have the only copy of some records; read more: docs/guarantees.md#the-journal"
            }
            StartError::DataDir(_) => {
                "nothing was changed: check the directory, or choose another: --data-dir DIR"
            }
            StartError::Metadata(_) | StartError::Apply(_) => {
                "nothing was changed: copy the directory before you repair it"
            }
            StartError::Properties(_) => {
                "see how listeners are written: mainstem config docs listeners"
            }
            StartError::Tls { .. } => {
                "check the ssl.* properties (docs/security/tls.md)   ·   or let the node make its certificates: --secure"
            }
            StartError::Thread { .. } => "the limit of threads is reached; raise it: ulimit -u",
        };
        Self::with_hint(error.to_string(), hint)
    }
}

fn cluster_hint(error: &mainstem_broker::ClusterError) -> &'static str {
    use mainstem_broker::ClusterError;
    match error {
        ClusterError::LoneData { .. } | ClusterError::TwoLone { .. } => {
            "choose an empty directory: --data-dir DIR   ·   or run this one alone, without --cluster"
        }
        ClusterError::NotAlone { .. } => "add the cluster's list: --cluster HOST,HOST,HOST",
        ClusterError::OtherList { .. } | ClusterError::TwoClusters { .. } => {
            "give every node the same list: --cluster HOST,HOST,HOST"
        }
        ClusterError::SameNode { .. } => {
            "list each node once, and give each its own, empty data directory"
        }
        ClusterError::SameId { .. } => "leave node.id out, and the cluster chooses it",
        ClusterError::Cloned { .. } => {
            "start this node with an empty directory, and it copies what it needs: --data-dir DIR"
        }
        ClusterError::Thread(_) => {
            "the limit of threads or files is reached; raise it: ulimit -u, ulimit -n"
        }
        ClusterError::Config(mainstem_broker::ClusterConfigError::NoKey) => {
            "make one, once: mainstem cluster key > cluster.key   ·   give it to every node: --cluster-key cluster.key"
        }
        ClusterError::Config(_)
        | ClusterError::Unlisted
        | ClusterError::NoVoter { .. }
        | ClusterError::Dir(_)
        | ClusterError::File { .. }
        | ClusterError::NotAdmitted(_)
        | ClusterError::NotRegistered(_)
        | ClusterError::Store(_)
        | ClusterError::Halted(_) => "read more: docs/cluster.md",
    }
}

/// Replaces the advice to start a node, if the cluster named the address and the user didn't. A standalone node there would do harm.
pub(crate) fn hint_for_member(hint: &str, address: &str, bootstrap: &str) -> Option<String> {
    (address != bootstrap).then(|| hint.replace(&start_there(address), NODES_DOWN))
}

fn start_there(address: &str) -> String {
    format!("start a node there: mainstem server --listen {address}")
}

/// What to do if nothing listens at an address.
fn start_hint(address: &str) -> String {
    let is_local = ["127.", "localhost:", "[::1]:"]
        .iter()
        .any(|local| address.starts_with(local));
    match address {
        BOOTSTRAP => {
            "start a node: mainstem server   ·   or name another one: --bootstrap HOST:PORT"
                .to_owned()
        }
        _ if is_local => start_there(address),
        _ => "check the address, and that a node is running there".to_owned(),
    }
}
