//! Frames on a connection to a child: a kind, a length of four bytes, and a body.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::limits::FRAME_BYTES_MAX;

pub async fn write(to: &mut (impl AsyncWrite + Unpin), kind: u8, body: &[u8]) -> io::Result<()> {
    let length = checked(u32::try_from(body.len()).unwrap_or(u32::MAX))?;
    to.write_all(&[&[kind][..], &length.to_be_bytes(), body].concat())
        .await
}

/// Never reads ahead, so another protocol can follow.
pub async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let mut header = [0; 5];
    from.read_exact(&mut header).await?;
    let [kind, length @ ..] = header;
    let mut body = vec![0; checked(u32::from_be_bytes(length))? as usize];
    from.read_exact(&mut body).await?;
    Ok((kind, body))
}

fn checked(length: u32) -> io::Result<u32> {
    match length <= FRAME_BYTES_MAX {
        true => Ok(length),
        false => Err(io::Error::other(format!(
            "a message has more than {FRAME_BYTES_MAX} bytes"
        ))),
    }
}
