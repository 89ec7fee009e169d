//! Memory for queries. One that needs more fails by itself, and the node goes on.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::{FairSpillPool, GreedyMemoryPool};
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};

use crate::limits::{QUERY_MEMORY, VIEW_MEMORY};

/// For the plans of a view. They can't use the disk, because that needs tasks.
pub(crate) fn for_view() -> Result<Arc<RuntimeEnv>> {
    let disk = DiskManagerBuilder::default().with_mode(DiskManagerMode::Disabled);
    RuntimeEnvBuilder::new()
        .with_memory_pool(Arc::new(GreedyMemoryPool::new(VIEW_MEMORY)))
        .with_disk_manager_builder(disk)
        .build_arc()
}

/// For a query that runs once. Large sorts use temporary files.
pub(crate) fn for_query() -> Result<Arc<RuntimeEnv>> {
    RuntimeEnvBuilder::new()
        .with_memory_pool(Arc::new(FairSpillPool::new(QUERY_MEMORY)))
        .build_arc()
}
