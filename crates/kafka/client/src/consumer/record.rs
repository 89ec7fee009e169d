//! A record that was read, in an owned and a borrowed form.

use bytes::Bytes;
use mainstem_protocol::Str;

/// The name and the value of a header.
pub(super) type Header = (Bytes, Option<Bytes>);

/// A record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Topic.
    pub topic: Str,
    /// Partition.
    pub partition: i32,
    /// Offset.
    pub offset: i64,
    /// How often its topic had got more partitions when it was appended. See [`mainstem_protocol::batch::growths_of`].
    pub growths: u16,
    /// Timestamp in milliseconds.
    pub timestamp: i64,
    /// Key.
    pub key: Option<Bytes>,
    /// Value.
    pub value: Option<Bytes>,
    /// Headers.
    pub headers: Vec<Header>,
}

/// Like a [`Record`], but it counts no references.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BorrowedRecord<'a> {
    /// Topic.
    pub topic: &'a Str,
    /// Partition.
    pub partition: i32,
    /// Offset.
    pub offset: i64,
    /// See [`Record::growths`].
    pub growths: u16,
    /// Timestamp in milliseconds.
    pub timestamp: i64,
    /// Key.
    pub key: Option<&'a [u8]>,
    /// Value.
    pub value: Option<&'a [u8]>,
    /// Headers.
    pub headers: &'a [Header],
}

impl Record {
    /// The same record.
    #[inline]
    pub fn borrowed(&self) -> BorrowedRecord<'_> {
        BorrowedRecord {
            topic: &self.topic,
            partition: self.partition,
            offset: self.offset,
            growths: self.growths,
            timestamp: self.timestamp,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: &self.headers,
        }
    }

    /// At least half of the memory that the record takes.
    #[inline]
    pub fn size(&self) -> usize {
        self.borrowed().size()
    }

    /// The memory of a record without its content. An empty header takes 2 bytes in a batch, but 64 here.
    #[inline]
    pub(super) fn overhead(headers: usize) -> usize {
        size_of::<Self>() + headers * size_of::<Header>()
    }
}

impl BorrowedRecord<'_> {
    /// Copies the key and the value.
    pub fn to_record(&self) -> Record {
        Record {
            topic: self.topic.clone(),
            partition: self.partition,
            offset: self.offset,
            growths: self.growths,
            timestamp: self.timestamp,
            key: self.key.map(Bytes::copy_from_slice),
            value: self.value.map(Bytes::copy_from_slice),
            headers: self.headers.to_vec(),
        }
    }

    /// See [`Record::size`].
    #[inline]
    pub fn size(&self) -> usize {
        self.content().max(Record::overhead(self.headers.len()))
    }

    /// The memory that it takes as a [`Record`].
    #[inline]
    pub fn memory(&self) -> usize {
        self.content() + Record::overhead(self.headers.len())
    }

    #[inline]
    fn content(&self) -> usize {
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let headers = self.headers.iter();
        let headers = headers.map(|(name, value)| name.len() + length(value.as_deref()));
        length(self.key) + length(self.value) + headers.sum::<usize>()
    }
}
