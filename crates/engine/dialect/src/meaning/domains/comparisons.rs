//! Values that meet: the sides of a comparison, or the results of a `CASE`. One domain counts for all of them.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, cast};
use mainstem_rows::schema::{Collation, ColumnType, Domain, Strength, Weights};
use mainstem_rows::shape::element_type;

use super::keys::{Key, Purpose};
use super::numbers::Real;
use super::texts::{Invalid, TextMap};
use crate::meaning::quoted::text_of;
use crate::meaning::rewrite::type_of;

/// What is known about the value of an expression.
#[derive(Clone, Default)]
pub(super) struct Known {
    pub(super) column_type: Option<ColumnType>,
    /// True directly after `COLLATE`, which wins against any column.
    pub(super) is_explicit: bool,
    /// For an aggregate that computes something else in place of its value: how to get that.
    pub(super) finish: Option<fn(Expr) -> Expr>,
}

pub(super) struct Operand<'a> {
    pub(super) value: &'a mut Expr,
    pub(super) known: &'a Known,
}

impl Known {
    pub(super) fn of(column_type: Option<impl Into<ColumnType>>) -> Self {
        Self {
            column_type: column_type.map(Into::into),
            ..Self::default()
        }
    }

    pub(super) fn domain(&self) -> Option<&Domain> {
        self.column_type.as_ref()?.domain()
    }

    pub(super) fn is(&self, domain: &Domain) -> bool {
        self.domain() == Some(domain)
    }

    /// Its own domain, or that of its elements.
    fn inner_domain(&self) -> Option<&Domain> {
        match self.column_type.as_ref()? {
            ColumnType::Array(element) => element.domain(),
            plain => plain.domain(),
        }
    }
}

impl<'a> Operand<'a> {
    pub(super) fn all(
        values: impl IntoIterator<Item = &'a mut Expr>,
        known: &'a [Known],
    ) -> Vec<Self> {
        let pairs = values.into_iter().zip(known);
        pairs.map(|(value, known)| Self { value, known }).collect()
    }

    fn map(&mut self, map: TextMap, schema: &DFSchema) -> Result<()> {
        if element_type(&type_of(self.value, schema)).is_none() {
            return map.wrap(self.value);
        }
        let texts = DataType::new_list(DataType::Utf8, true);
        *self.value = map.call(std::mem::take(self.value), texts);
        Ok(())
    }

    /// Gives a `CHAR` its padding, which patterns and `concat` see.
    pub(super) fn pad(&mut self) -> Result<()> {
        match self.known.domain() {
            Some(Domain::Char { length, .. }) => TextMap::Padded(*length).wrap(self.value),
            _ => Ok(()),
        }
    }
}

pub(super) fn is_constant(value: &Expr) -> bool {
    match value {
        Expr::Alias(alias) => is_constant(&alias.expr),
        Expr::Cast(cast) => is_constant(&cast.expr),
        Expr::ScalarFunction(call) if matches!(call.name(), "as_array" | "ARRAY") => {
            call.args.iter().all(is_constant)
        }
        other => matches!(other, Expr::Literal(..)),
    }
}

/// The domain whose rules apply.
pub(super) fn dominant<'a>(all: &[Operand<'a>]) -> Option<&'a Domain> {
    let ranked = all.iter().rev().filter_map(|it| {
        let domain = it.known.inner_domain()?;
        let is_text = matches!(domain, Domain::Collated(_));
        let rank = (it.known.is_explicit, !is_text, domain.has_loose_equality());
        Some((rank, domain))
    });
    let domain = ranked.max_by_key(|it| it.0)?.1;
    // Beside another column of text, a CITEXT is a text too.
    let is_own = |it: &Operand<'_>| {
        let is_cast = matches!(&*it.value, Expr::Cast(it) if it.field.data_type().is_string());
        (is_constant(it.value) && !is_cast)
            || matches!(it.known.inner_domain(), Some(Domain::Citext { .. }))
    };
    (!matches!(domain, Domain::Citext { .. }) || all.iter().all(is_own)).then_some(domain)
}

/// The collation that a text has if it is computed from these values.
pub(super) fn inherited<'a>(all: impl Iterator<Item = &'a ColumnType>) -> Option<ColumnType> {
    let mut names = all.filter_map(|it| match it {
        ColumnType::Array(element) => element.domain()?.collation(),
        plain => plain.domain()?.collation(),
    });
    Some(Domain::Collated(names.next()?.to_owned()).into())
}

/// The type of a choice among values. Each comes with whether it is a constant.
pub(super) fn shared_type(values: &[(Option<&ColumnType>, bool)]) -> Option<ColumnType> {
    let first = values.iter().find_map(|it| it.0)?;
    let fits = |(own, is_constant): &(Option<&ColumnType>, bool)| {
        *own == Some(first) || (own.is_none() && *is_constant)
    };
    match values.iter().all(fits) {
        true => Some(first.clone()),
        false if first.is_nested() => None,
        false => inherited(values.iter().filter_map(|it| it.0)),
    }
}

/// Respells the constants among the results of a choice, and returns its type.
pub(super) fn chosen(all: &mut [Operand<'_>], schema: &DFSchema) -> Result<Known> {
    let is_long = |it: &Operand<'_>| it.known.is(&Domain::Numeric);
    let is_number = |it: &Operand<'_>| {
        let own = type_of(it.value, schema);
        own.is_integer() || own.is_decimal() || own.is_null()
    };
    if all.iter().any(is_long) && all.iter().all(|it| is_long(it) || is_number(it)) {
        for operand in all.iter_mut().filter(|it| !is_long(it)) {
            TextMap::Canonical(Domain::Numeric, Invalid::Error).wrap(operand.value)?;
        }
        return Ok(Known::of(Some(Domain::Numeric)));
    }
    let values = all
        .iter()
        .map(|it| (it.known.column_type.as_ref(), is_constant(it.value)));
    let known = Known::of(shared_type(&Vec::from_iter(values)));
    let Some(domain) = known.domain() else {
        return Ok(known);
    };
    for operand in all.iter_mut().filter(|it| !it.known.is(domain)) {
        let own = type_of(operand.value, schema);
        if !own.is_null() && own.is_string() != (*domain.base() == ColumnType::Text) {
            let is_quoted = text_of(operand.value).is_some();
            let keeps = (is_quoted || !own.is_string()) && *domain.base() != ColumnType::Text;
            return Ok(if keeps { known } else { Known::default() });
        }
        if text_of(operand.value).is_some() && !domain.is_verbatim() {
            TextMap::Canonical(domain.clone(), Invalid::Error).wrap(operand.value)?;
        }
    }
    Ok(known)
}

/// Makes the operands compare as their domain says. Returns true if they are keys then.
pub(super) fn compare(
    all: &mut [Operand<'_>],
    purpose: Purpose,
    schema: &DFSchema,
) -> Result<bool> {
    let Some(domain) = dominant(all) else {
        return Ok(false);
    };
    let types = Vec::from_iter(all.iter().map(|it| {
        let own = type_of(it.value, schema);
        element_type(&own).cloned().unwrap_or(own)
    }));
    let fits = |it: &DataType| match domain {
        _ if it.is_string() || it.is_null() => true,
        Domain::Numeric => it.is_numeric(),
        Domain::Bytea => *it == DataType::Binary,
        _ => false,
    };
    match domain {
        Domain::Real => compare_reals(all),
        // MySQL's bit strings are numbers.
        Domain::Bits if types.iter().any(DataType::is_numeric) => {
            for operand in all.iter_mut().filter(|it| it.known.is(domain)) {
                TextMap::BitsAsNumber.wrap(operand.value)?;
                let number = std::mem::take(operand.value);
                *operand.value = cast(number, DataType::Decimal128(20, 0));
            }
        }
        Domain::LocalTimestamp => {}
        _ if types.iter().all(fits) => return compare_texts(all, domain, purpose, schema),
        _ => {}
    }
    Ok(false)
}

/// A quoted constant is a REAL. Any other number makes both sides a DOUBLE, so `0.1` differs from the REAL 0.1.
fn compare_reals(all: &mut [Operand<'_>]) {
    let is_real = |it: &Operand<'_>| it.known.is(&Domain::Real);
    let are_reals = all
        .iter()
        .all(|it| is_real(it) || text_of(it.value).is_some());
    for operand in all {
        match (are_reals, is_real(operand)) {
            (true, false) => Real::Nearest.wrap(operand.value),
            (false, true) => Real::Exact.wrap(operand.value),
            _ => {}
        }
    }
}

fn compare_texts(
    all: &mut [Operand<'_>],
    domain: &Domain,
    purpose: Purpose,
    schema: &DFSchema,
) -> Result<bool> {
    let key = Key::of(domain, purpose);
    for operand in all {
        let is_constant = is_constant(operand.value);
        let is_foreign = match domain {
            // A join keeps the plain column, by which it can look its rows up.
            Domain::Char { .. } => is_constant,
            Domain::Json => false,
            _ => !domain.is_verbatim() && operand.known.inner_domain() != Some(domain),
        };
        if is_foreign {
            let invalid = match is_constant || key.is_some() {
                true => Invalid::Error,
                false => Invalid::Unchanged,
            };
            operand.map(TextMap::Canonical(domain.clone(), invalid), schema)?;
        }
        if let Some(key) = &key {
            operand.map(TextMap::Key(key.clone()), schema)?;
        }
    }
    Ok(key.is_some())
}

/// The finest difference that a search in these texts sees.
pub(super) fn search_strength(all: &[Operand<'_>]) -> (Strength, Option<Collation>) {
    let domain = dominant(all);
    let collation = domain.and_then(|it| Collation::named(it.collation()?));
    let strength = match domain {
        Some(Domain::Citext { .. }) => Strength::Accent,
        _ => collation
            .as_ref()
            .map_or(Strength::Case, Collation::strength),
    };
    (strength, collation)
}

/// Removes from a text and its pattern what their collation ignores.
pub(super) fn search(all: &mut [Operand<'_>]) -> Result<()> {
    let map = match search_strength(all) {
        // The weight of `Ä` in Swedish is the escape character of a pattern.
        (Strength::Letter, Some(it)) if it.weights != Weights::Swedish => {
            TextMap::Folded(it.weights)
        }
        (Strength::Letter | Strength::Accent, _) => TextMap::LowerCase,
        (Strength::Case, _) => return Ok(()),
    };
    all.iter_mut().try_for_each(|it| map.clone().wrap(it.value))
}
