//! Checks a connector's configuration, and decides which records store it.

use mainstem_access::{Caller, Permissions};
use mainstem_plugin::{InvalidOption, Properties};

use crate::error::RequestError;
use crate::plan::{Plan, check};
use crate::service::Service;
use crate::topics::Entry;
use crate::topics::configs::{self, Configs, Local};

/// A valid configuration that is about to be stored.
pub(crate) struct Update {
    pub(crate) name: String,
    pub(crate) properties: Properties,
    plan: Plan,
    pub(crate) owner: Option<Caller>,
}

impl Update {
    /// Without `rights`, the connector belongs to the node.
    pub(crate) fn check(
        service: &Service,
        name: &str,
        mut properties: Properties,
        rights: Option<&Permissions>,
    ) -> Result<Self, RequestError> {
        let name = name.to_owned();
        let own = properties.entry("name".to_owned()).or_insert(name.clone());
        if *own != name {
            return Err(RequestError::OtherName {
                config: own.clone(),
                url: name,
            });
        }
        let plan = plan(service, &properties)?;
        rights.map_or(Ok(()), |rights| plan.permit(rights))?;
        let owner = rights.and_then(Permissions::caller).cloned();
        Ok(Self {
            name,
            properties,
            plan,
            owner,
        })
    }

    /// In a cluster, a path means a file of the node that gets the request, unless a connector already has a home for it.
    fn local(&self, service: &Service, configs: &Configs) -> Result<Option<Local>, RequestError> {
        let Some(real) = self.plan.local_path() else {
            return Ok(None);
        };
        let path = self.plan.secrets.restore_placeholders(&real);
        let all = configs.all().map(|(_, other)| other);
        let known = configs.get(&self.name).into_iter().chain(all);
        let mut known = known.filter_map(|other| other.local.as_ref());
        if let Some(local) = known.find(|local| local.path == path) {
            return Ok(Some(local.clone()));
        }
        let inherited = configs.get(&self.name).filter(|old| old.local.is_none());
        if let Some(home) = inherited.and_then(|old| service.home_of(old)) {
            return Ok(Some(Local { path, home }));
        }
        // Without a home, its tasks could open the path on one machine after the other.
        if service.site.is_in_cluster()
            && let Err(cause) = service.environment.files.permit_path(real.as_ref())
        {
            let problem = InvalidOption::new("connector.class", self.plan.secrets.hide(&cause));
            return Err(RequestError::Invalid(vec![problem]));
        }
        let home = service.site.home_of(real.as_ref());
        Ok(home.map(|home| Local { path, home }))
    }

    /// The records that store it, unless it would disturb another connector.
    pub(crate) fn entries(
        &self,
        service: &Service,
        configs: &Configs,
    ) -> Result<Vec<Entry>, RequestError> {
        let others = configs.all().filter(|(name, _)| **name != self.name);
        let mut others = others.filter_map(|(_, other)| plan(service, &other.properties).ok());
        if let Some(problem) = others.find_map(|other| self.plan.clash(&other)) {
            return Err(RequestError::Invalid(vec![problem]));
        }
        let mut entries = vec![configs::connector(
            &self.name,
            &self.properties,
            self.owner.as_ref(),
            self.local(service, configs)?.as_ref(),
        )];
        entries.extend(configs::tasks(
            &self.name,
            &self.properties,
            self.plan.tasks(),
        ));
        Ok(entries)
    }
}

pub(crate) fn plan(service: &Service, properties: &Properties) -> Result<Plan, RequestError> {
    check(&service.environment, properties)
        .plan
        .map_err(RequestError::Invalid)
}
