//! Why a part of a link can't do its work.

use mainstem_client::{ClientError, ReadError, SettingsError};
use mainstem_link::CommandError;
use mainstem_schema::client::ClientError as RegistryError;

#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    #[error("{option} isn't a regular expression: {cause}")]
    Pattern { option: &'static str, cause: String },
    #[error("{property} can't be used: {cause}")]
    Property { property: String, cause: String },
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error("at the source: {0}")]
    Source(ClientError),
    #[error(transparent)]
    Here(ClientError),
    #[error(
        "the source is now the cluster {found}, not {expected}; correct its address: mainstem mirror alter"
    )]
    OtherCluster { found: String, expected: String },
    #[error(transparent)]
    Refused(#[from] CommandError),
    #[error(transparent)]
    Registry(#[from] RegistryError),
    #[error("this node serves no schema registry; start it with --registry HOST:PORT")]
    NoRegistry,
    #[error(
        "version {version} of subject {subject} can't get the id {id}, because this cluster has another schema in its place; permanently delete that one here, and run mainstem mirror resume"
    )]
    SchemaConflict {
        subject: String,
        version: i32,
        id: i64,
    },
    #[error("the references of subject {0} are nested too deeply")]
    References(String),
    #[error("node {0} runs no mirrors; it needs a build with the products")]
    NoMirrors(i32),
    #[error("a standby needs a source with release 0.5 or later on every node")]
    NoStandby,
    #[error("the source has taken over the jobs of this cluster, so add --standby")]
    NeedsStandby,
    #[error("a node's report can't be read: {0}")]
    Report(#[from] serde_json::Error),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Table(#[from] mainstem_client::TableError),
    #[error("it has more than {0} keys")]
    TooManyKeys(usize),
    #[error("it hasn't ended within {0} s")]
    Slow(u64),
}

/// Says on which side a request has failed.
pub(crate) trait Side<T> {
    fn at_source(self) -> Result<T, MirrorError>;
    fn here(self) -> Result<T, MirrorError>;
}

impl<T> Side<T> for Result<T, ClientError> {
    fn at_source(self) -> Result<T, MirrorError> {
        self.map_err(MirrorError::Source)
    }

    fn here(self) -> Result<T, MirrorError> {
        self.map_err(MirrorError::Here)
    }
}
