//! Keeps the sessions of a cluster's HTTP servers in its metadata.

use mainstem_access::{ChangeFuture, SessionChange, SessionStore};
use mainstem_metadata::control::http_sessions;

use crate::leaders::Leaders;

#[derive(Debug)]
pub(super) struct ClusterSessions(pub(super) Leaders);

impl SessionStore for ClusterSessions {
    fn get(&self, key: &str) -> Option<String> {
        http_sessions::get(&self.0.metadata.load(), key).map(ToString::to_string)
    }

    fn all(&self) -> Vec<(String, String)> {
        let image = self.0.metadata.load();
        let all = http_sessions::all(&image);
        all.map(|(key, text)| (key.to_string(), text.to_string()))
            .collect()
    }

    fn change(&self, changes: Vec<(String, SessionChange)>) -> ChangeFuture {
        let (leaders, request) = (self.0.clone(), http_sessions::request(changes));
        let task = self.0.peers.runtime.spawn(async move {
            let peers = Some(&leaders.peers).filter(|it| it.view().leader >= 0)?;
            let response = peers.ask_controller(&request, 1).await.ok();
            response.filter(|it| it.responses.is_empty())?;
            leaders.catch_up().await
        });
        Box::pin(async { matches!(task.await, Ok(Some(()))) })
    }
}
