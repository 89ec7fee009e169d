//! `numeric`, with all digits. Its binary form has groups of four digits, and the weight of the first: 12345.6 is `1 2345 6000` with weight 1.

use bytes::{BufMut, BytesMut};

use crate::request::Fields;

const NEGATIVE: i16 = 0x4000;
const PRECISION_MAX: usize = 38;

/// Writes a number that has no exponent.
pub(super) fn write(text: &str, out: &mut BytesMut) {
    let unsigned = text.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let (before, after) = (
        whole.len().next_multiple_of(4),
        fraction.len().next_multiple_of(4),
    );
    let digits = format!("{whole:0>before$}{fraction:0<after$}");
    let group = |four: &[u8]| {
        four.iter()
            .fold(0, |sum, digit| sum * 10 + i16::from(digit & 15))
    };
    let groups: Vec<i16> = digits.as_bytes().chunks(4).map(group).collect();
    let first = groups.iter().position(|it| *it != 0).unwrap_or(0);
    let end = groups
        .iter()
        .rposition(|it| *it != 0)
        .map_or(0, |last| last + 1);
    out.put_i16((end - first) as i16);
    out.put_i16((before / 4) as i16 - 1 - first as i16);
    out.put_i16(if text.starts_with('-') { NEGATIVE } else { 0 });
    out.put_i16(fraction.len() as i16);
    groups[first..end]
        .iter()
        .for_each(|group| out.put_i16(*group));
}

/// `None` for NaN and infinity, and far beyond a DECIMAL.
pub(super) fn read(fields: &mut Fields<'_>) -> Option<String> {
    let mut next = || fields.short().ok();
    let (count, weight, sign, scale) = (next()?, next()?, next()?, next()?);
    let groups = (0..count).map(|_| next().filter(|it| (0..10_000).contains(it)));
    let groups: Vec<i16> = groups.collect::<Option<_>>()?;
    if !matches!(sign, 0 | NEGATIVE) || !(-20..20).contains(&weight) || !(0..80).contains(&scale) {
        return None;
    }
    let group = |power: i16| {
        let found = usize::try_from(weight - power)
            .ok()
            .and_then(|at| groups.get(at));
        format!("{:04}", found.unwrap_or(&0))
    };
    let whole: String = (0..=weight.max(0)).rev().map(group).collect();
    let fraction: String = (-(scale + 3) / 4..0).rev().map(group).collect();
    let sign = if sign == 0 { "" } else { "-" };
    Some(format!(
        "{sign}{whole}.{}",
        &fraction[..scale.unsigned_abs().into()]
    ))
}

/// A number without its exponent, with the precision and scale that it needs. `None` if no DECIMAL holds it.
pub(crate) fn plain(text: &str) -> Option<(String, u64, i64)> {
    let text = text.trim();
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (digits, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let shift = isize::from(exponent.parse::<i8>().ok()?) - fraction.len().cast_signed();
    let digits = format!("{whole}{fraction}");
    if digits.is_empty() || !digits.bytes().all(|it| it.is_ascii_digit()) {
        return None;
    }
    let digits = digits + &"0".repeat(shift.max(0).unsigned_abs());
    let (digits, scale) = (digits.trim_start_matches('0'), shift.min(0).unsigned_abs());
    let precision = Some(digits.len().max(scale).max(1)).filter(|it| *it <= PRECISION_MAX)?;
    let mut plain = format!("{digits:0>width$}", width = scale + 1);
    if scale > 0 {
        plain.insert(plain.len() - scale, '.');
    }
    if text.starts_with('-') {
        plain.insert(0, '-');
    }
    Some((plain, precision as u64, scale as i64))
}
