//! What the port needs from its node.

use mainstem_access::Rights;
use mainstem_client::ClusterOptions;
use mainstem_sql::{Files, Session};
use mainstem_web::Gate;

pub struct PsqlOptions {
    /// The node's own login.
    pub cluster: ClusterOptions,
    /// Where queries may read lakes.
    pub files: Files,
    pub gate: Gate,
}

impl PsqlOptions {
    pub(crate) fn session(&self, rights: Rights) -> Session {
        let directory = std::env::current_dir().unwrap_or_default();
        Session::for_user(self.cluster.clone(), directory, self.files.clone(), rights)
    }
}
