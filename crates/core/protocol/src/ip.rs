//! IP versions and their header overhead.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// The IP version that nodes use, serialized as the number 4 or 6.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Display, Serialize, Deserialize, schemars::JsonSchema,
)]
#[display("IPv{}", u8::from(*self))]
#[serde(try_from = "u8", into = "u8")]
#[schemars(extend("enum" = [4, 6]))]
pub enum IpVersion {
    /// IPv4, which is assumed for results that don't specify a version.
    #[default]
    V4,
    /// IPv6, which adds 20 bytes to each header.
    V6,
}

impl IpVersion {
    /// Bytes of UDP and IP headers per packet.
    pub const fn header_bytes(self) -> u64 {
        match self {
            Self::V4 => 28,
            Self::V6 => 48,
        }
    }

    /// Returns the version of `address`, treating IPv4-mapped addresses as IPv4.
    pub const fn from_address(address: IpAddr) -> Self {
        match address.to_canonical() {
            IpAddr::V4(_) => Self::V4,
            IpAddr::V6(_) => Self::V6,
        }
    }

    /// The loopback address.
    pub const fn loopback(self) -> IpAddr {
        match self {
            Self::V4 => IpAddr::V4(Ipv4Addr::LOCALHOST),
            Self::V6 => IpAddr::V6(Ipv6Addr::LOCALHOST),
        }
    }

    /// The unspecified (wildcard) address.
    pub const fn any(self) -> IpAddr {
        match self {
            Self::V4 => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            Self::V6 => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        }
    }
}

/// The error for an IP version other than 4 or 6.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid IP version {0}, expected 4 or 6")]
pub struct UnknownIpVersion(u8);

impl TryFrom<u8> for IpVersion {
    type Error = UnknownIpVersion;

    fn try_from(number: u8) -> Result<Self, UnknownIpVersion> {
        match number {
            4 => Ok(Self::V4),
            6 => Ok(Self::V6),
            other => Err(UnknownIpVersion(other)),
        }
    }
}

impl From<IpVersion> for u8 {
    fn from(version: IpVersion) -> Self {
        match version {
            IpVersion::V4 => 4,
            IpVersion::V6 => 6,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_numbers_4_and_6_are_valid() {
        for (version, number, address) in [(IpVersion::V4, "4", "127.0.0.1"), (IpVersion::V6, "6", "::1")] {
            assert_eq!(serde_json::to_string(&version).expect("a number"), number);
            assert_eq!(serde_json::from_str::<IpVersion>(number).expect("a version"), version);
            assert_eq!(version.loopback().to_string(), address);
            assert_eq!([version.loopback(), version.any()].map(IpVersion::from_address), [version; 2]);
            assert_eq!(version.to_string(), format!("IPv{number}"));
        }

        assert!(serde_json::from_str::<IpVersion>("5").is_err());
        assert_eq!(
            IpVersion::from_address("::ffff:10.0.0.1".parse().expect("a literal address")),
            IpVersion::V4
        );
    }
}
