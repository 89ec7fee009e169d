//! Reasons to refuse a plan, and the consent that overrides some of them.

use serde::Serialize;

#[derive(Clone, Debug, Serialize)]
pub struct PlanBlocker {
    pub risk: Risk,
    pub cause: String,
    /// The way that needs no consent.
    pub remedy: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Risk {
    /// No consent overrides it.
    Conflict,
    DataLoss,
    /// Records of one key end up in two partitions.
    Reordering,
    Duplicates,
}

/// The risks that the user accepts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Consent {
    pub data_loss: bool,
    pub reordering: bool,
    pub duplicates: bool,
}

impl Consent {
    pub fn covers(self, risk: Risk) -> bool {
        match risk {
            Risk::Conflict => false,
            Risk::DataLoss => self.data_loss,
            Risk::Reordering => self.reordering,
            Risk::Duplicates => self.duplicates,
        }
    }
}

impl PlanBlocker {
    /// The remedy, and the option that accepts the risk.
    pub fn advice(&self) -> String {
        let flag = match self.risk {
            Risk::Conflict => return self.remedy.clone(),
            Risk::DataLoss => "--allow-data-loss",
            Risk::Reordering => "--allow-reordering",
            Risk::Duplicates => "--allow-duplicates",
        };
        format!("{}, or apply with {flag}", self.remedy)
    }
}
