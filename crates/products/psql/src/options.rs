//! What the port needs from its node.

use std::sync::Arc;

use mainstem_access::Permissions;
use mainstem_child::{Child, Parent};
use mainstem_client::ClusterOptions;
use mainstem_sql::{Files, Session};
use mainstem_web::HttpAuthenticator;
use tokio::sync::watch;

pub struct PsqlOptions {
    /// The process that runs [`crate::PsqlSessions`].
    pub queries: Child,
    /// Gets a value after each change of a right.
    pub metadata_changes: watch::Receiver<()>,
    pub gate: HttpAuthenticator,
}

pub(crate) struct SessionOptions {
    /// The node's own login.
    pub(crate) cluster: ClusterOptions,
    /// Where queries may read lakes.
    pub(crate) files: Files,
    pub(crate) node: Arc<Parent>,
}

impl SessionOptions {
    pub(crate) fn session(&self, rights: Permissions) -> Session {
        let directory = std::env::current_dir().unwrap_or_default();
        Session::for_user(self.cluster.clone(), directory, self.files.clone(), rights)
    }
}
