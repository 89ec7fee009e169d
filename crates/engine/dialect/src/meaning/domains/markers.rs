//! Stands in for what DataFusion can't plan: casts to domains, `COLLATE`, and the operators of values that it takes for texts.

use std::ops::ControlFlow;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, internal_err};
use datafusion::logical_expr::binary::BinaryTypeCoercer;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{self, BinaryOperator, CastKind};
use mainstem_rows::schema::Domain;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{call, cast_domain, collation, normal, take};
use mainstem_syntax::walk;

use crate::builtin::syntax::text;
use crate::builtin::{gives_jsonb, named};
use crate::meaning::kernel::Kernel;
use crate::meaning::quoted::text_of;

const TYPED: &str = "$typed";

/// A cast to a domain is planned as `CAST($typed(value, domain) AS TEXT)`, so its column has the name that any cast has.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Typed(Signature);

/// An operator with a text on one side. Only the domain of that side says what it does.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Pending(pub(super) Operator);

/// Plans the operators of JSON, and those that are [`Pending`].
#[derive(Debug)]
pub(crate) struct TextOperators;

pub(in crate::meaning) fn install(context: &SessionContext) {
    let signature = Signature::any(2, Volatility::Immutable);
    context.register_udf(ScalarUDF::new_from_impl(Typed(signature)));
}

/// True for an expression that gives a domain, whatever its tables have.
pub(super) fn is_marker(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == TYPED || gives_jsonb(call.name()))
        || Pending::of(expr).is_some()
}

/// True if a query whose domains are marked has a cast to this one.
pub(super) fn has_cast(query: &ast::Query, domain: &Domain) -> bool {
    let marked = text(&serde_json::json!(domain).to_string());
    let found = walk::expressions(query, |expr| match *expr == marked {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    });
    found.is_break()
}

/// The value and the domain of a cast's marker.
pub(super) fn typed(expr: &Expr) -> Option<(&Expr, Domain)> {
    match expr {
        Expr::ScalarFunction(call) if call.name() == TYPED => {
            let domain = serde_json::from_str(text_of(call.args.get(1)?)?).ok()?;
            Some((call.args.first()?, domain))
        }
        _ => None,
    }
}

/// Lets the planner read a query that gets no other correction.
pub fn mark_domains(query: &mut ast::Query) -> Result<(), SqlError> {
    let marked = walk::expressions_mut(query, |expr| {
        respell(expr).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    });
    marked.break_value().map_or(Ok(()), Err)
}

/// Rewrites a cast, a constant or a `COLLATE` whose parts are rewritten already.
pub(in crate::meaning) fn respell(expr: &mut ast::Expr) -> Result<(), SqlError> {
    let (value, domain, kind) = match expr {
        ast::Expr::Cast {
            kind,
            expr: value,
            data_type,
            ..
        } => match cast_domain(data_type) {
            Some(domain) => (take(value), domain, kind.clone()),
            None => return Ok(()),
        },
        ast::Expr::TypedString(constant) => match cast_domain(&constant.data_type) {
            Some(domain) => (
                ast::Expr::Value(constant.value.clone()),
                domain,
                CastKind::Cast,
            ),
            None => return Ok(()),
        },
        ast::Expr::Value(constant) => match &constant.value {
            ast::Value::SingleQuotedByteStringLiteral(digits) => {
                (text(digits), Domain::Bits, CastKind::Cast)
            }
            _ => return Ok(()),
        },
        ast::Expr::Collate {
            expr: value,
            collation: name,
        } => {
            let name = name.0.last().and_then(|it| it.as_ident());
            let name = name.cloned().map(normal).unwrap_or_default();
            if name == "default" {
                *expr = take(value);
                return Ok(());
            }
            let name = if collation(&name)?.is_bytes() {
                "C".to_owned()
            } else {
                name
            };
            (take(value), Domain::Collated(name), CastKind::Cast)
        }
        _ => return Ok(()),
    };
    let domain = text(&serde_json::json!(domain).to_string());
    *expr = ast::Expr::Cast {
        kind,
        expr: Box::new(call(TYPED, vec![value, domain])),
        data_type: ast::DataType::Text,
        array: false,
        format: None,
    };
    Ok(())
}

impl ExprPlanner for TextOperators {
    fn plan_binary_op(
        &self,
        raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let planned = |name, sides| Ok(PlannerResult::Planned(named(name).call(sides)));
        let op = match raw.op {
            BinaryOperator::AtArrow => return planned("jsonb_contains", vec![raw.left, raw.right]),
            BinaryOperator::ArrowAt => return planned("jsonb_contains", vec![raw.right, raw.left]),
            BinaryOperator::Question => return planned("jsonb_exists", vec![raw.left, raw.right]),
            BinaryOperator::QuestionPipe => {
                return planned("jsonb_exists_any", vec![raw.left, raw.right]);
            }
            BinaryOperator::QuestionAnd => {
                return planned("jsonb_exists_all", vec![raw.left, raw.right]);
            }
            BinaryOperator::HashMinus => {
                return planned("jsonb_delete_path", vec![raw.left, raw.right]);
            }
            BinaryOperator::Plus => Operator::Plus,
            BinaryOperator::Minus => Operator::Minus,
            BinaryOperator::Multiply => Operator::Multiply,
            BinaryOperator::Divide => Operator::Divide,
            BinaryOperator::Modulo => Operator::Modulo,
            BinaryOperator::BitwiseAnd => Operator::BitwiseAnd,
            BinaryOperator::BitwiseOr => Operator::BitwiseOr,
            BinaryOperator::PGBitwiseXor => Operator::BitwiseXor,
            _ => return Ok(PlannerResult::Original(raw)),
        };
        // Finding the type of a long chain costs too much, and such a chain has a text only at its end.
        let may_be_text = |it: &Expr| !matches!(it, Expr::Literal(..) | Expr::BinaryExpr(_));
        let is_text =
            |it: &Expr| may_be_text(it) && it.get_type(schema).is_ok_and(|it| it.is_string());
        let is_refused = || match (raw.left.get_type(schema), raw.right.get_type(schema)) {
            (Ok(left), Ok(right)) => BinaryTypeCoercer::new(&left, &op, &right)
                .get_result_type()
                .is_err(),
            _ => false,
        };
        Ok(
            match (is_text(&raw.left) || is_text(&raw.right)) && is_refused() {
                true => PlannerResult::Planned(
                    Pending(op).call(vec![raw.left, raw.right], DataType::Utf8),
                ),
                false => PlannerResult::Original(raw),
            },
        )
    }
}

/// The name of the function that stands for an operator.
pub(super) fn name_of(op: Operator) -> &'static str {
    match op {
        Operator::Plus => "plus",
        Operator::Minus => "minus",
        Operator::Multiply => "times",
        Operator::Divide => "divided",
        Operator::Modulo => "modulo",
        Operator::BitwiseAnd => "bits_and",
        Operator::BitwiseOr => "bits_or",
        _ => "bits_xor",
    }
}

impl Kernel for Pending {
    fn name(&self) -> &str {
        name_of(self.0)
    }

    fn apply(&self, _: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
        internal_err!("the operator {} has no types", self.0)
    }
}

impl ScalarUDFImpl for Typed {
    fn name(&self) -> &str {
        TYPED
    }

    fn schema_name(&self, arguments: &[Expr]) -> Result<String> {
        let value = arguments.first();
        Ok(value.map_or_else(String::new, |it| it.schema_name().to_string()))
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        call.args[0].cast_to(&DataType::Utf8, None)
    }
}
