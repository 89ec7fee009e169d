//! Hashes that determine the partition of a key or a group. All clients and brokers must agree on them.

const MURMUR_SEED: u32 = 0x9747_b28c;
const MURMUR_M: u32 = 0x5bd1_e995;

/// Apache Kafka's murmur2 (32 bits, little endian, with its own seed).
pub fn murmur2(data: &[u8]) -> u32 {
    let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
    let mut hash = MURMUR_SEED ^ length;
    let (words, tail) = data.as_chunks();
    for word in words {
        let mut k = u32::from_le_bytes(*word);
        k = k.wrapping_mul(MURMUR_M);
        k ^= k >> 24;
        k = k.wrapping_mul(MURMUR_M);
        hash = hash.wrapping_mul(MURMUR_M) ^ k;
    }
    if !tail.is_empty() {
        hash ^= tail
            .iter()
            .rev()
            .fold(0u32, |value, byte| (value << 8) | u32::from(*byte));
        hash = hash.wrapping_mul(MURMUR_M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(MURMUR_M);
    hash ^ (hash >> 15)
}

/// The partition of a key, as Java clients choose it: the hash without its sign bit, modulo the number of partitions.
pub fn partition_of_key(key: &[u8], partitions: u32) -> u32 {
    (murmur2(key) & 0x7fff_ffff) % partitions.max(1)
}

/// Java's `String.hashCode`, which uses UTF-16 units.
pub fn java_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    })
}

/// The partition of a coordinator's topic for a group, transactional id or share key: the absolute value of the Java hash (0 for
/// `i32::MIN`), modulo the number of partitions. Keyed records clear the sign bit instead.
pub fn partition_of_coordinator(key: &str, partitions: u32) -> u32 {
    let hash = java_hash(key);
    let absolute = if hash == i32::MIN {
        0
    } else {
        hash.unsigned_abs()
    };
    absolute % partitions.max(1)
}

#[cfg(test)]
mod tests;
