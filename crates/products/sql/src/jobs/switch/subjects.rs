//! Gives an Avro view schemas that needn't be compatible with its old ones. See [`Next::renews_subjects`].
//!
//! A schema has the same id in every subject. So the rows of the next version stay readable when the view takes them over.

use mainstem_registry::Registry;
use mainstem_syntax::error::SqlError;
use mainstem_views::registry::sql_error;

use super::{Step, Switch, views};
use crate::catalog::definitions::Catalog;
use crate::catalog::definitions::next::{Built, Next};
use crate::jobs::subject::Subject;

impl Switch {
    /// Deletes the subjects that earlier attempts have left.
    pub(super) async fn prepare_subjects(&self, steps: &[Step<'_>]) -> Result<(), SqlError> {
        for (.., built) in renewing(steps) {
            delete_subjects(&Registry::new(self.options.clone()), &built.rows).await?;
        }
        Ok(())
    }

    /// Fails if the registry would refuse [`Self::move_subjects`], which comes after the point of no return.
    pub(super) async fn check_subjects(
        &self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<(), SqlError> {
        let registry = Registry::new(self.options.clone());
        for topic in renewing(steps).filter_map(|(name, ..)| after.topic_of(name)) {
            for subject in subjects_of(topic) {
                registry.check_delete(&subject).await.map_err(sql_error)?;
            }
        }
        Ok(())
    }

    /// Moves the schemas of the next versions to the subjects of their views.
    pub(super) async fn move_subjects(
        &self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<(), SqlError> {
        for (name, next, built) in renewing(steps) {
            let registry = Registry::new(self.options.clone());
            let view = Subject::of((name, &next.definition), after)?.into_view()?;
            delete_subjects(&registry, &view.topic).await?;
            view.register(view.plan()?.0, registry.clone()).await?;
            delete_subjects(&registry, &built.rows).await?;
        }
        Ok(())
    }
}

fn renewing<'a>(steps: &'a [Step<'a>]) -> impl Iterator<Item = (&'a str, &'a Next, &'a Built)> {
    views(steps).filter(|it| it.1.renews_subjects)
}

pub(crate) async fn delete_subjects(registry: &Registry, topic: &str) -> Result<(), SqlError> {
    for subject in subjects_of(topic) {
        registry.delete(&subject).await.map_err(sql_error)?;
    }
    Ok(())
}

fn subjects_of(topic: &str) -> [String; 2] {
    ["key", "value"].map(|part| format!("{topic}-{part}"))
}
