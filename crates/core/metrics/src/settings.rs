//! Makes types of this crate usable as settings of a scenario.

use rumormill_protocol::{Range, SettingType, SettingValue, SettingValue::Name};

use crate::{IpVersion, WorldKind};

impl SettingType for IpVersion {
    fn to_value(self) -> SettingValue {
        SettingValue::Whole(u8::from(self).into())
    }

    fn from_value(value: SettingValue) -> Option<Self> {
        let SettingValue::Whole(number) = value else { return None };
        u8::try_from(number).ok()?.try_into().ok()
    }
}

impl WorldKind {
    /// The names that a setting accepts.
    pub const RANGE: Range = Range::OneOf(&[
        ("local", "Real nodes on this machine."),
        ("sim", "Virtual time."),
        ("fleet", "Real nodes on many hosts."),
        ("programs", "Unmodified programs on this machine."),
    ]);
}

impl SettingType for WorldKind {
    fn to_value(self) -> SettingValue {
        Name(match self {
            Self::Local => "local",
            Self::Sim => "sim",
            Self::Fleet => "fleet",
            Self::Programs => "programs",
        })
    }

    fn from_value(value: SettingValue) -> Option<Self> {
        match value {
            Name("local") => Some(Self::Local),
            Name("sim") => Some(Self::Sim),
            Name("fleet") => Some(Self::Fleet),
            Name("programs") => Some(Self::Programs),
            _ => None,
        }
    }
}
