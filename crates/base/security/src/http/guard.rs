//! Keeps requests out of the worker's own networks, unless its operator allows them.
//!
//! Invariant: the guard is the client's resolver, so it checks the very addresses that are dialled. A name can't change in between.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, LazyLock};

use ipnet::IpNet;
use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

const VARIABLE: &str = "MAINSTEM_HTTP_SINK_NETWORKS";

/// What the internet doesn't route, and Azure's platform address. The first three for IPv6 are all outside `2000::/3`.
static PRIVATE: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    let list = "0.0.0.0/8, 10.0.0.0/8, 100.64.0.0/10, 127.0.0.0/8, 168.63.129.16, 169.254.0.0/16, 172.16.0.0/12, 192.0.0.0/24, 192.0.2.0/24, \
        192.168.0.0/16, 198.18.0.0/15, 198.51.100.0/24, 203.0.113.0/24, 224.0.0.0/3, \
        ::/3, 4000::/2, 8000::/1, 2001::/23, 2001:db8::/32, 2002::/16, 3fff::/20";
    networks(list).expect("the list is valid")
});

#[derive(Clone, Debug, thiserror::Error)]
pub enum GuardError {
    #[error("{0} is a private address; to allow it, start the worker with {VARIABLE}={0}")]
    Private(IpAddr),
    #[error(
        "the worker's {VARIABLE} has \"{0}\"; expected addresses or networks with commas, such as 10.1.0.0/16"
    )]
    Invalid(String),
}

#[derive(Clone)]
pub struct Guard {
    allowed: Arc<[IpNet]>,
}

impl Guard {
    pub fn of_worker() -> Result<Self, GuardError> {
        Self::allowing(&std::env::var(VARIABLE).unwrap_or_default())
    }

    pub fn allowing(list: &str) -> Result<Self, GuardError> {
        Ok(Self {
            allowed: networks(list)?.into(),
        })
    }

    /// Checks a host that is an address. The client doesn't pass those to its resolver.
    pub fn permit_literal(&self, url: &Url) -> Result<(), GuardError> {
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        host.parse().map_or(Ok(()), |address| self.permit(address))
    }

    fn permit(&self, address: IpAddr) -> Result<(), GuardError> {
        let address = match address.to_canonical() {
            // NAT64 leads to the IPv4 address at its end (RFC 6052).
            IpAddr::V6(long) if long.segments()[..6] == [0x64, 0xff9b, 0, 0, 0, 0] => {
                Ipv4Addr::from_bits(long.to_bits() as u32).into()
            }
            address => address,
        };
        let is_in = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&address));
        match is_in(&PRIVATE) && !is_in(&self.allowed) {
            true => Err(GuardError::Private(address)),
            false => Ok(()),
        }
    }
}

impl Resolve for Guard {
    fn resolve(&self, name: Name) -> Resolving {
        let guard = self.clone();
        Box::pin(async move {
            let (mut permitted, mut refusal) = (Vec::new(), None);
            for address in tokio::net::lookup_host((name.as_str(), 0)).await? {
                match guard.permit(address.ip()) {
                    Ok(()) => permitted.push(address),
                    Err(cause) => refusal = Some(cause),
                }
            }
            match refusal {
                Some(cause) if permitted.is_empty() => Err(cause.into()),
                _ => Ok(Box::new(permitted.into_iter()) as Addrs),
            }
        })
    }
}

fn networks(list: &str) -> Result<Vec<IpNet>, GuardError> {
    let network = |text: &str| {
        let parsed = text
            .parse()
            .or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        parsed.map_err(|_| GuardError::Invalid(text.to_owned()))
    };
    list.split_terminator(',')
        .map(str::trim)
        .map(network)
        .collect()
}
