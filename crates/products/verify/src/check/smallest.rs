//! Removes events from a history as long as it still shows the same anomaly.

use std::collections::BTreeSet;

use super::{Anomaly, suspicions};
use crate::history::History;

/// The smallest part of `evidence` that shows `anomaly` and no other anomaly that `evidence` doesn't show.
pub(super) fn smallest(history: &History, anomaly: Anomaly, evidence: Vec<usize>) -> History {
    let anomalies = |indices: &[usize]| -> BTreeSet<Anomaly> {
        let found = suspicions(&history.select(indices)).found;
        found.into_keys().collect()
    };
    let mut indices = evidence;
    let mut shown = anomalies(&indices);
    // The last events first: the results go before the requests.
    let mut position = indices.len();
    while position > 0 {
        position -= 1;
        let mut fewer = indices.clone();
        fewer.remove(position);
        let found = anomalies(&fewer);
        if found.contains(&anomaly) && found.is_subset(&shown) {
            (indices, shown) = (fewer, found);
            position = indices.len();
        }
    }
    history.select(&indices)
}
