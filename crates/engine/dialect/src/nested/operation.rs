//! The functions on nested values, and the types of their results. No result is much larger than its arguments, as `memory/` assumes.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::common::{Result, ScalarValue, plan_datafusion_err, plan_err};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::type_coercion::binary::comparison_coercion;
use datafusion::logical_expr::{
    ColumnarValue, Expr, Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignature, Volatility, lit,
};
use mainstem_rows::schema::{named, type_name};
use mainstem_rows::shape::{element_type, map_parts};
use mainstem_syntax::error::refusal;
use mainstem_syntax::planner_error::unfit_arguments;

use super::kernels::{self, Comparison};
use super::lists::ListFunction;
use crate::json;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Operation {
    /// `a.b` and `a['b']`. The name is also the second argument.
    Field(String, Access),
    /// `a[1]` and `m[k]`
    Element,
    /// `ARRAY[a, b]`
    Array,
    /// `a < ANY (b)`
    Quantified(Comparison),
    /// Has the name that the user calls it by.
    Length(&'static str),
    List(ListFunction),
    Keys,
    Values,
    ToJson,
    /// `#>` and `#>>`
    JsonPath {
        as_text: bool,
    },
    /// The elements of a JSON array as a list.
    JsonElements {
        as_text: bool,
    },
    /// The list 1, 2, ... with the length of another.
    Positions,
    /// NULL for an empty list.
    Filled,
    /// Returns its argument, which the optimizer can't see.
    Hidden,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Access {
    Dot,
    Brackets,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    operation: Operation,
    signature: Signature,
}

/// Those that a query can call by name.
pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let lengths = [
        "cardinality",
        "array_length",
        "json_array_length",
        "jsonb_array_length",
    ];
    let others = [Operation::Keys, Operation::Values, Operation::ToJson];
    let all = lengths.map(Operation::Length).into_iter().chain(others);
    let all = all.chain(ListFunction::NAMED.map(Operation::List));
    all.map(|it| Arc::new(it.function())).collect()
}

pub(super) fn field(of: Expr, name: &str, access: Access) -> Expr {
    Operation::Field(name.to_owned(), access).call([of, lit(name)])
}

/// True for `a['b']` and `a[1]`.
pub(crate) fn is_subscript(call: &ScalarFunction) -> bool {
    matches!(
        Operation::of(&call.func),
        Some(Operation::Field(_, Access::Brackets) | Operation::Element)
    )
}

/// The `<` of `a < ANY (b)`.
pub(crate) fn quantified_operator(call: &ScalarFunction) -> Option<Operator> {
    match Operation::of(&call.func)? {
        Operation::Quantified(comparison) => Some(comparison.operator),
        _ => None,
    }
}

impl Operation {
    fn function(self) -> ScalarUDF {
        let any = vec![TypeSignature::Nullary, TypeSignature::VariadicAny];
        ScalarUDF::new_from_impl(Function {
            operation: self,
            signature: Signature::one_of(any, Volatility::Immutable),
        })
    }

    pub(super) fn call(self, arguments: impl Into<Vec<Expr>>) -> Expr {
        self.function().call(arguments.into())
    }

    pub(super) fn of(function: &ScalarUDF) -> Option<&Self> {
        Some(&function.inner().downcast_ref::<Function>()?.operation)
    }

    /// `None` if the arguments don't fit.
    fn result(&self, types: &[DataType]) -> Option<DataType> {
        let list = |of: &DataType| DataType::new_list(of.clone(), true);
        let is_text = |it: &DataType| it.is_string() || it.is_null();
        let is_whole = |it: &DataType| it.is_integer() || it.is_null();
        match (self, types) {
            (Self::Field(..) | Self::Element, [of, key]) if is_text(of) => {
                (is_text(key) || is_whole(key)).then_some(DataType::Utf8)
            }
            (Self::Field(..) | Self::Element, [of, key]) => match map_parts(of) {
                Some((keys, values)) => {
                    (is_text(key) || (is_whole(keys) && is_whole(key))).then(|| values.clone())
                }
                None => element_type(of).filter(|_| is_whole(key)).cloned(),
            },
            (Self::Array, all) => Some(list(
                &all.iter().try_fold(DataType::Null, |a, b| common(&a, b))?,
            )),
            (Self::Quantified(_), [value, all]) => {
                common(value, element_type(all)?).map(|_| DataType::Boolean)
            }
            (Self::Length(_), [of]) => {
                (is_text(of) || element_type(of).is_some()).then_some(DataType::Int64)
            }
            (Self::List(function), all) => function.result(all),
            (Self::Keys, [map]) => Some(list(map_parts(map)?.0)),
            (Self::Values, [map]) => Some(list(map_parts(map)?.1)),
            (Self::ToJson, [_]) => Some(DataType::Utf8),
            (Self::JsonPath { .. }, [of, path]) => {
                (is_text(of) && is_text(path)).then_some(DataType::Utf8)
            }
            (Self::JsonElements { .. }, [of]) => is_text(of).then(|| list(&DataType::Utf8)),
            (Self::Positions, [_]) => Some(list(&DataType::Int64)),
            (Self::Filled | Self::Hidden, [same]) => Some(same.clone()),
            _ => None,
        }
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let Some(first) = columns.first().filter(|_| *self != Self::Array) else {
            return kernels::array(columns, element_type(result).unwrap_or(&DataType::Null));
        };
        let text = || cast(first, &DataType::Utf8);
        match (self, first.data_type()) {
            (Self::Field(name, _), DataType::Struct(fields)) => {
                kernels::field(first.as_struct(), place(fields, name)?)
            }
            (Self::Field(..) | Self::Element, map) if map_parts(map).is_some() => {
                kernels::value(first.as_list(), &columns[1])
            }
            (Self::Element, DataType::List(_)) => kernels::element(first.as_list(), &columns[1]),
            (Self::Field(..) | Self::Element, _) => {
                json::subscripts(text()?.as_string(), &columns[1])
            }
            (Self::Quantified(comparison), _) => comparison.apply(first, columns[1].as_list()),
            (Self::Length(_), DataType::List(_)) => Ok(kernels::lengths(first.as_list())),
            (Self::Length(_), _) => Ok(kernels::lengths(&json::lists(text()?.as_string(), false)?)),
            (Self::List(function), _) => function.apply(columns),
            (Self::Keys, _) => kernels::entries(first.as_list(), 0),
            (Self::Values, _) => kernels::entries(first.as_list(), 1),
            (Self::ToJson, _) => kernels::to_json(first),
            (Self::JsonPath { as_text }, _) => {
                json::paths(text()?.as_string(), &columns[1], *as_text)
            }
            (Self::JsonElements { as_text }, _) => {
                Ok(Arc::new(json::lists(text()?.as_string(), *as_text)?))
            }
            (Self::Positions, _) => Ok(kernels::positions(first.as_list())),
            (Self::Filled, _) => kernels::filled(first.as_list()),
            (Self::Hidden | Self::Array, _) => Ok(first.clone()),
        }
    }
}

/// The type in which two values meet.
pub(super) fn common(one: &DataType, other: &DataType) -> Option<DataType> {
    match (one, other) {
        (DataType::Null, only) | (only, DataType::Null) => Some(only.clone()),
        // A DECIMAL can't hold every DOUBLE.
        (double, number) | (number, double) if double.is_floating() && number.is_numeric() => {
            Some(DataType::Float64)
        }
        (text, typed) | (typed, text) if text.is_string() => {
            (!typed.is_nested()).then(|| typed.clone())
        }
        _ => comparison_coercion(one, other),
    }
}

/// Finds a field exactly, or else in another case.
pub(super) fn place(fields: &Fields, name: &str) -> Result<usize> {
    let found = named(&fields[..], name, |field| field.name());
    let at = fields.iter().position(|field| Some(field) == found);
    at.ok_or_else(|| {
        let names = Vec::from_iter(fields.iter().map(|field| field.name().as_str()));
        plan_datafusion_err!(
            "the ROW has no field \"{name}\"; its fields are {}",
            names.join(", ")
        )
    })
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        match self.operation {
            Operation::Field(..) => "field",
            Operation::Element => "element",
            Operation::Array => "ARRAY",
            Operation::Quantified(Comparison { is_all: true, .. }) => "ALL",
            Operation::Quantified(_) => "ANY",
            Operation::Length(name) => name,
            Operation::List(function) => function.name(),
            Operation::Keys => "map_keys",
            Operation::Values => "map_values",
            Operation::ToJson => "to_json",
            Operation::JsonPath { as_text: false } => "json_path",
            Operation::JsonPath { as_text: true } => "json_path_text",
            Operation::JsonElements { as_text: false } => "json_array_elements",
            Operation::JsonElements { as_text: true } => "json_array_elements_text",
            Operation::Positions => "positions",
            Operation::Filled => "filled",
            Operation::Hidden => "hidden",
        }
    }

    /// The planner tells expressions apart by this name.
    fn schema_name(&self, arguments: &[Expr]) -> Result<String> {
        let names = Vec::from_iter(arguments.iter().map(|it| it.schema_name().to_string()));
        Ok(match (&self.operation, &names[..]) {
            (Operation::Field(name, _), [of, _]) => format!("{of}[{name}]"),
            (Operation::Element, [of, key]) => format!("{of}[{key}]"),
            // The released name.
            (Operation::Quantified(it), [value, all])
                if it.operator == Operator::Eq && !it.is_all =>
            {
                format!("array_has({all},{value})")
            }
            (Operation::Quantified(it), [value, all]) => {
                format!("{value} {} {}({all})", it.operator, self.name())
            }
            _ => format!("{}({})", self.name(), names.join(",")),
        })
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        if let (Operation::Field(name, _), [DataType::Struct(fields), _]) = (&self.operation, types)
        {
            return Ok(fields[place(fields, name)?].data_type().clone());
        }
        if let Some(result) = self.operation.result(types) {
            return Ok(result);
        }
        let names = Vec::from_iter(types.iter().map(type_name));
        match (&self.operation, &names[..]) {
            (Operation::Field(name, _), [of, _]) if element_type(&types[0]).is_some() => {
                plan_err!(
                    "{of} has no field \"{name}\"; take one element with [1], or all with CROSS JOIN UNNEST"
                )
            }
            (Operation::Field(name, _), [of, _]) => plan_err!("{of} has no field \"{name}\""),
            (Operation::Element, [of, key]) => {
                plan_err!("{of} can't have a subscript of type {key}")
            }
            _ => {
                let call = format!("{}({})", self.name(), names.join(", "));
                Err(refusal(unfit_arguments(&call)))
            }
        }
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let columns = ColumnarValue::values_to_arrays(&call.args)?;
        let result = self.operation.apply(&columns, call.return_type())?;
        let is_constant = |value| matches!(value, &ColumnarValue::Scalar(_));
        Ok(match call.args.iter().all(is_constant) {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?),
            false => ColumnarValue::Array(result),
        })
    }
}
