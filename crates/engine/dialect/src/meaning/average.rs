//! `avg` of decimals, rounded. DataFusion's cuts the digits off, so this divides its sum and count itself.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray, Decimal128Array};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Field, FieldRef, UInt64Type, i256};
use datafusion::common::{DFSchema, Result, ScalarValue, internal_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, Expr, GroupsAccumulator, ReversedUDAF,
    Signature, WindowFunctionDefinition,
};

use super::digits::{UNITS_MIN, note_loss};
use super::formula;
use super::rewrite::type_of;

const PRECISION: u8 = 38;
/// The digits that a sum can have more than its values.
const COUNT_DIGITS: u8 = 10;

#[derive(Debug, PartialEq, Eq, Hash)]
struct Average {
    usual: Arc<AggregateUDF>,
    /// True if it has the digits of [a quotient](super::quotients). Otherwise it has four more than its values.
    is_fine: bool,
}

/// An accumulator with more digits than `result`. Only with `DISTINCT` does it divide.
#[derive(Debug)]
struct Finer<T> {
    usual: T,
    result: DataType,
    is_distinct: bool,
}

/// The average of `count` values, with `digits` more after the point than their sum has. `None` if it is too large.
pub fn rounded_average(sum: i128, count: i128, digits: u8) -> Option<i128> {
    let factor = i256::from_i128(10).checked_pow(digits.into())?;
    let (sum, count) = (
        i256::from_i128(sum).checked_mul(factor)?,
        i256::from_i128(count),
    );
    formula::quotient(sum, count).ok()?.to_i128()
}

pub fn is_rounded(function: &AggregateUDF) -> bool {
    function.inner().downcast_ref::<Average>().is_some()
}

pub(super) fn correct(expr: &Expr, schema: &DFSchema, is_fine: bool) -> Option<Expr> {
    let rounded = |usual: &Arc<AggregateUDF>| {
        let is_cut =
            usual.name() == "avg" && matches!(type_of(expr, schema), DataType::Decimal128(_, ..38));
        let usual = usual.clone();
        is_cut.then(|| Arc::new(AggregateUDF::new_from_impl(Average { usual, is_fine })))
    };
    match expr {
        Expr::AggregateFunction(call) => rounded(&call.func).map(|function| {
            let mut call = call.clone();
            call.func = function;
            Expr::AggregateFunction(call)
        }),
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::AggregateUDF(usual) => rounded(usual).map(|function| {
                let mut call = call.clone();
                call.fun = WindowFunctionDefinition::AggregateUDF(function);
                Expr::WindowFunction(call)
            }),
            WindowFunctionDefinition::WindowUDF(_) => None,
        },
        _ => None,
    }
}

impl<T> Finer<T> {
    fn new<'a>(
        mut call: AccumulatorArgs<'a>,
        usual: impl FnOnce(AccumulatorArgs<'a>) -> Result<T>,
    ) -> Result<Box<Self>> {
        let result = call.return_type().clone();
        if let DataType::Decimal128(precision, scale) = result {
            let more = (PRECISION - COUNT_DIGITS).saturating_sub(precision).max(1);
            let finer = DataType::Decimal128(PRECISION, scale + more.cast_signed());
            call.return_field = Arc::new(Field::new(call.name, finer, true));
        }
        let (is_distinct, usual) = (call.is_distinct, usual(call)?);
        Ok(Box::new(Self {
            usual,
            result,
            is_distinct,
        }))
    }

    /// The state of DataFusion's accumulator has the counts and the sums.
    fn divided(&self, state: &[ArrayRef]) -> Result<ArrayRef> {
        let (&DataType::Decimal128(precision, scale), [counts, sums]) = (&self.result, state)
        else {
            return internal_err!("an average has a count and a sum");
        };
        let sums = sums.as_primitive::<Decimal128Type>();
        let rows = sums.iter().zip(counts.as_primitive::<UInt64Type>());
        let averages = rows.map(|(sum, count)| {
            let average = sum.zip(count.filter(|it| *it > 0)).map(|(sum, count)| {
                let average = rounded_average(sum, count.into(), scale.abs_diff(sums.scale()));
                let fits = |it: &i128| it.unsigned_abs() < 10_u128.pow(precision.into());
                average.filter(fits).ok_or_else(formula::out_of_range)
            });
            average.transpose()
        });
        let averages = averages.collect::<Result<Decimal128Array>>()?;
        Ok(Arc::new(
            averages.with_precision_and_scale(precision, scale)?,
        ))
    }

    fn rounded(&self, finer: &ArrayRef) -> Result<ArrayRef> {
        if let (Some(values), DataType::Decimal128(_, scale)) =
            (finer.as_primitive_opt::<Decimal128Type>(), &self.result)
        {
            let unit = 10_i128.pow(values.scale().abs_diff(*scale).into());
            let is_lost = |value: i128| value.abs() < UNITS_MIN * unit && value % unit != 0;
            if values.iter().flatten().any(is_lost) {
                note_loss();
            }
        }
        let options = CastOptions {
            safe: false,
            ..CastOptions::default()
        };
        Ok(cast_with_options(finer, &self.result, &options)?)
    }
}

impl AggregateUDFImpl for Average {
    fn name(&self) -> &str {
        self.usual.name()
    }

    fn signature(&self) -> &Signature {
        self.usual.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match types {
            [DataType::Decimal128(_, scale)] if self.is_fine => Ok(super::quotients::fine(
                *scale,
                self.usual.return_type(types).ok(),
            )),
            _ => self.usual.return_type(types),
        }
    }

    fn state_fields(&self, call: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        self.usual.state_fields(call)
    }

    fn accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Finer::new(call, |call| self.usual.accumulator(call))?)
    }

    fn groups_accumulator_supported(&self, call: AccumulatorArgs) -> bool {
        self.usual.groups_accumulator_supported(call)
    }

    fn create_groups_accumulator(
        &self,
        call: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        let usual = |call| self.usual.create_groups_accumulator(call);
        Ok(Finer::new(call, usual)?)
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}

impl Accumulator for Finer<Box<dyn Accumulator>> {
    fn evaluate(&mut self) -> Result<ScalarValue> {
        let average = if self.is_distinct {
            let finer = self.usual.evaluate()?.to_array()?;
            self.rounded(&finer)?
        } else {
            let state = self.usual.state()?;
            let state = state.iter().map(ScalarValue::to_array);
            self.divided(&state.collect::<Result<Vec<_>>>()?)?
        };
        ScalarValue::try_from_array(&average, 0)
    }

    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.usual.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.usual.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.usual.supports_retract_batch()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.usual.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.usual.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.usual.size()
    }
}

impl GroupsAccumulator for Finer<Box<dyn GroupsAccumulator>> {
    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let state = self.usual.state(emit_to)?;
        self.divided(&state)
    }

    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        total: usize,
    ) -> Result<()> {
        self.usual.update_batch(values, groups, filter, total)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        self.usual.state(emit_to)
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        total: usize,
    ) -> Result<()> {
        self.usual.merge_batch(states, groups, filter, total)
    }

    fn size(&self) -> usize {
        self.usual.size()
    }
}
