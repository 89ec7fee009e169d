//! Puts dead letters back into their topics, each one once.
//!
//! The progress moves in the transaction that writes the records. It is in a compacted topic, because a group's offsets expire after a week and
//! dead letters don't.

mod mailbox;

use mainstem_client::{
    ClientError, NewRecord, Outcome, ReadError, Record, TransactionError, TransactionalWriter,
    WriterOptions,
};
use mainstem_protocol::Str;

pub use crate::letters::{Envelope, Owner};
use crate::log::Place;
pub use mailbox::{Mailbox, Marks, Reading};

/// Stores how far the letters of one owner in one mailbox are put back.
pub trait Progress {
    type Error: From<ClientError> + From<ReadError> + From<TransactionError>;

    /// All redrives that share this progress must use the same id.
    fn transactional_id(&self) -> &str;

    fn topic(&self) -> &Str;

    /// Reads the topic up to its latest offset. The last stable offset could hide a commit behind somebody else's open transaction.
    fn read(&self) -> impl Future<Output = Result<Marks, Self::Error>> + Send;

    /// The key and the value that store the next offset of a partition.
    fn entry(&self, partition: i32, next: i64) -> (String, String);
}

#[derive(Debug, Default)]
pub struct Redriven {
    pub records: u64,
    /// Letters of other owners, and those without an [origin](Mailbox::origin).
    pub skipped: u64,
}

/// Redrives the letters in a mailbox. A record that fails again gets a new letter, which waits for the next call.
///
/// Don't cancel it: an abandoned transaction holds back all readers of the topics until it times out.
pub async fn redrive<P: Progress>(
    mailbox: &Mailbox,
    owner: Owner<'_>,
    progress: &P,
) -> Result<Redriven, P::Error> {
    // The claim ends any other redrive, so the progress is final afterwards.
    let mut writer = TransactionalWriter::claim(
        &mailbox.cluster,
        progress.transactional_id(),
        WriterOptions::default(),
    )
    .await?;
    let done = copy(mailbox, owner, progress, &mut writer).await;
    if done.is_err()
        && let Err(error) = writer.abort().await
    {
        tracing::debug!(%error, "can't abort a redrive");
    }
    done
}

async fn copy<P: Progress>(
    mailbox: &Mailbox,
    owner: Owner<'_>,
    progress: &P,
    writer: &mut TransactionalWriter,
) -> Result<Redriven, P::Error> {
    let (mut reading, mut done) = (mailbox.read(&progress.read().await?), Redriven::default());
    if mailbox.paces_itself && !reading.has_ended() {
        // Only a response tells what is left of earlier throttle times. Without it, each new redrive would get a transaction for free.
        commit(&reading, progress, writer).await?;
    }
    while let Some(letters) = reading.next().await? {
        if mailbox.paces_itself && !letters.is_empty() {
            // No transaction is open now. One that waited would time out.
            mailbox.cluster.wait_for_quota().await;
        }
        for letter in letters {
            let envelope = Envelope::of(&letter);
            let Some(place) = mailbox
                .origin(&envelope)
                .filter(|_| envelope.owner == Some(owner))
            else {
                done.skipped += 1;
                continue;
            };
            put_back(writer, &letter, place).await?;
            done.records += 1;
        }
        commit(&reading, progress, writer).await?;
    }
    Ok(done)
}

/// Adds the progress to the transaction, and commits it.
async fn commit<P: Progress>(
    reading: &Reading<'_>,
    progress: &P,
    writer: &mut TransactionalWriter,
) -> Result<(), P::Error> {
    for (partition, next) in reading.reached() {
        let (key, value) = progress.entry(partition, next);
        drop(
            writer
                .append(NewRecord::new(
                    progress.topic(),
                    Some(key.as_bytes()),
                    Some(value.as_bytes()),
                ))
                .await?,
        );
    }
    match writer.commit().await {
        Outcome::Committed => Ok(()),
        Outcome::Aborted(error) => Err(error.into()),
        Outcome::Unknown(error) => Err(error.into()),
    }
}

async fn put_back(
    writer: &mut TransactionalWriter,
    letter: &Record,
    (topic, partition): Place,
) -> Result<(), TransactionError> {
    let headers = letter
        .headers
        .iter()
        .filter(|(name, _)| !Envelope::includes(name));
    let headers: Vec<_> = headers
        .map(|(name, value)| (&name[..], value.as_deref()))
        .collect();
    let (key, value) = (letter.key.as_deref(), letter.value.as_deref());
    let record = NewRecord {
        topic: &topic,
        partition: Some(partition),
        timestamp: letter.timestamp,
        key,
        value,
        headers: &headers,
    };
    drop(writer.append(record).await?); // the commit reports what isn't stored
    Ok(())
}
