//! PostgreSQL's operators and functions on arrays. A text can stand for an array, as `{1,2}` or as JSON.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int64Array, ListArray, ListBuilder, StringBuilder,
    make_comparator,
};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::{SortOptions, concat};
use datafusion::arrow::datatypes::{DataType, Field, Int64Type};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use mainstem_rows::shape::{element_type, map_parts};

use super::kernels::{self, compacted, convert, pick, present};
use super::operation::{Operation, common};
use crate::array_literal::array_elements;
use crate::json;
use crate::limits::EXAMPLE_CHARS_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum ListFunction {
    /// The elements of a text.
    Parsed,
    /// `@>`
    Contains,
    /// `&&`
    Overlaps,
    Cat,
    Append,
    Prepend,
    Remove,
    Position,
    Lower,
    Upper,
    Dimensions,
}

/// The array that a text stands for. Its elements are texts.
pub(crate) fn parsed(text: Expr) -> Expr {
    Operation::List(ListFunction::Parsed).call([text])
}

/// True for a constant such as `'{1,2}'`.
pub(super) fn is_literal(value: &Expr) -> bool {
    let text = value.as_literal().and_then(|it| it.try_as_str()?);
    text.is_some_and(|it| it.trim_start().starts_with('{'))
}

fn is_array_literal(value: &Expr) -> bool {
    let text = value.as_literal().and_then(|it| it.try_as_str()?);
    text.and_then(array_elements).is_some()
}

/// Plans `@>`, `<@`, `&&` and `||`. `None` unless the operator is for arrays.
pub(super) fn operator(
    left: &Expr,
    op: &BinaryOperator,
    right: &Expr,
    schema: &DFSchema,
) -> Option<Expr> {
    use BinaryOperator::{ArrowAt, AtArrow, PGOverlap, StringConcat};
    let sides = match op {
        AtArrow | PGOverlap | StringConcat => [left, right],
        ArrowAt => [right, left],
        _ => return None,
    };
    let types = [
        sides[0].get_type(schema).ok()?,
        sides[1].get_type(schema).ok()?,
    ];
    let are_lists = types.each_ref().map(|it| element_type(it).is_some());
    let function = match (op, are_lists) {
        // With a text, `||` joins texts. A release offered that.
        (StringConcat, _) if types.iter().any(DataType::is_string) => return None,
        (StringConcat, [false, false]) => return None,
        (StringConcat, [true, false]) if !types[1].is_null() => ListFunction::Append,
        (StringConcat, [false, true]) if !types[0].is_null() => ListFunction::Prepend,
        (StringConcat, _) => ListFunction::Cat,
        // Two texts can be JSON, for which these operators mean something else.
        (_, [false, false]) if !sides.into_iter().any(is_array_literal) => return None,
        (PGOverlap, _) => ListFunction::Overlaps,
        _ => ListFunction::Contains,
    };
    let sides = [0, 1].map(|at| match types[at].is_string() {
        true => parsed(sides[at].clone()),
        false => sides[at].clone(),
    });
    Some(Operation::List(function).call(sides))
}

impl ListFunction {
    /// Those that a query can call by name.
    pub(super) const NAMED: [Self; 8] = [
        Self::Cat,
        Self::Append,
        Self::Prepend,
        Self::Remove,
        Self::Position,
        Self::Lower,
        Self::Upper,
        Self::Dimensions,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Parsed => "as_array",
            Self::Contains => "array_contains",
            Self::Overlaps => "array_overlaps",
            Self::Cat => "array_cat",
            Self::Append => "array_append",
            Self::Prepend => "array_prepend",
            Self::Remove => "array_remove",
            Self::Position => "array_position",
            Self::Lower => "array_lower",
            Self::Upper => "array_upper",
            Self::Dimensions => "array_ndims",
        }
    }

    /// The type in which the elements meet. `None` if the arguments don't fit.
    fn element(self, types: &[DataType]) -> Option<DataType> {
        let of = |list: &DataType| match element_type(list) {
            _ if list.is_null() => Some(DataType::Null),
            _ if list.is_string() => Some(DataType::Utf8),
            // PostgreSQL would see more dimensions there.
            Some(DataType::List(_)) => None,
            element => element.filter(|_| map_parts(list).is_none()).cloned(),
        };
        let element = match (self, types) {
            (Self::Parsed | Self::Dimensions, [list]) => of(list),
            (Self::Lower | Self::Upper, [list, at]) if at.is_integer() || at.is_null() => of(list),
            (Self::Contains | Self::Overlaps | Self::Cat, [one, other]) => {
                common(&of(one)?, &of(other)?)
            }
            (Self::Append | Self::Remove | Self::Position, [list, value])
            | (Self::Prepend, [value, list]) => common(&of(list)?, value),
            _ => None,
        };
        element.map(|it| if it.is_null() { DataType::Utf8 } else { it })
    }

    pub(super) fn result(self, types: &[DataType]) -> Option<DataType> {
        let element = self.element(types)?;
        Some(match self {
            Self::Contains | Self::Overlaps => DataType::Boolean,
            Self::Position | Self::Lower | Self::Upper | Self::Dimensions => DataType::Int64,
            _ => DataType::new_list(element, true),
        })
    }

    pub(super) fn apply(self, columns: &[ArrayRef]) -> Result<ArrayRef> {
        let types = Vec::from_iter(columns.iter().map(|it| it.data_type().clone()));
        let element = self.element(&types).unwrap_or(DataType::Utf8);
        let lists = |at: usize| as_lists(&columns[at], &element);
        let alone = |at: usize| as_lists(&kernels::array(&columns[at..=at], &element)?, &element);
        match self {
            Self::Parsed => Ok(Arc::new(lists(0)?)),
            Self::Contains | Self::Overlaps => self.search(&lists(0)?, &lists(1)?),
            Self::Cat => joined(&lists(0)?, &lists(1)?),
            Self::Append => joined(&lists(0)?, &alone(1)?),
            Self::Prepend => joined(&alone(0)?, &lists(1)?),
            Self::Remove | Self::Position => {
                self.find(&lists(0)?, &convert(&columns[1], &element)?)
            }
            Self::Lower | Self::Upper | Self::Dimensions => self.bounds(&lists(0)?, columns.get(1)),
        }
    }

    /// Sorts each array first, so that two long ones take no quadratic time. NULL equals nothing.
    fn search(self, lists: &ListArray, wanted: &ListArray) -> Result<ArrayRef> {
        let order = make_comparator(lists.values(), lists.values(), SortOptions::default())?;
        let compare = make_comparator(lists.values(), wanted.values(), SortOptions::default())?;
        let answer = |row: usize| {
            let (mut sorted, mut all) =
                (Vec::from_iter(present(lists, row)?), present(wanted, row)?);
            sorted.sort_by(|one, other| order(*one, *other));
            let is_there = |at: usize| {
                wanted.values().is_valid(at)
                    && sorted.binary_search_by(|it| compare(*it, at)).is_ok()
            };
            Some(match self {
                Self::Contains => all.all(is_there),
                _ => all.any(is_there),
            })
        };
        Ok(Arc::new(
            (0..lists.len()).map(answer).collect::<BooleanArray>(),
        ))
    }

    /// Here, NULL equals NULL.
    fn find(self, lists: &ListArray, values: &ArrayRef) -> Result<ArrayRef> {
        let compare = make_comparator(lists.values(), values, SortOptions::default())?;
        let rows = 0..lists.len();
        if self == Self::Position {
            let first = |row: usize| {
                let found = present(lists, row)?
                    .zip(1_i64..)
                    .find(|(at, _)| compare(*at, row).is_eq());
                Some(found?.1)
            };
            return Ok(Arc::new(rows.map(first).collect::<Int64Array>()));
        }
        let kept = |row| {
            Some(
                present(lists, row)?
                    .filter(|at| compare(*at, row).is_ne())
                    .collect(),
            )
        };
        built(lists.values(), rows.map(kept).collect())
    }

    /// An empty array has no dimension, and any other has one.
    fn bounds(self, lists: &ListArray, dimensions: Option<&ArrayRef>) -> Result<ArrayRef> {
        let dimensions = dimensions
            .map(|it| convert(it, &DataType::Int64))
            .transpose()?;
        let dimensions = dimensions.as_ref().map(|it| it.as_primitive::<Int64Type>());
        let bound = |row: usize| {
            let is_first = dimensions.is_none_or(|it| it.is_valid(row) && it.value(row) == 1);
            let length = i64::from(lists.value_length(row));
            let bound = if self == Self::Upper { length } else { 1 };
            (is_first && lists.is_valid(row) && length > 0).then_some(bound)
        };
        Ok(Arc::new(
            (0..lists.len()).map(bound).collect::<Int64Array>(),
        ))
    }
}

fn as_lists(column: &ArrayRef, element: &DataType) -> Result<ListArray> {
    let lists: ArrayRef = match column.as_list_opt::<i32>() {
        Some(lists) => compacted(lists)?,
        None => {
            let mut lists = ListBuilder::new(StringBuilder::new());
            for text in convert(column, &DataType::Utf8)?.as_string::<i32>() {
                match text.filter(|it| it.trim_start().starts_with('{')) {
                    Some(text) => lists.append_value(array_elements(text).ok_or_else(|| {
                        ArrowError::CastError(format!(
                            "malformed array literal: '{text:.EXAMPLE_CHARS_MAX$}'"
                        ))
                    })?),
                    None => json::append_list(&mut lists, text, true)?,
                }
            }
            Arc::new(lists.finish())
        }
    };
    let lists = convert(&lists, &DataType::new_list(element.clone(), true))?;
    Ok(lists.as_list::<i32>().clone())
}

/// NULL counts as an empty array, unless both are NULL.
fn joined(first: &ListArray, second: &ListArray) -> Result<ArrayRef> {
    let values = concat(&[first.values().as_ref(), second.values().as_ref()])?;
    let places = |row: usize| {
        let rest = present(second, row).into_iter().flatten();
        let all = present(first, row).into_iter().flatten();
        let all = all.chain(rest.map(|at| first.values().len() + at));
        (first.is_valid(row) || second.is_valid(row)).then(|| all.collect())
    };
    built(&values, (0..first.len()).map(places).collect())
}

/// Arrays of the values at these places.
fn built(values: &ArrayRef, rows: Vec<Option<Vec<usize>>>) -> Result<ArrayRef> {
    let lengths = rows.iter().map(|it| it.as_ref().map_or(0, Vec::len));
    let offsets = OffsetBuffer::from_lengths(lengths);
    let nulls = NullBuffer::from_iter(rows.iter().map(Option::is_some));
    let values = pick(values, rows.into_iter().flatten().flatten().map(Some))?;
    let field = Field::new_list_field(values.data_type().clone(), true);
    Ok(Arc::new(ListArray::try_new(
        field.into(),
        offsets,
        values,
        Some(nulls),
    )?))
}
