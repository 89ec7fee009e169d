//! Finds the ends of texts and numbers, eight or sixteen bytes at a time.

pub(super) const ONES: u64 = u64::MAX / 0xff;

/// Sets the high bit of each byte that is below the limit. A borrow can mark later bytes too, but never an earlier one.
#[inline]
fn below(word: u64, limit: u64) -> u64 {
    word.wrapping_sub(ONES * limit) & !word & (ONES << 7)
}

/// Marks quotes, backslashes and control characters.
#[inline]
pub(super) fn special(word: u64) -> u64 {
    let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    equal(b'"') | equal(b'\\') | below(word, 0x20)
}

/// The number of bytes before the first quote, backslash, control character or character of four bytes.
#[inline(always)]
pub fn plain_length(bytes: &[u8]) -> usize {
    let Some([first, second]) = bytes.as_chunks().0.first_chunk() else {
        return plain_length_from(bytes, 0);
    };
    first_special(first)
        .or_else(|| Some(8 + first_special(second)?))
        .unwrap_or_else(|| plain_length_from(bytes, 16))
}

fn plain_length_from(bytes: &[u8], mut at: usize) -> usize {
    let Some(last) = bytes.last_chunk() else {
        return bytes.iter().take_while(|it| !is_special(**it)).count();
    };
    // The compiler uses vector instructions for a sum, but not for `any`.
    let is_plain = |block: &[u8; 16]| {
        block
            .iter()
            .fold(0, |sum, it| sum + u8::from(is_special(*it)))
            == 0
    };
    while bytes[at..].first_chunk().is_some_and(is_plain) {
        at += 16;
    }
    while let Some(word) = bytes[at..].first_chunk() {
        match first_special(word) {
            Some(found) => return at + found,
            None => at += 8,
        }
    }
    bytes.len() - 8 + first_special(last).unwrap_or(8)
}

#[inline(always)]
fn first_special(word: &[u8; 8]) -> Option<usize> {
    let word = u64::from_le_bytes(*word);
    let marks = special(word) | below(!word, 0x10);
    (marks != 0).then(|| marks.trailing_zeros() as usize / 8)
}

#[inline]
fn is_special(byte: u8) -> bool {
    (byte == b'"') | (byte == b'\\') | (byte.wrapping_add(0x10) < 0x30)
}

/// How many of its first bytes are digits. A carry can mark later bytes too, but never an earlier one.
#[inline]
fn leading_digits(word: u64) -> usize {
    let values = word ^ (ONES * 0x30);
    let marks = (values.wrapping_add(ONES * 0x76) | values) & (ONES << 7);
    marks.trailing_zeros() as usize / 8
}

#[inline]
pub(super) fn number_length(text: &[u8], has_leading_zeros: bool) -> Option<usize> {
    let after_digits = |start: usize| {
        let (rest, mut count) = (text.get(start..)?, 0);
        if let Some(word) = rest.first_chunk() {
            count = leading_digits(u64::from_le_bytes(*word));
        }
        count += rest[count..]
            .iter()
            .take_while(|it| it.is_ascii_digit())
            .count();
        (count > 0).then_some(start + count)
    };
    let start = usize::from(text.first() == Some(&b'-'));
    let mut end = after_digits(start)?;
    if !has_leading_zeros && text[start] == b'0' && end > start + 1 {
        return None;
    }
    if text.get(end) == Some(&b'.') {
        end = after_digits(end + 1)?;
    }
    match text[end..] {
        [b'e' | b'E', b'+' | b'-', ..] => after_digits(end + 2),
        [b'e' | b'E', ..] => after_digits(end + 1),
        _ => Some(end),
    }
}

/// Appends the first digits of a text to a number. Returns their count, unless that is 0.
#[inline]
pub(super) fn take_digits(text: &mut &[u8], number: &mut i64) -> Option<usize> {
    let before = text.len();
    // The length of a number is hard to predict, so its first eight digits take no branch.
    if let (0, Some(word)) = (*number, text.first_chunk()) {
        let word = u64::from_le_bytes(*word);
        let count = leading_digits(word);
        let digits = (word & (ONES * 0x0f)).unbounded_shl(64 - 8 * count as u32);
        let pairs = (digits * 10 + (digits >> 8)) & 0x00ff_00ff_00ff_00ff;
        let fours = (pairs * 100 + (pairs >> 16)) & 0x0000_ffff_0000_ffff;
        *number = ((fours * 10_000 + (fours >> 32)) & 0xffff_ffff).cast_signed();
        *text = &text[count..];
    }
    while let [digit @ b'0'..=b'9', rest @ ..] = *text {
        *number = number
            .wrapping_mul(10)
            .wrapping_add(i64::from(digit - b'0'));
        *text = rest;
    }
    (text.len() < before).then(|| before - text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_byte_at_any_place_ends_a_text_or_a_number_as_it_should() {
        for (place, byte) in (0..70).flat_map(|place| (0..=u8::MAX).map(move |byte| (place, byte)))
        {
            for after in [0, 3, 20] {
                let mut text = Vec::from_iter(
                    b"9081726354"
                        .iter()
                        .copied()
                        .cycle()
                        .take(place + 1 + after),
                );
                text[place] = byte;
                let end = |ends: bool| if ends { place } else { text.len() };
                assert_eq!(
                    plain_length(&text),
                    end(matches!(byte, b'"' | b'\\' | ..0x20 | 0xf0..))
                );
                let (digits, mut number) = (end(!byte.is_ascii_digit()), 0);
                assert_eq!(
                    take_digits(&mut &text[..], &mut number).unwrap_or(0),
                    digits
                );
                if let Ok(expected) = String::from_utf8_lossy(&text[..digits]).parse::<i64>() {
                    assert_eq!(number, expected);
                }
            }
        }
    }
}
