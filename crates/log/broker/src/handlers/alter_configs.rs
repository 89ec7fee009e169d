//! AlterConfigs (key 33).

use mainstem_metadata::control::alter_configs;
use mainstem_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use mainstem_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse};

super::config_changes::handler!(
    handle,
    AlterConfigsRequest,
    AlterConfigsResponse,
    AlterConfigsResourceResponse,
    alter_configs
);
