//! The little of ASN.1's DER that the certificate parser doesn't offer: the raw bytes of elements.

pub(super) const OCTETS: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;

#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) body: &'a [u8],
    /// Tag, length and body.
    pub(super) whole: &'a [u8],
}

impl<'a> Element<'a> {
    /// The element at the start of the bytes.
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        let (&[tag, first], rest) = bytes.split_first_chunk()?;
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            0x81..=0x84 => {
                let (digits, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
                let length = digits
                    .iter()
                    .fold(0, |length, digit| length << 8 | usize::from(*digit));
                (length, rest)
            }
            _ => return None,
        };
        let body = rest.get(..length)?;
        let whole = bytes.get(..bytes.len() - rest.len() + length)?;
        Some(Self { tag, body, whole })
    }

    /// The elements of a sequence or a set.
    pub(super) fn children(self) -> Option<Vec<Self>> {
        let (mut rest, mut children) = (self.body, Vec::new());
        while !rest.is_empty() {
            let child = Self::read(rest)?;
            rest = rest.get(child.whole.len()..)?;
            children.push(child);
        }
        Some(children)
    }
}

/// Encodes an element whose body consists of `parts`.
pub(super) fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    let digits = body
        .len()
        .to_be_bytes()
        .into_iter()
        .skip_while(|digit| *digit == 0);
    let digits: Vec<u8> = digits.collect();
    let length = match u8::try_from(body.len()) {
        Ok(short @ ..0x80) => vec![short],
        _ => [
            &[0x80 | u8::try_from(digits.len()).unwrap_or(0)],
            &digits[..],
        ]
        .concat(),
    };
    [&[tag], &length[..], &body[..]].concat()
}
