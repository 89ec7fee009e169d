//! What a view keeps when it is planned again.

use super::*;

const SALES: &str = "CREATE SOURCE sales (product BIGINT, cents BIGINT)";
const PRODUCTS: &str = "CREATE TABLE products (id BIGINT PRIMARY KEY, city TEXT)";
const VIEW: &str = "CREATE MATERIALIZED VIEW v AS SELECT city, sum(cents) AS cents FROM sales JOIN products ON id = product GROUP BY city";

fn statement(text: &str) -> Statement {
    parse(text).unwrap().remove(0).statement
}

/// The view is as release 0.5 has stored it.
fn stored() -> Catalog {
    let mut catalog = Catalog::default();
    for (name, text) in [("sales", SALES), ("products", PRODUCTS), ("v", VIEW)] {
        let draft = Draft {
            statement: text,
            directory: ".".as_ref(),
            catalog: &catalog,
        };
        let definition = match statement(text) {
            Statement::CreateTopic { schema, .. } => draft.topic(schema),
            Statement::CreateView {
                name,
                query,
                options,
            } => {
                let options = (options, Edition::Incremental);
                draft
                    .view_storing(&name, query, options, &|_| false)
                    .unwrap()
                    .0
            }
            _ => unreachable!(),
        };
        catalog.append(name.to_owned(), definition);
    }
    catalog
}

#[test]
fn a_stored_join_stays_a_lookup_until_its_statement_changes() {
    let changed = VIEW.replace("sum", "max");
    for (root, text, is_lookup) in [
        ("sales", SALES, true),
        ("v", VIEW, true),
        ("v", &changed, false),
    ] {
        let new = statement(text);
        let statements = Statements::from([(root, (&new, text))]);
        let (steps, _) = plan(&[root], &statements, &stored(), Readers::Rebuilt).unwrap();
        let view = steps.iter().find(|it| it.name == "v").unwrap();
        assert_eq!(
            view.query.as_ref().unwrap().body.has_lookup(),
            is_lookup,
            "{text}"
        );
    }
}
