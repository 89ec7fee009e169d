//! Partial results of aggregates. Each but the sketch and a picked row can take back a value exactly, so a group's rows needn't be stored.

use datafusion::arrow::datatypes::DataType;
use mainstem_dialect::meaning::{LongSum, rounded_average};
use mainstem_rows::codec::{self, ColumnEncoding, Corrupt};

use super::histogram::Histogram;
use super::sketch::Sketch;
use super::sums::{Moments, Real, Whole, read_i64};

/// An aggregate whose partial result is small.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TotalFunction {
    Count,
    Sum,
    /// That of decimals is cut or rounded, by the view's edition.
    Average {
        is_rounded: bool,
        /// The digits after the point that it has more than its values.
        digits: u8,
        /// Each argument is the sum of as many values as its factor says.
        adds_sums: bool,
    },
    /// `sum` or `avg` of BIGNUMERICs.
    Long {
        is_average: bool,
    },
    Min,
    Max,
    /// `approx_distinct`
    Sketch,
    /// `stddev` and its relatives.
    Variance {
        is_sample: bool,
        is_root: bool,
    },
    /// An approximate percentile. It has the bits of the fraction.
    Percentile(u64),
    /// The value of the row that sorts first. Of equal rows, the first or the last to arrive counts.
    Pick {
        is_last: bool,
    },
}

/// The layout of a state has this text.
impl std::fmt::Debug for TotalFunction {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Count => "Count",
            Self::Sum => "Sum",
            Self::Average { .. } => "Average",
            Self::Long { .. } => "Long",
            Self::Min => "Min",
            Self::Max => "Max",
            Self::Sketch => "Sketch",
            Self::Variance { .. } => "Variance",
            Self::Percentile(_) => "Percentile",
            Self::Pick { is_last: false } => "First",
            Self::Pick { is_last: true } => "Last",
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
    Long(Box<LongSum>),
    /// The smallest value as bytes. For `max`, the bytes are inverted.
    Best(Option<Vec<u8>>),
    Sketch(Sketch),
    Moments(Box<Moments>),
    Histogram(Histogram),
    /// The bytes of a row's order, and of its value.
    Picked(Option<(Vec<u8>, Vec<u8>)>),
}

impl Total {
    pub(super) fn new(function: TotalFunction, argument: Option<ColumnEncoding>) -> Self {
        match (function, argument) {
            (TotalFunction::Count, _) => Self::Count(0),
            (TotalFunction::Long { .. }, _) => Self::Long(Box::default()),
            (TotalFunction::Sketch, _) => Self::Sketch(Sketch::Hashes(Vec::new())),
            (TotalFunction::Min | TotalFunction::Max, _) => Self::Best(None),
            (TotalFunction::Variance { .. }, _) => Self::Moments(Box::default()),
            (TotalFunction::Percentile(_), _) => Self::Histogram(Histogram::default()),
            (TotalFunction::Pick { .. }, _) => Self::Picked(None),
            (_, Some(ColumnEncoding::Double)) => Self::Real {
                count: 0,
                sum: Real::default(),
            },
            _ => Self::Exact {
                count: 0,
                sum: Whole::default(),
            },
        }
    }

    /// Adds a total of the same kind. Windows that merge have only these.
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
            (Self::Long(sum), Self::Long(part)) => sum.merge(*part),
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
            Self::Long(sum) => {
                let (json, rest) = read_bytes(bytes)?;
                **sum = json.and_then(LongSum::from_json).ok_or(Corrupt)?;
                Ok(rest)
            }
            Self::Sketch(sketch) => sketch.read(bytes),
            Self::Moments(moments) => moments.read(bytes),
            Self::Histogram(histogram) => histogram.read(bytes),
            Self::Best(best) => {
                let (value, rest) = read_bytes(bytes)?;
                *best = value.map(<[u8]>::to_vec);
                Ok(rest)
            }
            Self::Picked(picked) => {
                let (order, rest) = read_bytes(bytes)?;
                let (value, rest) = read_bytes(rest)?;
                *picked = order.map(<[u8]>::to_vec).zip(value.map(<[u8]>::to_vec));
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
            Self::Long(sum) => write_bytes(Some(sum.to_json().as_bytes()), out),
            Self::Sketch(sketch) => sketch.write(out),
            Self::Moments(moments) => moments.write(out),
            Self::Histogram(histogram) => histogram.write(out),
            Self::Best(best) => write_bytes(best.as_deref(), out),
            Self::Picked(picked) => {
                write_bytes(picked.as_ref().map(|it| &it.0[..]), out);
                write_bytes(picked.as_ref().map(|it| &it.1[..]), out);
            }
        }
    }

    /// Appends the result in the state's format. Fails if it doesn't fit its type.
    pub(super) fn result(
        &self,
        function: TotalFunction,
        data_type: &DataType,
        out: &mut Vec<u8>,
    ) -> Result<(), &'static str> {
        const RANGE: &str =
            "the result is out of range; cast the argument to a DECIMAL with more digits";
        match self {
            Self::Count(count) => codec::write_integer((*count).into(), out),
            Self::Sketch(sketch) => codec::write_integer(sketch.count(), out),
            Self::Exact { count: 0, .. }
            | Self::Real { count: 0, .. }
            | Self::Best(None)
            | Self::Picked(None) => {
                codec::write_null(out);
            }
            Self::Long(sum) => {
                match sum.result(function == TotalFunction::Long { is_average: true })? {
                    Some(number) => codec::write_text(number.as_bytes(), out),
                    None => codec::write_null(out),
                }
            }
            Self::Moments(moments) => write_number(moments.result(function)?, data_type, out),
            Self::Histogram(histogram) => write_number(histogram.result(function), data_type, out),
            Self::Exact { count, sum } => {
                let sum = sum.value().ok_or(RANGE)?;
                let value = match (function, data_type) {
                    (
                        TotalFunction::Average {
                            is_rounded: true,
                            digits,
                            ..
                        },
                        _,
                    ) => rounded_average(sum, (*count).into(), digits).ok_or(RANGE)?,
                    (TotalFunction::Average { .. }, _) => {
                        sum.checked_mul(10_000).ok_or(RANGE)? / i128::from(*count)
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
                        TotalFunction::Average { .. } => sum / *count as f64,
                        _ => sum,
                    },
                    out,
                );
            }
            Self::Best(Some(value)) if function == TotalFunction::Max => {
                out.extend(value.iter().map(|byte| !byte));
            }
            Self::Best(Some(value)) | Self::Picked(Some((_, value))) => {
                out.extend_from_slice(value);
            }
        }
        Ok(())
    }
}

fn write_number(value: Option<f64>, data_type: &DataType, out: &mut Vec<u8>) {
    match value {
        Some(value) if data_type.is_integer() => {
            codec::write_integer((value.round() as i64).into(), out);
        }
        Some(value) => codec::write_double(value, out),
        None => codec::write_null(out),
    }
}

/// The length, or -1 for none, and the bytes.
pub(super) fn write_bytes(value: Option<&[u8]>, out: &mut Vec<u8>) {
    codec::write_integer(value.map_or(-1, |it| it.len() as i128), out);
    out.extend_from_slice(value.unwrap_or_default());
}

/// Also returns the rest.
pub(super) fn read_bytes(bytes: &[u8]) -> Result<(Option<&[u8]>, &[u8]), Corrupt> {
    let (length, rest) = codec::read_integer(bytes)?;
    let Ok(length) = usize::try_from(length) else {
        return Ok((None, rest));
    };
    let (value, rest) = rest.split_at_checked(length).ok_or(Corrupt)?;
    Ok((Some(value), rest))
}
