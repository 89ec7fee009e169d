//! Decompresses zstd. Each thread keeps its decoder, because a new one allocates its tables and a window of up to megabytes.

use std::cell::Cell;
use std::io;

use zstd::zstd_safe::{DCtx, InBuffer, OutBuffer, ResetDirective, get_error_name};

use crate::limits::KEPT_BUFFER_BYTES_MAX;

/// The first guess of the output's size, as a multiple of the input's. The output doubles from there.
const RATIO_GUESS: usize = 4;

/// Returns false if the output exceeds `limit_bytes`.
pub(super) fn decompress(input: &[u8], limit_bytes: usize, out: &mut Vec<u8>) -> io::Result<bool> {
    thread_local!(static DECODER: Cell<Option<DCtx<'static>>> = const { Cell::new(None) });
    let decoder = DECODER.take().or_else(DCtx::try_create);
    let mut decoder = decoder.ok_or(io::ErrorKind::OutOfMemory)?;
    let fits = decode(&mut decoder, input, limit_bytes, out)?;
    if decoder.sizeof() <= KEPT_BUFFER_BYTES_MAX
        && decoder.reset(ResetDirective::SessionOnly).is_ok()
    {
        DECODER.set(Some(decoder));
    }
    Ok(fits)
}

fn decode(
    decoder: &mut DCtx<'_>,
    input: &[u8],
    limit_bytes: usize,
    out: &mut Vec<u8>,
) -> io::Result<bool> {
    let mut rest = InBuffer::around(input);
    loop {
        let length = out.len();
        if length == out.capacity() {
            let wanted = length.max(input.len().saturating_mul(RATIO_GUESS));
            out.reserve_exact(wanted.min(limit_bytes - length).saturating_add(1));
        }
        let lacking = decoder.decompress_stream(&mut OutBuffer::around_pos(out, length), &mut rest);
        let lacking = lacking.map_err(|code| io::Error::other(get_error_name(code)))?;
        let is_consumed = rest.pos() == input.len();
        if out.len() > limit_bytes || (is_consumed && lacking == 0) {
            return Ok(out.len() <= limit_bytes);
        }
        if is_consumed && out.len() < out.capacity() {
            return Err(io::Error::other("incomplete frame"));
        }
    }
}
