//! The verbs that meter and bill.

pub(crate) mod charge;
pub(crate) mod cost;
pub(crate) mod credit;
pub(crate) mod invoice;
pub(crate) mod lease;
pub(crate) mod price;
pub(crate) mod spend;
