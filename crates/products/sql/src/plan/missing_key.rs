//! Tells the user what to add to a query whose result lacks a part of its key.

use datafusion::common::{Column as Name, DFSchema};
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};
use mainstem_dialect::nested::POSITION;
use mainstem_rows::schema::identifier;
use mainstem_rows::shape::KEY;

use super::fragment::Fragment;

/// One of the columns that would identify a row together.
#[derive(Clone, Debug)]
pub(super) enum KeyPart {
    /// The fragment has it at this place.
    Kept(usize),
    /// The query left it out. It had the first name then, and each alias around it adds one: `orders.id`, `o.id`.
    Lost(Vec<Name>),
}

impl KeyPart {
    pub(super) fn shifted(self, by: usize) -> Self {
        match self {
            Self::Kept(at) => Self::Kept(at + by),
            lost @ Self::Lost(_) => lost,
        }
    }

    pub(super) fn add_alias(&mut self, alias: &str) {
        if let Self::Lost(names) = self
            && let Some(last) = names.last().filter(|last| !is_computed(last))
        {
            let table = datafusion::sql::TableReference::bare(alias);
            names.push(Name::new(Some(table), &last.name));
        }
    }
}

impl Fragment {
    /// What identifies a row, or would if the query selected it. Empty if nothing does.
    pub(super) fn key_parts(&self) -> Vec<KeyPart> {
        // A result stores `row_number()` with another type, so selecting it gives no key.
        let is_usable = |unique: &&Vec<usize>| {
            let mut columns = unique.iter().map(|at| &self.columns[*at]);
            !columns.any(|column| column.is_row_number)
        };
        let usable = self.unique.iter().filter(is_usable);
        match usable.min_by_key(|unique| unique.len()) {
            Some(unique) => unique.iter().copied().map(KeyPart::Kept).collect(),
            None => self.missing.clone(),
        }
    }
}

/// `query` is the plan as the user wrote it. `None` if no column would help.
pub(super) fn hint(query: &LogicalPlan, result: &Fragment) -> Option<String> {
    let fields = result.plan.schema().fields().iter();
    let mut taken: Vec<String> = fields.map(|field| field.name().clone()).collect();
    let lists = select_lists(query);
    let (mut additions, mut is_nested) = (Vec::new(), false);
    for part in &result.missing {
        let KeyPart::Lost(names) = part else {
            continue;
        };
        if names
            .first()
            .is_some_and(|it| [KEY, POSITION].contains(&&*it.name))
        {
            additions.push("the position or key of UNNEST".to_owned());
            continue;
        }
        // No query can select a hidden key.
        if names.first().is_some_and(|it| it.name == super::key::NAME) {
            return None;
        }
        let found = lists.iter().enumerate().find_map(|(depth, list)| {
            let name = names.iter().rev().find(|name| list.can_add(name))?;
            Some((depth, name))
        });
        let (depth, name) = found.or(names.last().map(|name| (0, name)))?;
        is_nested |= depth > 0;
        additions.push(addition(name, &mut taken));
    }
    additions.dedup();
    let additions = Some(additions.join(", ")).filter(|all| !all.is_empty())?;
    Some(match is_nested {
        true => format!(
            "add {additions} to the SELECT list of the subquery, and select it in each query around that"
        ),
        false => format!("add {additions} to the SELECT list"),
    })
}

/// The planner names an expression after its inner form, such as `t.n % Int64(2)`. Nobody can write that.
fn is_computed(name: &Name) -> bool {
    let is_word = name.name.chars().all(|c| c.is_alphanumeric() || c == '_');
    name.relation.is_none() && (!is_word || name.name.starts_with("__"))
}

/// The column as an item of a SELECT list. It gets another name if the result has its own already.
fn addition(name: &Name, taken: &mut Vec<String>) -> String {
    if is_computed(name) {
        return "each expression that groups the rows".to_owned();
    }
    let table = name.relation.as_ref().map(|table| table.table());
    let mut item = table.map_or_else(String::new, |table| identifier(table) + ".");
    item += &identifier(&name.name);
    let mut free = name.name.clone();
    while taken.contains(&free) {
        free = format!("{}_{free}", table.unwrap_or("key"));
    }
    if free != name.name {
        item += &format!(" AS {}", identifier(&free));
    }
    taken.push(free);
    item
}

struct SelectList<'a> {
    input: &'a DFSchema,
    items: &'a [Expr],
}

impl SelectList<'_> {
    /// If the list has that name already, it stands for another column here.
    fn can_add(&self, name: &Name) -> bool {
        let is_listed = |item: &Expr| matches!(item, Expr::Column(listed) if listed == name);
        self.input.maybe_index_of_column(name).is_some() && !self.items.iter().any(is_listed)
    }
}

/// The outermost one comes first.
fn select_lists(plan: &LogicalPlan) -> Vec<SelectList<'_>> {
    let own = match plan {
        LogicalPlan::Projection(select) => Some((&select.input, &select.expr)),
        LogicalPlan::Distinct(Distinct::On(on)) => Some((&on.input, &on.select_expr)),
        _ => None,
    };
    let own = own.map(|(input, items)| SelectList {
        input: input.schema(),
        items,
    });
    let inner = plan.inputs().into_iter().flat_map(select_lists);
    own.into_iter().chain(inner).collect()
}
