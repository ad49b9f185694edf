//! The section `[proxy]`.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::Deserialize;

/// The reverse proxies whose `X-Forwarded-` headers count.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProxySettings {
    trusted: Vec<Network>,
}

impl ProxySettings {
    pub fn trusts_any(&self) -> bool {
        !self.trusted.is_empty()
    }

    pub fn trusts(&self, address: IpAddr) -> bool {
        // A listener on [::] sees IPv4 clients as mapped addresses.
        self.trusted.iter().any(|network| network.0.contains(&address.to_canonical()))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
struct Network(IpNet);

impl TryFrom<String> for Network {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let single = text.parse().map(|address: IpAddr| IpNet::from(address.to_canonical()));
        let advice = match single.or_else(|_| text.parse()) {
            Ok(network) if network.prefix_len() > 0 => return Ok(Self(network)),
            Ok(_) => "that is every client, so name only the proxies",
            Err(_) => "use an IP address, or a network such as 10.0.8.0/24",
        };
        Err(format!("proxy.trusted has {text:?}; {advice}"))
    }
}
