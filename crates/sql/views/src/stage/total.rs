//! Partial results of aggregates. Each but the sketch can take back a value exactly, so a group's rows needn't be stored.

use datafusion::arrow::datatypes::DataType;
use mainstem_dialect::meaning::digits::{UNITS_MIN, note_loss};
use mainstem_rows::codec::{self, Corrupt, Kind};

use super::sketch::Sketch;
use super::sums::{Real, Whole, read_i64};

/// An aggregate whose partial result is small.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Function {
    Count,
    Sum,
    /// That of decimals is cut or rounded, by the view's edition.
    Average {
        is_rounded: bool,
    },
    Min,
    Max,
    /// `approx_distinct`
    Sketch,
}

/// The layout of a state has this text.
impl std::fmt::Debug for Function {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Count => "Count",
            Self::Sum => "Sum",
            Self::Average { .. } => "Average",
            Self::Min => "Min",
            Self::Max => "Max",
            Self::Sketch => "Sketch",
        })
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Total {
    Count(i64),
    /// Integers and decimals.
    Exact {
        count: i64,
        sum: Whole,
    },
    /// DOUBLE values.
    Real {
        count: i64,
        sum: Real,
    },
    /// The smallest value as bytes. For `max`, the bytes are inverted.
    Best(Option<Vec<u8>>),
    Sketch(Sketch),
}

impl Total {
    pub(super) fn new(function: Function, argument: Option<Kind>) -> Self {
        match (function, argument) {
            (Function::Count, _) => Self::Count(0),
            (Function::Sketch, _) => Self::Sketch(Sketch::Hashes(Vec::new())),
            (Function::Min | Function::Max, _) => Self::Best(None),
            (_, Some(Kind::Double)) => Self::Real {
                count: 0,
                sum: Real::default(),
            },
            _ => Self::Exact {
                count: 0,
                sum: Whole::default(),
            },
        }
    }

    /// Adds a total of the same kind. Windows have no sketches.
    pub(super) fn merge(&mut self, other: Self) -> Result<(), Corrupt> {
        match (self, other) {
            (Self::Count(count), Self::Count(more)) => *count += more,
            (
                Self::Exact { count, sum },
                Self::Exact {
                    count: more,
                    sum: part,
                },
            ) => {
                *count += more;
                sum.merge(&part);
            }
            (
                Self::Real { count, sum },
                Self::Real {
                    count: more,
                    sum: part,
                },
            ) => {
                *count += more;
                sum.merge(&part);
            }
            (Self::Best(best), Self::Best(other)) => {
                *best = best.take().into_iter().chain(other).min();
            }
            _ => return Err(Corrupt),
        }
        Ok(())
    }

    /// Reads a total of the same kind, and returns the rest.
    pub(super) fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], Corrupt> {
        match self {
            Self::Count(count) => read_i64(count, bytes),
            Self::Exact { count, sum } => sum.read(read_i64(count, bytes)?),
            Self::Real { count, sum } => sum.read(read_i64(count, bytes)?),
            Self::Sketch(sketch) => sketch.read(bytes),
            Self::Best(best) => {
                let (length, rest) = codec::read_integer(bytes)?;
                let Ok(length) = usize::try_from(length) else {
                    *best = None;
                    return Ok(rest);
                };
                let (value, rest) = rest.split_at_checked(length).ok_or(Corrupt)?;
                *best = Some(value.to_vec());
                Ok(rest)
            }
        }
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Count(count) => codec::write_integer((*count).into(), out),
            Self::Exact { count, sum } => {
                codec::write_integer((*count).into(), out);
                sum.write(out);
            }
            Self::Real { count, sum } => {
                codec::write_integer((*count).into(), out);
                sum.write(out);
            }
            Self::Sketch(sketch) => sketch.write(out),
            Self::Best(None) => codec::write_integer(-1, out),
            Self::Best(Some(value)) => {
                codec::write_integer(value.len() as i128, out);
                out.extend_from_slice(value);
            }
        }
    }

    /// Appends the result in the state's format. Fails if it doesn't fit its type.
    pub(super) fn result(
        &self,
        function: Function,
        data_type: &DataType,
        out: &mut Vec<u8>,
    ) -> Result<(), &'static str> {
        const RANGE: &str =
            "the result is out of range; cast the argument to a DECIMAL with more digits";
        match self {
            Self::Count(count) => codec::write_integer((*count).into(), out),
            Self::Sketch(sketch) => codec::write_integer(sketch.count(), out),
            Self::Exact { count: 0, .. } | Self::Real { count: 0, .. } | Self::Best(None) => {
                codec::write_null(out);
            }
            Self::Exact { count, sum } => {
                let sum = sum.value().ok_or(RANGE)?;
                let value = match (function, data_type) {
                    // The result has four more digits after the point.
                    (Function::Average { is_rounded }, _) => {
                        let (sum, count) =
                            (sum.checked_mul(10_000).ok_or(RANGE)?, i128::from(*count));
                        let goes_up = is_rounded && 2 * (sum % count).abs() >= count;
                        if (sum / count).abs() < UNITS_MIN && sum % count != 0 {
                            note_loss();
                        }
                        sum / count + sum.signum() * i128::from(goes_up)
                    }
                    _ => sum,
                };
                let fits = match data_type {
                    DataType::Decimal128(precision, _) => {
                        value.unsigned_abs() < 10_u128.pow((*precision).into())
                    }
                    _ => i64::try_from(value).is_ok(),
                };
                if !fits {
                    return Err(RANGE);
                }
                codec::write_integer(value, out);
            }
            Self::Real { count, sum } => {
                let sum = sum.value();
                codec::write_double(
                    match function {
                        Function::Average { .. } => sum / *count as f64,
                        _ => sum,
                    },
                    out,
                );
            }
            Self::Best(Some(value)) if function == Function::Max => {
                out.extend(value.iter().map(|byte| !byte));
            }
            Self::Best(Some(value)) => out.extend_from_slice(value),
        }
        Ok(())
    }
}
