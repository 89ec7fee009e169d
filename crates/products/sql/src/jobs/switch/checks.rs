//! The checks before the point of no return. If one fails, the old versions run on.

use std::collections::BTreeMap;

use mainstem_access::{Operation, Rights};
use mainstem_client::{Cluster, OffsetSpec, Renewal};
use mainstem_exec::topics;
use mainstem_jobs::Job;
use mainstem_syntax::error::SqlError;

use super::{NO_ROWS, Step, Switch};
use crate::catalog::definitions::Catalog;
use crate::catalog::definitions::next::{Built, Next};
use crate::catalog::permission::{allows_topic, check_job, require_topic};

impl Switch {
    /// Fails if a view would lose all its rows, because its next version can't compute what the old one could.
    pub(super) async fn check_rows(&self, steps: &[Step<'_>]) -> Result<(), SqlError> {
        let written = async |topic: &str| -> Result<i64, SqlError> {
            if self.cluster.find_topic(topic).await?.is_none() {
                return Ok(0);
            }
            let places = topics::places(&self.cluster, topic).await?;
            let ends = self.cluster.offsets(&places, OffsetSpec::Latest).await?;
            Ok(ends.values().sum())
        };
        for &(name, old, next) in steps.iter().filter(|it| it.1.is_job()) {
            let (Some(new), old) = (&next.built, Built::of(name, old)) else {
                continue;
            };
            if written(&new.rows).await? == 0
                && written(&old.rows).await? > 0
                && written(&new.dead_letters).await? > written(&old.dead_letters).await?
            {
                return Err(SqlError::new(format!(
                    "the new version of {name} {NO_ROWS}"
                )));
            }
        }
        Ok(())
    }

    pub(super) fn rights(&self, next: &Next) -> Result<Rights, SqlError> {
        let rights = self.owners.rights(next.author.as_deref());
        rights.map_err(SqlError::new)
    }

    /// The topics that the switch empties for each view. Fails unless the author still has the rights to finish the switch.
    pub(super) async fn renewals(
        &self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<BTreeMap<String, Vec<Renewal>>, SqlError> {
        let mut renewals = BTreeMap::<_, Vec<_>>::new();
        for &(name, old, next) in steps.iter().filter(|it| it.2.built.is_some()) {
            let (rights, own) = (
                self.rights(next)?,
                renewals.entry(name.to_owned()).or_default(),
            );
            // One engine can't read the other's state, not even its tombstones.
            if old.is_on_flink != next.definition.is_on_flink {
                let state = Job::new(name, &[]).state_topic();
                own.extend(Renewal::plan(&self.cluster, &state, &[]).await?);
            }
            check_job(&rights, (name, &next.definition), after)?;
            let user = Cluster::connect(self.options.with_rights(&rights)).await?;
            for (topic, changed) in &next.emptied {
                let has_rows = after.topic_of(name) == Some(topic);
                if has_rows {
                    require_topic(&rights, Operation::Delete, topic)?;
                }
                // Old dead letters and late records stay if the author may not delete them, or create their topic again.
                if allows_topic(&rights, Operation::Delete, topic)
                    && let Some(renewal) = Renewal::plan(&self.cluster, topic, changed).await?
                {
                    match renewal.check(&user).await {
                        Err(error) if error.is_denied() && !has_rows => {}
                        checked => own.push(checked.map(|()| renewal)?),
                    }
                }
            }
        }
        Ok(renewals)
    }
}
