//! `percentile_cont`, which DataFusion interpolates in steps of a millionth, and `regr_r2`, which it leaves NULL for a constant.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Float64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{DFSchema, Result, ScalarValue, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Expr, Signature, WindowFunctionDefinition,
};
use datafusion::physical_expr::expressions::Literal;

const PERCENTILE: &str = "percentile_cont";
const FIT: &str = "regr_r2";

#[derive(Debug, PartialEq, Eq, Hash)]
struct Corrected(Arc<AggregateUDF>);

#[derive(Debug)]
struct Percentile {
    values: Vec<f64>,
    fraction: f64,
    is_descending: bool,
    is_distinct: bool,
    result: DataType,
}

/// DataFusion's accumulator, with another result.
#[derive(Debug)]
struct Fit(Box<dyn Accumulator>);

pub(super) fn correct(expr: &Expr, _: &DFSchema) -> Option<Expr> {
    let corrected =
        |usual: &Arc<AggregateUDF>| Arc::new(AggregateUDF::new_from_impl(Corrected(usual.clone())));
    match expr {
        Expr::AggregateFunction(call) if matches!(call.func.name(), PERCENTILE | FIT) => {
            let mut call = call.clone();
            call.func = corrected(&call.func);
            Some(Expr::AggregateFunction(call))
        }
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::AggregateUDF(usual) if usual.name() == FIT => {
                let mut call = call.clone();
                call.fun = WindowFunctionDefinition::AggregateUDF(corrected(usual));
                Some(Expr::WindowFunction(call))
            }
            _ => None,
        },
        _ => None,
    }
}

impl AggregateUDFImpl for Corrected {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        self.0.return_type(arguments)
    }

    fn supports_within_group_clause(&self) -> bool {
        self.0.supports_within_group_clause()
    }

    fn state_fields(&self, call: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        if self.name() == FIT {
            return self.0.state_fields(call);
        }
        let values = DataType::new_list(DataType::Float64, true);
        Ok(vec![Field::new(call.name, values, true).into()])
    }

    fn accumulator(&self, call: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        if self.name() == FIT {
            return Ok(Box::new(Fit(self.0.accumulator(call)?)));
        }
        let constant = call
            .exprs
            .get(1)
            .and_then(|it| it.downcast_ref::<Literal>());
        match constant
            .map(|it| it.value().cast_to(&DataType::Float64))
            .transpose()?
        {
            Some(ScalarValue::Float64(Some(fraction))) if (0.0..=1.0).contains(&fraction) => {
                Ok(Box::new(Percentile {
                    values: Vec::new(),
                    fraction,
                    is_descending: call
                        .order_bys
                        .first()
                        .is_some_and(|it| it.options.descending),
                    is_distinct: call.is_distinct,
                    result: call.return_type().clone(),
                }))
            }
            _ => plan_err!("the fraction of percentile_cont must be a constant between 0 and 1"),
        }
    }
}

impl Accumulator for Percentile {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let values = cast(&columns[0], &DataType::Float64)?;
        self.values
            .extend(values.as_primitive::<Float64Type>().iter().flatten());
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let mut lists = states[0].as_list::<i32>().iter().flatten();
        lists.try_for_each(|values| self.update_batch(&[values]))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = Arc::new(Float64Array::from(self.values.clone()));
        Ok(vec![
            SingleRowListArrayBuilder::new(values).build_list_scalar(),
        ])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let values = &mut self.values;
        values.sort_unstable_by(f64::total_cmp);
        if self.is_distinct {
            values.dedup_by_key(|it| it.to_bits());
        }
        if self.is_descending {
            values.reverse();
        }
        let result = values.len().checked_sub(1).map(|last| {
            let place = self.fraction * last as f64;
            let [low, high] = [place.floor(), place.ceil()].map(|it| values[it as usize]);
            if place.fract() > 0.0 {
                low + place.fract() * (high - low)
            } else {
                low
            }
        });
        ScalarValue::Float64(result).cast_to(&self.result)
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.values.capacity() * size_of::<f64>()
    }
}

impl Accumulator for Fit {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(columns)
    }

    fn retract_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.0.retract_batch(columns)
    }

    fn supports_retract_batch(&self) -> bool {
        self.0.supports_retract_batch()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge_batch(states)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.0.state()
    }

    /// The state has the count, both means, and then the sums of squares of x and of y.
    fn evaluate(&mut self) -> Result<ScalarValue> {
        let zero = ScalarValue::Float64(Some(0.0));
        match &self.0.state()?[..] {
            [_, _, _, x, y, _] if *x != zero && *y == zero => Ok(ScalarValue::Float64(Some(1.0))),
            _ => self.0.evaluate(),
        }
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}
