//! Refuses options of the Java connectors that ours don't implement.
//!
//! The runtime only warns about an unknown option. That isn't enough if ignoring it would change the data or weaken security.

use mainstem_plugin::{Config, InvalidOption};

/// Each rule is the start of option names, and the value that turns them off. An empty value is always accepted.
pub fn refuse(config: &Config, rules: &[(&str, &str)]) -> Result<(), InvalidOption> {
    for (prefix, off) in rules {
        for (rest, value) in config.with_prefix(prefix) {
            let value = value.trim();
            if !value.is_empty() && !value.eq_ignore_ascii_case(off) {
                return Err(InvalidOption::new(
                    &format!("{prefix}{rest}"),
                    "this option isn't supported; remove it",
                ));
            }
        }
    }
    Ok(())
}
