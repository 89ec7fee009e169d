//! Runs a builtin over the columns of a batch.

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use mainstem_rows::scalar::ColumnBuilder;
use mainstem_rows::scalar::loops::map_rows;
use mainstem_rows::schema::type_name;
use mainstem_stdx::lock;
use mainstem_syntax::error::refusal;
use mainstem_syntax::planner_error::unfit_arguments;

use super::{Builtin, ParseCache, all};

#[derive(Debug)]
struct Function {
    name: &'static str,
    signature: Signature,
    /// Each query and view has its own: one for each thread that calls it at the same time.
    memos: Mutex<Vec<ParseCache>>,
}

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let names: BTreeSet<_> = all().map(|it| it.name).collect();
    names.into_iter().map(|it| Arc::new(named(it))).collect()
}

/// The function of a builtin.
pub(crate) fn named(name: &'static str) -> ScalarUDF {
    ScalarUDF::new_from_impl(Function {
        name,
        signature: Signature::variadic_any(Volatility::Immutable),
        memos: Mutex::default(),
    })
}

/// The builtin of a call whose arguments need no cast.
pub fn called(call: &ScalarFunction, input: &DFSchema) -> Option<&'static Builtin> {
    let types: Vec<_> = call
        .args
        .iter()
        .map(|it| it.get_type(input).ok())
        .collect::<Option<_>>()?;
    let (builtin, casts) = call
        .func
        .inner()
        .downcast_ref::<Function>()?
        .form(&types)
        .ok()?;
    (casts == types).then_some(builtin)
}

/// True for a call that returns an ARRAY or a MAP.
pub(crate) fn gives_nested(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if all().any(|it| it.name == call.name() && it.result.column_type().is_nested()))
}

impl Function {
    fn form(&self, types: &[DataType]) -> Result<(&'static Builtin, Vec<DataType>)> {
        let found = all()
            .filter(|it| it.name == self.name)
            .find_map(|it| Some((it, it.casts(types)?)));
        found.ok_or_else(|| {
            let types = Vec::from_iter(types.iter().map(type_name)).join(", ");
            refusal(unfit_arguments(&format!("{}({types})", self.name)))
        })
    }
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(self.form(types)?.0.result.column_type().arrow())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (builtin, casts) = self.form(&Vec::from_iter(
            call.args.iter().map(ColumnarValue::data_type),
        ))?;
        // A constant stays one row.
        let columns = call
            .args
            .iter()
            .zip(&casts)
            .map(|(it, wanted)| it.cast_to(wanted, None)?.into_array(1));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let mut results = ColumnBuilder::new(&builtin.result.column_type());
        let (mut memo, mut outcome) = (lock(&self.memos).pop().unwrap_or_default(), Ok(()));
        map_rows(
            &columns,
            call.number_rows,
            &mut results,
            &mut |arguments| match builtin.call(arguments, &mut memo) {
                Ok(result) => Some(result),
                Err(error) => {
                    outcome = Err(error);
                    None
                }
            },
        );
        lock(&self.memos).push(memo);
        outcome?;
        Ok(ColumnarValue::Array(results.finish()?))
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Function {}

impl Hash for Function {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
