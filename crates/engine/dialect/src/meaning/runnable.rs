//! Refuses the operators that DataFusion plans, but can't run. A view would send every row to its dead-letter queue.

use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, Operator};
use mainstem_syntax::error::{SqlError, refusal};

pub(super) fn correct(expr: &Expr, _: &DFSchema) -> Result<Option<Expr>> {
    use Operator::{
        Arrow, ArrowAt, AtArrow, AtAt, AtQuestion, Colon, HashArrow, HashLongArrow, HashMinus,
        IntegerDivide, LongArrow, Question, QuestionAnd, QuestionPipe,
    };
    let Expr::BinaryExpr(binary) = expr else {
        return Ok(None);
    };
    match binary.op {
        op @ (Arrow | ArrowAt | AtArrow | AtAt | AtQuestion | Colon | HashArrow | HashLongArrow
        | HashMinus | IntegerDivide | LongArrow | Question | QuestionAnd | QuestionPipe) => Err(
            refusal(SqlError::new(format!("the operator {op} isn't supported"))),
        ),
        _ => Ok(None),
    }
}
