//! Commands on resources.

use crate::tree::checked_decimals;
use crate::{Malformed, Name};

/// Raises the decimals of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateResource {
    resource: Name,
    decimals: u8,
}

impl UpdateResource {
    /// Refuses more decimals than a resource may have.
    pub fn new(resource: Name, decimals: u32) -> Result<Self, Malformed> {
        Ok(Self { resource, decimals: checked_decimals("decimals", decimals)? })
    }

    /// Which resource.
    pub fn resource(&self) -> &Name {
        &self.resource
    }

    /// How many decimals it is to have.
    pub fn decimals(&self) -> u8 {
        self.decimals
    }
}
