//! Files of JSON or bytes: one value after another.

use std::io::Write;

use flate2::write::GzEncoder;
use mainstem_plugin::Datum;

use super::{Content, S3Error, Spool};

pub struct Lines {
    spool: Spool,
    is_gzip: bool,
}

impl Lines {
    pub fn new(is_gzip: bool) -> Self {
        Self {
            spool: Spool::default(),
            is_gzip,
        }
    }
}

impl Content for Lines {
    fn push(&mut self, _: i64, _: Datum, encoded: &[u8]) {
        self.spool.tail.extend(encoded);
    }

    fn memory(&self) -> usize {
        self.spool.tail.capacity()
    }

    fn flush(&mut self) -> Result<&mut Spool, S3Error> {
        Ok(&mut self.spool)
    }

    /// Compresses only now, because a compressor for each open file would need 300 kB.
    fn finish(self: Box<Self>) -> Result<Vec<u8>, S3Error> {
        let bytes = self.spool.into_bytes()?;
        if !self.is_gzip {
            return Ok(bytes);
        }
        let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::default());
        gzip.write_all(&bytes)?;
        Ok(gzip.finish()?)
    }
}
