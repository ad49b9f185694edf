pub(crate) mod error;
pub(crate) mod metrics;
pub(crate) mod recent;
pub(crate) mod settings;
