//! `array_agg(DISTINCT x)` and `string_agg(DISTINCT x, ',')` over a domain. DataFusion sorts those only by their own argument.
//!
//! So they collect keys that end with their values, and each key of the result becomes its value again.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, ListBuilder, StringArray, StringBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{Expr, lit};
use mainstem_rows::schema::Domain;

use super::keys::{self, END, Purpose};
use crate::meaning::kernel::Kernel;
use crate::meaning::quoted::text_of;

/// It surrounds each separator. Unicode reserves these characters for such uses.
const FENCE: &str = "\u{FDD0}\u{FFFF}";

#[derive(Debug, PartialEq, Eq, Hash)]
struct Values {
    /// True if values with the same weights are equal. The first of them then stands for all.
    is_loose: bool,
}

/// Turns the aggregated keys back into values.
type Finish = fn(Expr) -> Expr;

/// Returns what finishes its result. `None` if the call stays as it is.
pub(super) fn collect_keys(
    call: &mut AggregateFunction,
    domain: Option<&Domain>,
) -> Result<Option<Finish>> {
    let params = &mut call.params;
    let separator = match (call.func.name(), &params.args[..]) {
        ("array_agg", [_]) => None,
        ("string_agg", [_, separator]) if let Some(text) = text_of(separator) => {
            Some(lit(format!("{FENCE}{text}{FENCE}")))
        }
        _ => return Ok(None),
    };
    let is_sorted_by_value = params.order_by.iter().all(|it| it.expr == params.args[0]);
    if !is_sorted_by_value || !keys::apply(&mut params.args[0], domain, Purpose::Extreme)? {
        return Ok(None);
    }
    for sort in &mut params.order_by {
        sort.expr = params.args[0].clone();
    }
    let is_text = separator.is_some();
    params.args.truncate(1);
    params.args.extend(separator);
    Ok(Some(
        match (is_text, domain.is_some_and(Domain::has_loose_equality)) {
            (true, true) => finish::<true, true>,
            (true, false) => finish::<true, false>,
            (false, true) => finish::<false, true>,
            (false, false) => finish::<false, false>,
        },
    ))
}

fn finish<const IS_TEXT: bool, const IS_LOOSE: bool>(keys: Expr) -> Expr {
    let result = match IS_TEXT {
        true => DataType::Utf8,
        false => DataType::new_list(DataType::Utf8, true),
    };
    Values { is_loose: IS_LOOSE }.call(vec![keys], result)
}

impl Values {
    fn of<'a>(&self, keys: impl Iterator<Item = Option<&'a str>>) -> Vec<Option<&'a str>> {
        let mut seen = BTreeSet::new();
        let parts = keys.map(|key| key?.split_once(END));
        let kept = parts.filter(|it| !self.is_loose || seen.insert(it.map(|(weights, _)| weights)));
        kept.map(|it| it.map(|(_, value)| value)).collect()
    }
}

impl Kernel for Values {
    fn name(&self) -> &'static str {
        "distinct_values"
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let all = cast(&columns[0], result)?;
        let Some(lists) = all.as_list_opt::<i32>() else {
            let joined = |text: &str| {
                let values = self
                    .of(text.split(FENCE).step_by(2).map(Some))
                    .into_iter()
                    .flatten();
                Vec::from_iter(values).join(text.split(FENCE).nth(1).unwrap_or_default())
            };
            let texts = all.as_string::<i32>().iter().map(|it| it.map(joined));
            return Ok(Arc::new(texts.collect::<StringArray>()));
        };
        let mut built = ListBuilder::new(StringBuilder::new());
        for keys in lists.iter() {
            built.append_option(
                keys.as_ref()
                    .map(|it| self.of(it.as_string::<i32>().iter())),
            );
        }
        Ok(Arc::new(built.finish()))
    }
}
