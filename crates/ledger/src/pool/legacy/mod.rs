//! The indexes and the order of a pool before `FAIR_SHARING`.

mod order;
mod pass;

pub(crate) use self::{order::*, pass::*};
