//! `mainstem topic undelete`: brings back rows from the trash.

use mainstem_client::load::trash;
use mainstem_client::{Cluster, when};
use mainstem_protocol::ErrorCode;

use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{counted, say};

pub(super) async fn run(
    global: &Global,
    cluster: &Cluster,
    (topic, to): (&str, Option<&str>),
    back: usize,
) -> Result<(), Failure> {
    let (copies, to) = (trash::copies(cluster, topic).await?, to.unwrap_or(topic));
    let count = |number: usize, noun| counted(i64::try_from(number).unwrap_or(i64::MAX), noun);
    let Some(copy) = copies.iter().nth_back(back - 1) else {
        return Err(Failure::No {
            message: format!("the trash has {} of topic {topic}", count(copies.len(), "deletion")),
            hint: Some("it keeps the rows that DROP or CREATE has deleted for a week, but not those of `topic delete`".to_owned()),
        });
    };
    match trash::restore(cluster, topic, copy, to).await {
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
            return Err(Failure::No {
                message: format!("topic {to} has records, or another number of partitions"),
                hint: Some(format!(
                    "choose another topic: mainstem topic undelete {topic} --to {topic}_old"
                )),
            });
        }
        restored => restored?,
    }
    let records = counted(i64::try_from(copy.records).unwrap_or(i64::MAX), "record");
    let age = when::span((when::now_ms() - copy.at_ms).max(0));
    say(
        global,
        &format!("topic {to} has the {records} that {topic} had {age} ago"),
    );
    Ok(())
}
