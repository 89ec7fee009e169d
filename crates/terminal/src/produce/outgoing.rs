//! Combines the records of the input with the options that apply to all of them.

use mainstem_client::NewRecord;
use mainstem_protocol::Str;

use crate::input::InputRecord;
use crate::options::ProduceOptions;

type Headers<'a> = Vec<(&'a [u8], Option<&'a [u8]>)>;

pub(super) struct Outgoing<'a> {
    topic: Str,
    options: &'a ProduceOptions,
    headers: Headers<'a>,
}

impl<'a> Outgoing<'a> {
    pub(super) fn new(options: &'a ProduceOptions) -> Self {
        let headers = options.header.iter();
        let headers =
            headers.map(|(name, value)| (name.as_bytes(), value.as_ref().map(String::as_bytes)));
        Self {
            topic: Str::from(&options.topic),
            options,
            headers: headers.collect(),
        }
    }

    /// The headers of each saved record, followed by those of `--header`. Empty for other input.
    pub(super) fn own_headers<'r>(&'r self, records: &'r [InputRecord]) -> Vec<Headers<'r>> {
        // One list of records can come from files of both kinds.
        if records.iter().all(|it| it.original.is_none()) {
            return Vec::new();
        }
        let of_record = |record: &'r InputRecord| {
            let own = record.original.iter().flat_map(|it| &it.headers);
            let own = own.map(|(key, value)| (key.as_slice(), value.as_deref()));
            own.chain(self.headers.iter().copied()).collect()
        };
        records.iter().map(of_record).collect()
    }

    /// `own_headers` are those of the same records.
    pub(super) fn records<'r>(
        &'r self,
        records: &'r [InputRecord],
        own_headers: &'r [Headers<'r>],
    ) -> Vec<NewRecord<'r>> {
        let blank = NewRecord::new(&self.topic, None, None);
        let complete = |(at, record): (usize, &'r InputRecord)| {
            let original = record.original.as_deref();
            let kept = original.filter(|_| self.options.keep_partitions);
            NewRecord {
                partition: kept.map(|it| it.partition).or(self.options.partition),
                timestamp: original.map_or(blank.timestamp, |it| it.timestamp),
                key: record.key.as_deref(),
                value: record.value.as_deref(),
                headers: own_headers.get(at).unwrap_or(&self.headers),
                ..blank
            }
        };
        records.iter().enumerate().map(complete).collect()
    }

    /// The headers of the first record.
    pub(super) fn headers_of<'r>(&'r self, own_headers: &'r [Headers<'r>]) -> &'r Headers<'r> {
        own_headers.first().unwrap_or(&self.headers)
    }
}
