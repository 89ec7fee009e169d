//! Why a view on Flink waits or fails.

use mainstem_client::stored::StoredValueError;
use mainstem_client::{ClientError, TableError};

#[derive(Debug, thiserror::Error)]
pub(super) enum FlinkError {
    #[error(transparent)]
    Cluster(#[from] ClientError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error("topic {topic} doesn't exist")]
    MissingTopic { topic: String },
    #[error("Flink's {service} can't be reached: {cause}")]
    Unreachable {
        service: &'static str,
        cause: String,
    },
    #[error("Flink's {service} returned status {status}: {cause}")]
    Status {
        service: &'static str,
        status: u16,
        cause: String,
    },
    #[error("the response of Flink's {service} lacks {field}; check its URL")]
    Response {
        service: &'static str,
        field: &'static str,
    },
    #[error("its state can't be read: {0}")]
    Unreadable(#[from] StoredValueError),
    #[error(
        "Flink has no place for checkpoints; set execution.checkpointing.dir for its SQL Gateway"
    )]
    NoCheckpoints,
    #[error("Flink refuses the script: {cause}")]
    Refused { cause: String },
    #[error("job {job} has ended in Flink: {cause}; RESTART continues from its last checkpoint")]
    Ended { job: String, cause: String },
    #[error(
        "Flink has lost job {job} or its checkpoints, and a new job would write rows twice; RESTART if Flink gets the job back, or else drop the view, delete its topic and create it again"
    )]
    Lost { job: String },
    #[error(
        "its state is gone, because topic {topic} was deleted; cancel its job in Flink, drop the view, delete its topic and create it again"
    )]
    StateLost { topic: String },
    #[error("{gap}")]
    Overtaken { gap: String },
    #[error("{objection}")]
    Forbidden { objection: String },
}

impl FlinkError {
    pub(super) fn is_retriable(&self) -> bool {
        matches!(
            self,
            Self::Cluster(_)
                | Self::Table(_)
                | Self::MissingTopic { .. }
                | Self::Unreachable { .. }
                | Self::Status { .. }
                | Self::Response { .. }
        )
    }
}
