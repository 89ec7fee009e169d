//! `sum` and `avg` of intervals, which DataFusion has only for the differences of times.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
};
use datafusion::common::types::logical_interval_mdn;
use datafusion::common::{Result, ScalarValue, exec_datafusion_err};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Coercion, GroupsAccumulator, ReversedUDAF,
    Signature, TypeSignature, TypeSignatureClass,
};
use datafusion::prelude::SessionContext;

use super::intervals::{INTERVAL, is_interval};
use super::operators::Scaled;

/// Passes any other type to the usual function.
#[derive(Debug, PartialEq, Eq, Hash)]
struct WithIntervals {
    usual: Arc<AggregateUDF>,
    signature: Signature,
}

#[derive(Debug)]
struct Total {
    is_average: bool,
    sum: IntervalMonthDayNano,
    count: i64,
}

pub(crate) fn install(context: &SessionContext) {
    for usual in ["sum", "avg"].into_iter().flat_map(|it| context.udaf(it)) {
        let mut signature = usual.signature().clone();
        let mut forms = match signature.type_signature {
            TypeSignature::OneOf(forms) => forms,
            only => vec![only],
        };
        let interval = TypeSignatureClass::Native(logical_interval_mdn());
        forms.push(TypeSignature::Coercible(vec![Coercion::new_exact(
            interval,
        )]));
        signature.type_signature = TypeSignature::OneOf(forms);
        context.register_udaf(AggregateUDF::new_from_impl(WithIntervals {
            usual,
            signature,
        }));
    }
}

impl AggregateUDFImpl for WithIntervals {
    fn name(&self) -> &str {
        self.usual.name()
    }

    fn aliases(&self) -> &[String] {
        self.usual.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match types.iter().any(is_interval) {
            true => Ok(INTERVAL),
            false => self.usual.return_type(types),
        }
    }

    fn state_fields(&self, call: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        if !is_interval(call.return_type()) {
            return self.usual.state_fields(call);
        }
        let field = |what, of| Field::new(format_state_name(call.name, what), of, true).into();
        Ok(vec![
            field("sum", INTERVAL),
            field("count", DataType::Int64),
        ])
    }

    fn accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        match (is_interval(call.return_type()), call.is_distinct) {
            (false, _) => self.usual.accumulator(call),
            (true, true) => Err(exec_datafusion_err!(
                "{} of intervals can't be DISTINCT",
                self.name()
            )),
            (true, false) => Ok(Box::new(Total {
                is_average: self.name() == "avg",
                sum: IntervalMonthDayNano::ZERO,
                count: 0,
            })),
        }
    }

    fn create_sliding_accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        match is_interval(call.return_type()) {
            true => self.accumulator(call),
            false => self.usual.create_sliding_accumulator(call),
        }
    }

    fn groups_accumulator_supported(&self, call: AccumulatorArgs) -> bool {
        !is_interval(call.return_type()) && self.usual.groups_accumulator_supported(call)
    }

    fn create_groups_accumulator(
        &self,
        call: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        self.usual.create_groups_accumulator(call)
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}

fn too_long() -> datafusion::common::DataFusionError {
    exec_datafusion_err!("a sum of intervals is too long")
}

impl Total {
    /// Returns how many intervals it has added, or with a `sign` of -1 taken away.
    fn add(&mut self, column: &ArrayRef, sign: i32) -> Result<i64> {
        let factor = IntervalMonthDayNano::new(sign, sign, sign.into());
        let mut all = column
            .as_primitive::<IntervalMonthDayNanoType>()
            .iter()
            .flatten();
        all.try_fold(0, |count, next| {
            let sum = next
                .checked_mul(factor)
                .and_then(|it| self.sum.checked_add(it));
            self.sum = sum.ok_or_else(too_long)?;
            Ok(count + 1)
        })
    }
}

impl Accumulator for Total {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.count += self.add(&values[0], 1)?;
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.count -= self.add(&values[0], -1)?;
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.add(&states[0], 1)?;
        self.count += states[1]
            .as_primitive::<Int64Type>()
            .iter()
            .flatten()
            .sum::<i64>();
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let sum = ScalarValue::IntervalMonthDayNano(Some(self.sum));
        Ok(vec![sum, self.count.into()])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let average = || Scaled { divides: true }.of(self.sum, self.count as f64);
        Ok(ScalarValue::IntervalMonthDayNano(match self.count {
            0 => None,
            _ if self.is_average => Some(average().ok_or_else(too_long)?),
            _ => Some(self.sum),
        }))
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}
