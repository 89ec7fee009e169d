//! One worker with its REST API.

use std::sync::Arc;

use futures::future::BoxFuture;
use mainstem_access::{Permissions, Surface};
use mainstem_plugin::Connector;
use mainstem_security::Site;
use mainstem_stdx::lock;
use mainstem_web::Limits;
use tokio::net::TcpListener;

use crate::kept::{DeclaredConnectors, KeptTask};
use crate::metrics::TaskMetrics;
use crate::options::ConnectOptions;
use crate::readable::{self, ReadableConnector};
use crate::service::Service;
use crate::worker::Connectors;

/// A worker of Connect. Clones share it.
#[derive(Clone)]
pub struct Connect(Arc<Service>);

impl Connect {
    pub fn new(options: ConnectOptions) -> Self {
        let site = Site::read(&options.files);
        Self::at(site, options)
    }

    /// A worker on a node of a cluster. A connector with local files stays on the machine where it was created.
    pub fn at(site: Site, options: ConnectOptions) -> Self {
        Self(Arc::new(Service::new(options, site)))
    }

    /// Serves the REST API and runs tasks until `stop` completes. Then it ends the tasks, so that other workers take over at once.
    #[inline] // see `rest::router`
    pub fn serve<'a>(
        &'a self,
        listener: TcpListener,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, std::io::Result<()>> {
        self.serve_routes(crate::rest::router(self.0.clone()), listener, stop)
    }

    #[inline(never)]
    fn serve_routes<'a>(
        &'a self,
        router: axum::Router,
        listener: TcpListener,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, std::io::Result<()>> {
        Box::pin(async move {
            self.0.runtime.get_or_init(tokio::runtime::Handle::current);
            let gate = self.0.options.gate.clone();
            let serving = async {
                tokio::select! {
                    served = mainstem_web::serve(listener, router, Limits::default(), gate, Surface::Connect) => served,
                    never = Box::pin(crate::upkeep::run(&self.0)) => match never {},
                    () = stop => Ok(()),
                }
            };
            Connectors::worker(self.0.clone()).run_until(serving).await
        })
    }

    /// Creates, changes and deletes the connectors that the nodes keep. Returns the names that users' connectors have taken.
    pub async fn keep(
        &self,
        kept: &DeclaredConnectors,
    ) -> Result<Vec<String>, impl std::error::Error + use<>> {
        kept.store(&self.0).await
    }

    /// The dead letters of a connector that are neither redriven nor dismissed.
    pub async fn waiting_letters(
        &self,
        connector: &str,
    ) -> Result<u64, impl std::error::Error + use<>> {
        crate::kept::waiting_letters(&self.0, connector).await
    }

    /// The tasks of those connectors that run on this worker.
    pub async fn kept_tasks(
        &self,
        kept: &DeclaredConnectors,
    ) -> Result<Vec<KeptTask>, impl std::error::Error + use<>> {
        kept.tasks(&self.0).await
    }

    /// The connectors of one class whose topics a caller may read. Any thread may call this.
    pub async fn readable(
        &self,
        class: &Connector,
        rights: &Permissions,
    ) -> Result<Vec<ReadableConnector>, impl std::error::Error + use<>> {
        readable::find(&self.0, class, rights).await
    }

    /// The figures of this worker's tasks, for the connectors that a caller may see.
    pub fn metrics(&self, rights: &Permissions) -> Vec<TaskMetrics> {
        let mut tasks = lock(&self.0.metrics).clone();
        tasks.retain(|task| task.is_visible(rights));
        tasks
    }
}
