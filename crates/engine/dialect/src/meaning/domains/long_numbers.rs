//! `sum`, `avg` and the rounding functions of a BIGNUMERIC.
//!
//! DataFusion takes such a value for a text, and refuses these calls. So a query that fails is planned again with a [`Lenient`] form of each function.
//! Once the domains are known, each such call becomes that of a BIGNUMERIC, or the usual one again.

use std::sync::Arc;

use bigdecimal::{BigDecimal, RoundingMode};
use datafusion::arrow::array::{ArrayRef, AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, FieldRef, Int64Type};
use datafusion::common::datatype::DataTypeExt;
use datafusion::common::{
    DFSchema, Result, ScalarValue, exec_datafusion_err, exec_err, internal_datafusion_err,
    internal_err, plan_err,
};
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, Expr, ExprSchemable, LogicalPlan,
    ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Union, Volatility,
    WindowFunctionDefinition, case, create_udaf, lit,
};
use mainstem_rows::schema::{ColumnType, Domain};

use super::comparisons::Known;
use super::long_sum::LongSum;
use super::texts::{Invalid, TextMap};
use super::{ResultTypes, with_columns};
use crate::limits::NUMERIC_DIGITS_MAX;
use crate::meaning::kernel::Kernel;

/// The names that `sum` and `avg` of a BIGNUMERIC have in a plan.
pub const LONG_SUM: &str = "numeric_sum";
pub const LONG_AVERAGE: &str = "numeric_avg";
const TOTALS: [&str; 2] = ["sum", "avg"];
/// `abs` has no mode.
const ROUNDINGS: [(&str, Option<RoundingMode>); 5] = [
    ("abs", None),
    ("round", Some(RoundingMode::HalfUp)),
    ("trunc", Some(RoundingMode::Down)),
    ("ceil", Some(RoundingMode::Ceiling)),
    ("floor", Some(RoundingMode::Floor)),
];

/// Gives a text for a text, and otherwise what the usual function gives. It never runs.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Lenient<F> {
    usual: Arc<F>,
    signature: Signature,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Rounded(Option<RoundingMode>);

#[derive(Debug)]
struct Total {
    is_average: bool,
    sum: LongSum,
}

/// The same planner, with the lenient functions.
pub(in crate::meaning) fn lenient(state: &SessionState) -> Result<SessionState> {
    let mut state = state.clone();
    for name in TOTALS {
        let lenient = Lenient::of(state.udaf(name)?);
        state.register_udaf(AggregateUDF::new_from_impl(lenient).into())?;
    }
    for (name, _) in ROUNDINGS {
        let lenient = Lenient::of(state.udf(name)?);
        state.register_udf(ScalarUDF::new_from_impl(lenient).into())?;
    }
    Ok(state)
}

/// Gives a call of a BIGNUMERIC its own function, and then returns true. Any other lenient call gets the usual one.
pub(super) fn resolve(expr: &mut Expr, parts: &[Known]) -> Result<bool> {
    let is_long = parts.first().is_some_and(|it| it.is(&Domain::Numeric));
    let (function, is_distinct) = match expr {
        Expr::AggregateFunction(call) => (&mut call.func, call.params.distinct),
        Expr::WindowFunction(call) => match &mut call.fun {
            WindowFunctionDefinition::AggregateUDF(function) => (function, call.params.distinct),
            WindowFunctionDefinition::WindowUDF(_) => return Ok(false),
        },
        Expr::ScalarFunction(call) => {
            let rounding = ROUNDINGS.iter().find(|it| is_long && it.0 == call.name());
            if let Some((_, mode)) = rounding {
                call.func = Rounded(*mode)
                    .function(call.args.len(), DataType::Utf8)
                    .into();
            } else if let Some(lenient) = call.func.inner().downcast_ref::<Lenient<ScalarUDF>>() {
                call.func = lenient.usual.clone();
            }
            return Ok(rounding.is_some());
        }
        _ => return Ok(false),
    };
    let is_long = is_long && TOTALS.contains(&function.name());
    if is_long && is_distinct {
        return plan_err!("{} of a BIGNUMERIC can't be DISTINCT", function.name());
    } else if is_long {
        *function = total(function.name()).into();
    } else if let Some(lenient) = function.inner().downcast_ref::<Lenient<AggregateUDF>>() {
        *function = lenient.usual.clone();
    }
    Ok(is_long)
}

/// Makes the exact numbers of a union's column BIGNUMERICs, if one of its parts is. Otherwise they would all be texts.
pub(super) fn unite(union: &mut Union, types: &mut [ResultTypes]) -> Result<()> {
    let long = Some(ColumnType::from(Domain::Numeric));
    let columns =
        Vec::from_iter((0..types[0].len()).filter(|at| types.iter().any(|it| it[*at] == long)));
    if columns.is_empty() {
        return Ok(());
    }
    for (part, types) in union.inputs.iter_mut().zip(types) {
        let schema = part.schema().clone();
        let convert = |at: usize, column: Expr| {
            let own = schema.field(at).data_type();
            (columns.contains(&at) && (own.is_integer() || own.is_decimal())).then(|| {
                types[at].clone_from(&long);
                TextMap::Canonical(Domain::Numeric, Invalid::Error).call(column, DataType::Utf8)
            })
        };
        *part = with_columns(LogicalPlan::clone(part), convert)?.into();
    }
    *union = Union::try_new_with_loose_types(std::mem::take(&mut union.inputs))?;
    Ok(())
}

/// JSON has no number for NaN and the infinities, so they are strings.
pub(super) fn to_json(number: &Expr) -> Result<Expr> {
    let words = ["NaN", "Infinity", "-Infinity"];
    let mut choice = case(number.clone());
    for word in words {
        choice = choice.when(lit(word), lit(format!("\"{word}\"")));
    }
    choice.otherwise(number.clone())
}

impl<F> Lenient<F> {
    fn of(usual: Arc<F>) -> Self {
        let signature = Signature::variadic_any(Volatility::Immutable);
        Self { usual, signature }
    }
}

impl AggregateUDFImpl for Lenient<AggregateUDF> {
    fn name(&self) -> &str {
        self.usual.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        if matches!(types, [only] if only.is_string()) {
            return Ok(DataType::Utf8);
        }
        let nulls = types.iter().map(|it| ScalarValue::try_from(it).map(lit));
        self.usual
            .call(nulls.collect::<Result<_>>()?)
            .get_type(&DFSchema::empty())
    }

    fn accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        internal_err!("{} has no types", self.usual.name())
    }
}

impl ScalarUDFImpl for Lenient<ScalarUDF> {
    fn name(&self) -> &str {
        self.usual.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8)
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs) -> Result<FieldRef> {
        if call
            .arg_fields
            .first()
            .is_some_and(|it| it.data_type().is_string())
        {
            return Ok(DataType::Utf8.into_nullable_field_ref());
        }
        // A constant can decide the type, as the digits of `round` do.
        let values = call
            .arg_fields
            .iter()
            .zip(call.scalar_arguments)
            .map(|(field, constant)| {
                constant
                    .cloned()
                    .map_or_else(|| ScalarValue::try_from(field.data_type()), Ok)
                    .map(lit)
            });
        let result = self
            .usual
            .call(values.collect::<Result<_>>()?)
            .get_type(&DFSchema::empty())?;
        Ok(result.into_nullable_field_ref())
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("{} has no types", self.usual.name())
    }
}

impl Kernel for Rounded {
    fn name(&self) -> &str {
        match self.0 {
            None => "numeric_abs",
            Some(RoundingMode::Down) => "numeric_trunc",
            Some(RoundingMode::Ceiling) => "numeric_ceil",
            Some(RoundingMode::Floor) => "numeric_floor",
            Some(_) => "numeric_round",
        }
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let numbers = cast(&columns[0], result)?;
        let places = columns
            .get(1)
            .map(|it| cast(it, &DataType::Int64))
            .transpose()?;
        let mut places = places
            .as_ref()
            .map(|it| it.as_primitive::<Int64Type>().iter());
        let results = numbers.as_string::<i32>().iter().map(|number| {
            let places = places.as_mut().map_or(Some(0), |it| it.next()?);
            number
                .zip(places)
                .map(|(number, places)| self.of_number(number, places))
                .transpose()
        });
        Ok(Arc::new(results.collect::<Result<StringArray>>()?))
    }
}

impl Rounded {
    fn of_number(&self, number: &str, places: i64) -> Result<String> {
        if number.len().max(places.unsigned_abs() as usize) > NUMERIC_DIGITS_MAX {
            return exec_err!("a BIGNUMERIC is rounded with at most {NUMERIC_DIGITS_MAX} digits");
        }
        Ok(match (self.0, number.parse::<BigDecimal>()) {
            (None, _) => number.trim_start_matches('-').to_owned(),
            (Some(mode), Ok(finite)) => finite
                .with_scale_round(places, mode)
                .with_scale(places.max(0))
                .to_plain_string(),
            (Some(_), Err(_)) => number.to_owned(),
        })
    }
}

fn total(name: &str) -> AggregateUDF {
    let is_average = name == "avg";
    let start = move |_: AccumulatorArgs| -> Result<Box<dyn Accumulator>> {
        let sum = LongSum::default();
        Ok(Box::new(Total { is_average, sum }))
    };
    create_udaf(
        if is_average { LONG_AVERAGE } else { LONG_SUM },
        vec![DataType::Utf8],
        DataType::Utf8.into(),
        Volatility::Immutable,
        Arc::new(start),
        vec![DataType::Utf8].into(),
    )
}

fn texts(columns: &[ArrayRef]) -> impl Iterator<Item = &str> {
    columns[0].as_string::<i32>().iter().flatten()
}

impl Accumulator for Total {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        texts(values).for_each(|it| self.sum.add(it, 1));
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        texts(values).for_each(|it| self.sum.add(it, -1));
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for json in texts(states) {
            let part = LongSum::from_json(json.as_bytes());
            self.sum
                .merge(part.ok_or_else(|| internal_datafusion_err!("a partial sum is corrupt"))?);
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.sum.to_json().into()])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let result = self.sum.result(self.is_average);
        result
            .map(ScalarValue::Utf8)
            .map_err(|why| exec_datafusion_err!("{why}"))
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}
