//! IncrementalAlterConfigs (key 44).

use mainstem_metadata::control::incremental_alter_configs;
use mainstem_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use mainstem_protocol::messages::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};

super::config_changes::handler!(
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
    AlterConfigsResourceResponse,
    incremental_alter_configs
);
