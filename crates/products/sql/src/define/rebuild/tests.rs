//! What a view keeps when it is planned again.

use super::*;

const SALES: &str = "CREATE SOURCE sales (product BIGINT, cents BIGINT)";
const PRODUCTS: &str = "CREATE TABLE products (id BIGINT PRIMARY KEY, city TEXT)";
const VIEW: &str = "CREATE MATERIALIZED VIEW v AS SELECT city, sum(cents) AS cents FROM sales JOIN products ON id = product GROUP BY city";

fn statement(text: &str) -> Statement {
    parse(text).unwrap().remove(0).statement
}

/// The view is as release 0.5 has stored it.
fn stored(sales: &str, view: &str) -> Catalog {
    let mut catalog = Catalog::default();
    for (name, text) in [("sales", sales), ("products", PRODUCTS), ("v", view)] {
        let draft = Draft {
            conventions: mainstem_dialect::meaning::Conventions::new(None),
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
        let (steps, _) =
            plan(&[root], &statements, &stored(SALES, VIEW), Readers::Rebuilt).unwrap();
        let view = steps.iter().find(|it| it.name == "v").unwrap();
        assert_eq!(
            view.query.as_ref().unwrap().body.has_lookup(),
            is_lookup,
            "{text}"
        );
    }
}

#[test]
fn stored_windows_stay_append_only_until_emit_final_is_removed() {
    let sales = "CREATE SOURCE sales (cents BIGINT, at TIMESTAMP, WATERMARK FOR at AS at)";
    let view = "CREATE MATERIALIZED VIEW v AS SELECT window_start, sum(cents) AS cents FROM TUMBLE(sales, at, INTERVAL '1' DAY) GROUP BY 1";
    let (changed, fixed) = (view.replace("sum", "max"), format!("{view} EMIT FINAL"));
    for (old, root, text, is_table) in [
        (view, "sales", sales, false),
        (view, "v", &changed, false),
        (&fixed, "v", view, true),
    ] {
        let new = statement(text);
        let statements = Statements::from([(root, (&new, text))]);
        let (steps, _) = plan(&[root], &statements, &stored(sales, old), Readers::Rebuilt).unwrap();
        let view = steps.iter().find(|it| it.name == "v").unwrap();
        let result = &view.query.as_ref().unwrap().result;
        assert_eq!(result.is_table(), is_table, "{old} {text}");
    }
}
