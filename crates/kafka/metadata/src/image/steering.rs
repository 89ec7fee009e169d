//! Reads the properties of [`cluster`].

use std::collections::BTreeSet;
use std::str::FromStr;

use super::{ConfigResource, MetadataImage};
use crate::config::cluster::{self, LEAVING};

impl MetadataImage {
    /// The value for all nodes, else the default.
    pub fn cluster_value<T: FromStr>(&self, name: &str) -> Option<T> {
        let default = || cluster::default(name)?.parse().ok();
        self.parsed(&ConfigResource::ALL_BROKERS, name)
            .or_else(default)
    }

    /// The value of one node, else that of the cluster.
    pub fn copy_rate(&self, node_id: i32, name: &str) -> Option<u64> {
        self.parsed(&ConfigResource::broker(node_id), name)
            .or_else(|| self.cluster_value(name))
    }

    /// The nodes that are being removed.
    pub fn leaving(&self) -> BTreeSet<i32> {
        cluster::ids(&self.cluster_value::<String>(LEAVING).unwrap_or_default())
    }

    fn parsed<T: FromStr>(&self, resource: &ConfigResource, name: &str) -> Option<T> {
        let text = self.config(resource)?.get(name)?;
        text.trim().to_ascii_lowercase().parse().ok()
    }
}
