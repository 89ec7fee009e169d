//! Sums that can take a value back exactly, even after an overflow.

use mainstem_rows::codec::{self, Corrupt};

use super::TotalFunction;

/// Larger values are summed separately, so that no partial sum overflows.
const HUGE: f64 = 1e270;
/// Huge values are divided by this. It's a power of two, so the division is exact.
const SCALE: f64 = (1_u128 << 100) as f64;

/// A sum of integers or decimals.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Whole {
    wrapped: i128,
    /// How often the sum wrapped upwards, minus how often it wrapped downwards.
    carry: i64,
}

/// The bits of a weight without its sign, the lowest first.
fn bits(weight: i64) -> impl Iterator<Item = bool> {
    let times = weight.unsigned_abs();
    (0..u64::BITS - times.leading_zeros()).map(move |bit| (times >> bit) & 1 == 1)
}

impl Whole {
    /// Adds a value, or takes it back if `weight` is -1.
    pub(super) fn add(&mut self, value: i128, weight: i64) {
        if weight.unsigned_abs() == 1 {
            return self.add_once(value, weight);
        }
        // The product may need more than 128 bits.
        let mut term = Self::default();
        term.add_once(value, weight);
        for is_set in bits(weight) {
            if is_set {
                self.merge(&term);
            }
            term.merge(&term.clone());
        }
    }

    fn add_once(&mut self, value: i128, weight: i64) {
        let (sum, has_wrapped) = match weight < 0 {
            true => self.wrapped.overflowing_sub(value),
            false => self.wrapped.overflowing_add(value),
        };
        self.wrapped = sum;
        if has_wrapped {
            self.carry += if sum < 0 { 1 } else { -1 };
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.add_once(other.wrapped, 1);
        self.carry += other.carry;
    }

    /// `None` if the sum needs more than 128 bits.
    pub(super) fn value(&self) -> Option<i128> {
        (self.carry == 0).then_some(self.wrapped)
    }

    pub(super) fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], Corrupt> {
        let (wrapped, rest) = codec::read_integer(bytes)?;
        self.wrapped = wrapped;
        read_i64(&mut self.carry, rest)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        codec::write_integer(self.wrapped, out);
        codec::write_integer(self.carry.into(), out);
    }
}

/// A sum of DOUBLE values.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Real {
    usual: Expansion,
    huge: Expansion,
    /// How often NaN, infinity and -infinity were added.
    special: [i64; 3],
}

impl Real {
    /// Adds a value `weight` times. It sums doublings, because a product would be rounded.
    pub(super) fn add(&mut self, mut value: f64, weight: i64) {
        for is_set in bits(weight) {
            if is_set {
                self.add_once(value, weight.signum());
            }
            value *= 2.0;
        }
    }

    /// Adds a value, or takes it back if `weight` is -1.
    fn add_once(&mut self, value: f64, weight: i64) {
        let signed = if weight < 0 { -value } else { value };
        match value {
            _ if value.is_nan() => self.special[0] += weight,
            f64::INFINITY => self.special[1] += weight,
            f64::NEG_INFINITY => self.special[2] += weight,
            _ if value.abs() > HUGE => self.huge.add(signed / SCALE),
            _ => self.usual.add(signed),
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for (own, other) in [
            (&mut self.usual, &other.usual),
            (&mut self.huge, &other.huge),
        ] {
            for part in &other.parts {
                own.add(*part);
            }
        }
        for (own, other) in self.special.iter_mut().zip(other.special) {
            *own += other;
        }
    }

    pub(super) fn value(&self) -> f64 {
        match self.special {
            [0, 0, 0] => self.huge.value() * SCALE + self.usual.value(),
            [0, _, 0] => f64::INFINITY,
            [0, 0, _] => f64::NEG_INFINITY,
            _ => f64::NAN,
        }
    }

    pub(super) fn read<'a>(&mut self, mut bytes: &'a [u8]) -> Result<&'a [u8], Corrupt> {
        for special in &mut self.special {
            bytes = read_i64(special, bytes)?;
        }
        self.huge.read(self.usual.read(bytes)?)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        for special in self.special {
            codec::write_integer(special.into(), out);
        }
        self.usual.write(out);
        self.huge.write(out);
    }
}

/// The exact sums of values and of their squares. So a variance loses no digits, however far the values are from 0.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Moments {
    count: i64,
    sum: Real,
    squares: Real,
}

impl Moments {
    /// Adds a value, or takes it back if `weight` is -1.
    pub(super) fn add(&mut self, value: f64, weight: i64) {
        self.count += weight;
        self.sum.add(value, weight);
        for part in product(value, value) {
            self.squares.add(part, weight);
        }
    }

    pub(super) fn result(&self, function: TotalFunction) -> Result<Option<f64>, &'static str> {
        let TotalFunction::Variance { is_sample, is_root } = function else {
            return Ok(None);
        };
        let (count, free) = (self.count as f64, self.count - i64::from(is_sample));
        if free < 1 || self.sum.special != [0; 3] {
            return Ok((free > 0).then_some(f64::NAN));
        }
        if self.squares.special != [0; 3] || !self.squares.huge.parts.is_empty() {
            return Err("the result is out of range, because a value exceeds 1e135");
        }
        // count * squares - sum * sum
        let (sum, squares) = (&self.sum.usual.parts, &self.squares.usual.parts);
        let pairs = sum.iter().flat_map(|a| sum.iter().map(move |b| (-a, *b)));
        let pairs = pairs.chain(squares.iter().map(|part| (count, *part)));
        let mut scatter = Expansion::default();
        for part in pairs.flat_map(|(one, other)| product(one, other)) {
            scatter.add(part);
        }
        let variance = scatter.value().max(0.0) / (count * free as f64);
        Ok(Some(if is_root { variance.sqrt() } else { variance }))
    }

    pub(super) fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], Corrupt> {
        let rest = read_i64(&mut self.count, bytes)?;
        self.squares.read(self.sum.read(rest)?)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        codec::write_integer(self.count.into(), out);
        self.sum.write(out);
        self.squares.write(out);
    }
}

/// The rounded product, and what the rounding has lost.
fn product(one: f64, other: f64) -> [f64; 2] {
    let rounded = one * other;
    [rounded, one.mul_add(other, -rounded)]
}

/// An exact sum of finite values: the total of `parts`, which don't overlap.
///
/// This is Shewchuk's algorithm: "Adaptive Precision Floating-Point Arithmetic and Fast Robust Geometric Predicates" (1997).
#[derive(Clone, Debug, Default, PartialEq)]
struct Expansion {
    parts: Vec<f64>,
}

impl Expansion {
    fn add(&mut self, mut sum: f64) {
        let mut kept = 0;
        for at in 0..self.parts.len() {
            let part = self.parts[at];
            let (large, small) = if sum.abs() < part.abs() {
                (part, sum)
            } else {
                (sum, part)
            };
            let rounded = large + small;
            let lost = small - (rounded - large);
            if lost != 0.0 {
                self.parts[kept] = lost;
                kept += 1;
            }
            sum = rounded;
        }
        self.parts.truncate(kept);
        if sum != 0.0 {
            self.parts.push(sum);
        }
    }

    /// The total, rounded once.
    fn value(&self) -> f64 {
        let mut parts = self.parts.iter().rev().copied();
        let mut sum = parts.next().unwrap_or(0.0);
        let mut lost = 0.0;
        for part in parts.by_ref() {
            let rounded = sum + part;
            lost = part - (rounded - sum);
            sum = rounded;
            if lost != 0.0 {
                break;
            }
        }
        // Exactly half way between two numbers, the next part decides.
        let next = parts.next().unwrap_or(0.0);
        if (lost < 0.0 && next < 0.0) || (lost > 0.0 && next > 0.0) {
            let rounded = sum + 2.0 * lost;
            if rounded - sum == 2.0 * lost {
                return rounded;
            }
        }
        sum
    }

    fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], Corrupt> {
        let (count, mut rest) = codec::read_integer(bytes)?;
        self.parts.clear();
        for _ in 0..count {
            let (part, after) = rest.split_first_chunk().ok_or(Corrupt)?;
            self.parts.push(f64::from_be_bytes(*part));
            rest = after;
        }
        Ok(rest)
    }

    fn write(&self, out: &mut Vec<u8>) {
        codec::write_integer(self.parts.len() as i128, out);
        for part in &self.parts {
            out.extend_from_slice(&part.to_be_bytes());
        }
    }
}

pub(super) fn read_i64<'a>(value: &mut i64, bytes: &'a [u8]) -> Result<&'a [u8], Corrupt> {
    let (found, rest) = codec::read_integer(bytes)?;
    *value = found.try_into().map_err(|_| Corrupt)?;
    Ok(rest)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{Moments, Real, TotalFunction, Whole};

    #[test]
    fn a_variance_is_exact_far_from_zero_and_after_an_outlier_has_left() {
        let sample = TotalFunction::Variance {
            is_sample: true,
            is_root: false,
        };
        let mut moments = Moments::default();
        let mut add = |value: f64, weight| {
            moments.add(value, weight);
            format!("{:?}", moments.result(sample).map_err(drop))
        };
        for (value, weight, wanted) in [
            (1e15 + 1.0, 1, "Ok(None)"),
            (1e15 + 3.0, 1, "Ok(Some(2.0))"),
            (1e200, 1, "Err(())"),
            (f64::INFINITY, 1, "Ok(Some(NaN))"),
            (1e200, -1, "Ok(Some(NaN))"),
            (f64::INFINITY, -1, "Ok(Some(2.0))"),
            (1e15 + 2.0, 1, "Ok(Some(1.0))"),
        ] {
            assert_eq!(add(value, weight), wanted, "{value} {weight}");
        }
    }

    #[test]
    fn sums_recover_from_an_overflow() {
        for sign in [1, -1] {
            let (mut whole, mut real) = (Whole::default(), Real::default());
            let mut add = |large: i128, huge: f64, weight| {
                whole.add(large * i128::from(sign), weight);
                real.add(huge * f64::from(sign), weight);
                (whole.value().map(i128::abs), real.value().abs())
            };
            add(2, 2.0, 1);
            add(i128::MAX, 1e308, 1);
            assert_eq!(add(i128::MAX, 1e308, 1), (None, f64::INFINITY));
            assert_eq!(add(i128::MAX, 1e308, -1), (None, 1e308));
            assert_eq!(add(i128::MAX, 1e308, -1), (Some(2), 2.0));
        }
    }

    #[test]
    fn sums_are_rounded_once() {
        for (values, wanted) in [
            (&[0.1; 10][..], 1.0),
            (&[1e100, 1.0, -1e100], 1.0),
            (&[1.0, 1e-16, 1e-16], 1.000_000_000_000_000_2),
            (&[f64::INFINITY, 1.0], f64::INFINITY),
        ] {
            let mut sum = Real::default();
            values.iter().for_each(|value| sum.add(*value, 1));
            assert_eq!(sum.value().to_bits(), f64::to_bits(wanted), "{values:?}");
        }
    }

    proptest! {
        #[test]
        fn taking_back_a_value_undoes_its_addition(kept in prop::collection::vec(-1e200..1e200, 0..9), other in prop::collection::vec(-1e200..1e200, 0..9)) {
            let (mut sum, mut wanted) = (Real::default(), Real::default());
            kept.iter().for_each(|value| wanted.add(*value, 1));
            other.iter().chain(&kept).for_each(|value| sum.add(*value, 1));
            other.iter().for_each(|value| sum.add(*value, -1));
            prop_assert_eq!(sum.value(), wanted.value());
            let (mut bytes, mut back) = (Vec::new(), Real::default());
            sum.write(&mut bytes);
            prop_assert_eq!(back.read(&bytes), Ok(&[][..]));
            prop_assert_eq!(back, sum);
        }
    }
}
