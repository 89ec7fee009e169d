//! Writes responses in the order of their requests.
//!
//! Invariant: at most [`REQUESTS_IN_FLIGHT`] requests are in flight on a connection. No request is handled while [`RESPONSE_BYTES_MAX`] bytes of
//! responses wait to be written.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use mainstem_protocol::{Chunk, Chunks};
use mainstem_security::tls::ServerStream;
use mainstem_storage::StoredBatches;
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::TcpStream;

use super::eviction::Evicted;
use super::transport::Transport;
use super::turn::Turn;
use crate::guard::memory::{Charge, Memory};
use crate::guard::response_budget::ResponseBudget;
use crate::handlers::RequestError;
use crate::handlers::context::Boxed;
use crate::limits::{
    FRAME_SMALL_BYTES, GRACE_CHECK, REQUESTS_IN_FLIGHT, RESPONSE_BYTES_MAX, RESPONSE_RATE_MIN,
    TLS_STEP_BYTES,
};

/// Chunks per write call.
const WRITE_CHUNKS: usize = 64;
/// Unused bytes before a step. rustls copies it to just after a header of 5 bytes, and both buffers start at a page. On AMD's Zen 3, a copy to
/// a few bytes further within a page is 20 times slower, and costs more than the cipher.
const STEP_PADDING: usize = 256;

/// A response, with the memory charged for it and its request.
pub(super) enum Response {
    Ready(Chunks, Charge),
    /// Also has the budget that the response is built with.
    Pending(
        Boxed<Result<Chunks, RequestError>>,
        Charge,
        Arc<ResponseBudget>,
    ),
}

/// The responses of one connection that aren't written yet, in the order of their requests.
#[derive(Default)]
pub(super) struct ResponseQueue {
    responses: VecDeque<Response>,
    /// Whether a response was pending since the queue was last empty.
    has_waited: bool,
}

/// Responses that are written together, with the memory charged for them and their requests.
#[derive(Default)]
pub(super) struct ReadyResponses {
    pub(super) chunks: Chunks,
    pub(super) charges: Vec<Charge>,
    /// The next request was rejected, so the connection closes after this write.
    pub(super) error: Option<RequestError>,
}

/// Why a response wasn't written.
#[derive(Debug, thiserror::Error)]
pub(super) enum WriteError {
    #[error(transparent)]
    Slow(#[from] Evicted),
    #[error(transparent)]
    Socket(#[from] std::io::Error),
}

impl ResponseQueue {
    pub(super) fn push(&mut self, response: Response) {
        self.has_waited = self.has_waited() || matches!(response, Response::Pending(..));
        self.responses.push_back(response);
    }

    /// Whether some request may run or finish long after it has arrived.
    pub(super) fn has_waited(&self) -> bool {
        self.has_waited && !self.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.responses.is_empty()
    }

    /// Whether another request may be handled before more responses are written.
    pub(super) fn has_room(&self) -> bool {
        let unwritten = self.responses.iter().map(|response| match response {
            Response::Ready(chunks, _) => chunks.len(),
            Response::Pending(..) => 0,
        });
        self.responses.len() < REQUESTS_IN_FLIGHT && unwritten.sum::<usize>() < RESPONSE_BYTES_MAX
    }

    /// Evicts the peer if its request continued without room and has kept others from doing the same for too long. Returns true while such a request
    /// is in flight.
    ///
    /// The time in which the node builds a response doesn't count. Otherwise a busy node would close connections because it is slow itself.
    pub(super) fn check_permits(&mut self) -> Result<bool, Evicted> {
        // Only the first response is built. The others wait for it.
        let first = self.responses.front();
        let is_building =
            matches!(first, Some(Response::Pending(_, _, budget)) if budget.is_building());
        let mut has_permit = false;
        for response in &mut self.responses {
            let Response::Pending(_, charge, _) = response else {
                continue;
            };
            if is_building {
                charge.restart_permit();
            }
            if let Some(since) = charge.blocks_others_since() {
                Evicted::check(1, 0, since.elapsed())?;
            }
            has_permit |= charge.has_permit();
        }
        Ok(has_permit)
    }

    /// Takes ready responses from the front until they reach [`FRAME_SMALL_BYTES`]. Small responses are written together, because each write wakes
    /// the client.
    pub(super) async fn take_ready(&mut self) -> ReadyResponses {
        let mut ready = ReadyResponses::default();
        while ready.chunks.len() < FRAME_SMALL_BYTES
            && let Some(Response::Ready(chunks, charge)) = self
                .responses
                .pop_front_if(|response| matches!(response, Response::Ready(..)))
        {
            ready.chunks.append(chunks);
            ready.charges.push(charge);
            if ready.chunks.len() < FRAME_SMALL_BYTES {
                // One sync completes many requests, so the next response may be ready too. Don't wait for it.
                let next = std::future::poll_fn(|cx| Poll::Ready(self.poll_front(cx))).await;
                if let Poll::Ready(Err(error)) = next {
                    ready.error = Some(error);
                    break;
                }
            }
        }
        ready
    }

    /// Waits until the first response is ready. Only that one is polled, so the others hold no record bytes yet.
    pub(super) async fn front_ready(&mut self) -> Result<(), RequestError> {
        std::future::poll_fn(|cx| self.poll_front(cx)).await
    }

    fn poll_front(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), RequestError>> {
        let chunks = match self.responses.front_mut() {
            Some(Response::Pending(future, ..)) => match future.as_mut().poll(cx) {
                Poll::Ready(chunks) => chunks?,
                Poll::Pending => return Poll::Pending,
            },
            Some(Response::Ready(..)) => return Poll::Ready(Ok(())),
            None => return Poll::Pending,
        };
        if let Some(Response::Pending(_, mut charge, _)) = self.responses.pop_front() {
            charge.add(chunks.memory_bytes());
            self.responses.push_front(Response::Ready(chunks, charge));
        }
        Poll::Ready(Ok(()))
    }
}

/// Writes the chunks in as few system calls as possible. Fails if the peer accepts nothing for `idle`, or if it's slower than [`RESPONSE_RATE_MIN`]
/// while memory is short.
pub(super) async fn write_responses(
    stream: &mut Transport,
    turn: &mut Turn,
    chunks: Chunks,
    memory: &Arc<Memory>,
    idle: Duration,
) -> Result<(), WriteError> {
    let has_tls = matches!(stream, Transport::Tls(_));
    // One step from a file, and its encrypted copy.
    let _steps = has_tls.then(|| memory.charge(2 * chunks.len().min(TLS_STEP_BYTES)));
    let mut unwritten = Unwritten {
        chunks: chunks.into_vec().into(),
        sent_of_first: 0,
        step: Vec::new(),
        sent_of_step: 0,
        needs_flush: has_tls,
    };
    let since = Instant::now();
    let (mut total, mut last) = (0, since);
    while !unwritten.chunks.is_empty() || unwritten.needs_flush {
        if memory.is_short() {
            Evicted::check(RESPONSE_RATE_MIN, total, since.elapsed())?;
        }
        let written =
            match tokio::time::timeout(GRACE_CHECK.min(idle), unwritten.write(stream)).await {
                Ok(written) => written?,
                Err(_) if last.elapsed() >= idle => {
                    return Err(WriteError::Socket(std::io::ErrorKind::TimedOut.into()));
                }
                Err(_) => continue,
            };
        if written == 0 && !unwritten.chunks.is_empty() {
            return Err(WriteError::Socket(std::io::ErrorKind::WriteZero.into()));
        }
        turn.count(written);
        turn.give_way().await;
        total += written;
        last = Instant::now();
        unwritten.advance(written);
    }
    Ok(())
}

/// The part of the responses that isn't written yet.
struct Unwritten {
    chunks: VecDeque<Chunk>,
    sent_of_first: usize,
    /// With TLS: the part of the stored batches at the front that was read last, after [`STEP_PADDING`].
    step: Vec<u8>,
    sent_of_step: usize,
    /// TLS may hold encrypted bytes that the socket hasn't taken yet.
    needs_flush: bool,
}

impl Unwritten {
    /// Writes either the chunks in memory at the front, or the stored batches there. Nothing is lost if the caller stops waiting.
    async fn write(&mut self, stream: &mut Transport) -> std::io::Result<usize> {
        match stream {
            Transport::Plain(stream) => self.write_plain(stream).await,
            Transport::Tls(tls) => self.write_encrypted(&mut tls.stream).await,
        }
    }

    /// Makes one system call.
    async fn write_plain(&self, stream: &mut TcpStream) -> std::io::Result<usize> {
        let Some(batches) = stored_at_front(&self.chunks)? else {
            return stream.write_vectored(&self.in_memory()).await;
        };
        let send = || batches.send(self.sent_of_first, &*stream);
        stream.async_io(Interest::WRITABLE, send).await
    }

    async fn write_encrypted(&mut self, stream: &mut ServerStream) -> std::io::Result<usize> {
        if self.chunks.is_empty() {
            stream.flush().await?;
            self.needs_flush = false;
            return Ok(0);
        }
        let Some(batches) = stored_at_front(&self.chunks)? else {
            return stream.write_vectored(&self.in_memory()).await;
        };
        if self.sent_of_step == self.step.len() {
            let left = batches.len() - self.sent_of_first;
            self.step.resize(STEP_PADDING + left.min(TLS_STEP_BYTES), 0);
            batches.read_at(self.sent_of_first, self.step.split_at_mut(STEP_PADDING).1)?;
            self.sent_of_step = STEP_PADDING;
        }
        let unsent = self.step.get(self.sent_of_step..).unwrap_or_default();
        let written = stream.write(unsent).await?;
        self.sent_of_step += written;
        Ok(written)
    }

    /// The unwritten bytes of the chunks in memory at the front.
    fn in_memory(&self) -> Vec<IoSlice<'_>> {
        let in_memory = self.chunks.iter().map_while(|chunk| match chunk {
            Chunk::Memory(bytes) => Some(&**bytes),
            Chunk::Stored(_) => None,
        });
        let mut sent = self.sent_of_first;
        in_memory
            .take(WRITE_CHUNKS)
            .map(|bytes| IoSlice::new(bytes.get(std::mem::take(&mut sent)..).unwrap_or_default()))
            .collect()
    }

    fn advance(&mut self, written: usize) {
        self.sent_of_first += written;
        while let Some(first) = self.chunks.front()
            && self.sent_of_first >= first.len()
        {
            self.sent_of_first -= first.len();
            self.chunks.pop_front();
        }
    }
}

fn stored_at_front(chunks: &VecDeque<Chunk>) -> std::io::Result<Option<&StoredBatches>> {
    let Some(Chunk::Stored(stored)) = chunks.front() else {
        return Ok(None);
    };
    let elsewhere = || std::io::Error::other("can't send batches that aren't in a file");
    stored.place().map(Some).ok_or_else(elsewhere)
}

#[cfg(test)]
mod tests {
    //! Which responses are written together.

    use std::sync::Arc;

    use mainstem_protocol::Encoder;

    use super::*;
    use crate::limits::RESPONSE_MEMORY_SMALL;

    fn response(bytes: usize) -> Chunks {
        let mut encoder = Encoder::new();
        for _ in 0..bytes {
            encoder.put_i8(7);
        }
        encoder.finish()
    }

    fn pending(
        what: impl Future<Output = Result<Chunks, RequestError>> + Send + 'static,
    ) -> Response {
        let memory = Arc::new(Memory::new(-1));
        let budget = Arc::new(ResponseBudget::new(&memory));
        Response::Pending(Box::pin(what), memory.charge(0), budget)
    }

    /// The length of each write until a response isn't ready, and how many requests were rejected.
    async fn lengths(responses: Vec<Response>) -> (Vec<usize>, usize) {
        let mut queue = ResponseQueue::default();
        responses.into_iter().for_each(|it| queue.push(it));
        let (mut lengths, mut rejected) = (Vec::new(), 0);
        loop {
            let ready = queue.take_ready().await;
            if ready.charges.is_empty() {
                return (lengths, rejected);
            }
            lengths.push(ready.chunks.len());
            rejected += usize::from(ready.error.is_some());
        }
    }

    #[tokio::test]
    async fn small_ready_responses_are_written_together() {
        let ready = |bytes| {
            let memory = Arc::new(Memory::new(-1));
            Response::Ready(response(bytes), memory.charge(bytes))
        };
        let soon = |bytes| pending(async move { Ok(response(bytes)) });
        let never = || pending(std::future::pending());
        let rejected = || pending(async { Err(RequestError::Api { key: 99 }) });
        let large = FRAME_SMALL_BYTES;
        assert_eq!(lengths(vec![never(), ready(1)]).await, (vec![], 0));
        let small = vec![ready(1), soon(2), soon(3), never(), soon(4)];
        assert_eq!(lengths(small).await, (vec![6], 0));
        let mixed = vec![ready(large), soon(1), soon(large), soon(2)];
        assert_eq!(lengths(mixed).await, (vec![large], 0));
        // Responses before a rejected request are still written.
        assert_eq!(lengths(vec![ready(1), rejected()]).await, (vec![1], 1));
    }

    #[tokio::test]
    async fn the_time_that_the_node_needs_does_not_count_against_the_peer() {
        let memory = Arc::new(Memory::new(1));
        let _others = memory.charge(1);
        let charge = memory.charge(0).with_permit(memory.room_or_permit().await);
        let waiting = memory.clone();
        let _waiter = tokio::spawn(async move { waiting.room_or_permit().await });
        tokio::task::yield_now().await;
        let budget = Arc::new(ResponseBudget::new(&memory));
        let future = Box::pin(std::future::pending());
        let mut queue = ResponseQueue::default();
        queue.push(Response::Pending(future, charge, budget.clone()));
        let mut counts_since = || {
            assert!(queue.check_permits().expect("it isn't evicted yet"));
            match queue.responses.front_mut() {
                Some(Response::Pending(_, charge, _)) => charge.blocks_others_since(),
                _ => None,
            }
        };
        let began = counts_since();
        assert!(began.is_some());
        assert_eq!(counts_since(), began);
        assert!(budget.take(RESPONSE_MEMORY_SMALL + 1).await);
        let built = counts_since();
        assert!(built > began);
        budget.pause();
        assert_eq!(counts_since(), built);
    }
}
