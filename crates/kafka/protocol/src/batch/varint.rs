//! Zigzag varints, as records use them.

/// Appends a zigzag varint.
#[inline]
pub(super) fn put(out: &mut Vec<u8>, value: i64) {
    let mut bits = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while bits >= 0x80 {
        out.push(bits.to_le_bytes()[0] | 0x80);
        bits >>= 7;
    }
    out.push(bits.to_le_bytes()[0]);
}

/// Number of bytes that [`put`] writes.
pub(super) fn size(value: i64) -> usize {
    let bits = ((value << 1) ^ (value >> 63)).cast_unsigned();
    (64 - (bits | 1).leading_zeros() as usize).div_ceil(7)
}

/// Reads a zigzag varint of at most `BITS` bits at `position`. `None` if it is cut off or too long. Extra bits are ignored, as in
/// Java.
#[inline(always)]
pub(super) fn read<const BITS: u32>(bytes: &[u8], position: &mut usize) -> Option<i64> {
    let first = *bytes.get(*position)?;
    if first & 0x80 == 0 {
        *position += 1;
        return Some(unfold(u64::from(first)));
    }
    // Most lengths and deltas have two bytes.
    if let Some(&second @ ..0x80) = bytes.get(*position + 1) {
        *position += 2;
        return Some(unfold(u64::from(first & 0x7f) | u64::from(second) << 7));
    }
    read_long::<BITS>(bytes, position)
}

fn read_long<const BITS: u32>(bytes: &[u8], position: &mut usize) -> Option<i64> {
    let mut value: u64 = 0;
    let mut shift = 0;
    while shift < BITS {
        let byte = *bytes.get(*position)?;
        *position += 1;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(unfold(value & (u64::MAX >> (64 - BITS))));
        }
        shift += 7;
    }
    None
}

fn unfold(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}
