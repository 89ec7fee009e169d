//! Reasons that several properties without effect share. A reason follows "not yet: " in the command line.

pub(in super::super) const OWN_CLUSTER: &str =
    "the nodes of a cluster reach each other and keep time in their own way";
pub(in super::super) const THROTTLES: &str = "throttles are token buckets, without samples";
pub(in super::super) const ONE_DIRECTORY: &str = "a node has only one data directory";
pub(in super::super) const OAUTH: &str = "a node checks OAuth tokens, but never logs in with one";
pub(in super::super) const KEY_LOADS: &str = "after a failure, the next login loads the keys again";
pub(in super::super) const KERBEROS: &str = "Kerberos (GSSAPI) is not supported";
pub(in super::super) const TOKENS: &str = "delegation tokens are not supported";
pub(in super::super) const JAVA: &str = "Java plug-ins are not supported";
pub(in super::super) const TIERED: &str =
    "Mainstem's tiered storage has its own pace and limits; see the properties `backup.*`";
pub(in super::super) const THREADS: &str = "Mainstem has no such thread pool";
pub(in super::super) const PARKED: &str = "completed requests are always removed at once";
pub(in super::super) const METRICS: &str =
    "metrics are served over HTTP, without samples or levels";
pub(in super::super) const CHECKPOINTS: &str = "checkpoints are always written once a minute";
