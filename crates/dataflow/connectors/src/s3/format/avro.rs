//! Avro's object container files: a header with the schema, then blocks of values.

use std::io::{self, Write};

use flate2::write::DeflateEncoder;
use mainstem_plugin::Datum;
use mainstem_schema::avro::binary::{write_bytes, write_long};

use super::{Content, S3Error, Spool};
use crate::s3::limits::AVRO_BLOCK_BYTES;

pub struct Container {
    codec: String,
    /// Readers that split a file search for this marker. It is random, so that no value can imitate it.
    sync: [u8; 16],
    /// The count and the bytes of values that aren't in the spool yet.
    blocks: Vec<(i64, Vec<u8>)>,
    spool: Spool,
}

impl Container {
    pub fn new(schema: &str, codec: &str) -> Self {
        let (mut spool, sync) = (Spool::default(), uuid::Uuid::new_v4().into_bytes());
        let header = &mut spool.tail;
        header.extend(b"Obj\x01");
        write_long(2, header);
        for text in ["avro.schema", schema, "avro.codec", codec] {
            write_bytes(text.as_bytes(), header);
        }
        write_long(0, header);
        header.extend(sync);
        Self {
            codec: codec.to_owned(),
            sync,
            blocks: Vec::new(),
            spool,
        }
    }
}

impl Content for Container {
    fn push(&mut self, _: i64, _: Datum, encoded: &[u8]) {
        match self.blocks.last_mut() {
            Some((count, bytes)) if bytes.len() + encoded.len() <= AVRO_BLOCK_BYTES => {
                *count += 1;
                bytes.extend(encoded);
            }
            _ => self.blocks.push((1, encoded.to_vec())),
        }
    }

    fn memory(&self) -> usize {
        let blocks = self.blocks.iter().map(|(_, bytes)| bytes.capacity());
        self.spool.tail.capacity() + blocks.sum::<usize>()
    }

    fn flush(&mut self) -> Result<&mut Spool, S3Error> {
        let out = &mut self.spool.tail;
        for (count, bytes) in self.blocks.drain(..) {
            write_long(count, out);
            write_bytes(&compress(&self.codec, bytes)?, out);
            out.extend(self.sync);
        }
        Ok(&mut self.spool)
    }

    fn finish(mut self: Box<Self>) -> Result<Vec<u8>, S3Error> {
        self.flush()?;
        Ok(self.spool.into_bytes()?)
    }
}

fn compress(codec: &str, block: Vec<u8>) -> io::Result<Vec<u8>> {
    match codec {
        "deflate" => {
            let mut deflate = DeflateEncoder::new(Vec::new(), flate2::Compression::default());
            deflate.write_all(&block)?;
            deflate.finish()
        }
        "snappy" => {
            let mut checksum = flate2::Crc::new();
            checksum.update(&block);
            let mut compressed = snap::raw::Encoder::new().compress_vec(&block)?;
            compressed.extend(checksum.sum().to_be_bytes());
            Ok(compressed)
        }
        _ => Ok(block),
    }
}
