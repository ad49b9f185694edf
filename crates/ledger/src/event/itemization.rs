//! The invoice and queue data of an event. Released structs cannot gain fields, so it wraps the body of an [`Annotated`].

use super::{Annotated, Body, Scheduled};
use crate::money::{CreditPayment, LineItem};
use crate::{HoldId, LogTime};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Itemization {
    pub items: Vec<LineItem>,
    pub payments: Vec<CreditPayment>,
    /// The hold whose actual use the event records. It may have expired.
    pub actual_of: Option<HoldId>,
    pub scheduled: Option<Scheduled>,
    /// Of a forfeited lease, whose event may come after the day or the period in which it counts.
    pub spent_at: Option<LogTime>,
}

impl Body {
    #[inline]
    #[doc(hidden)]
    pub fn itemization(&self) -> Option<&Itemization> {
        match self {
            Self::Annotated(annotated) => annotated.body.itemization(),
            Self::Itemized(itemized) => Some(&itemized.1),
            _ => None,
        }
    }

    /// Adds the wrappers that are missing.
    #[doc(hidden)]
    pub fn itemization_mut(&mut self) -> &mut Itemization {
        if !matches!(self, Self::Annotated(_)) {
            self.wrap(|body| {
                Self::Annotated(Box::new(Annotated { body, cost: None, booking: None, broken: Vec::new() }))
            });
        }
        let Self::Annotated(annotated) = self else { unreachable!("it was just wrapped") };
        if annotated.body.itemization().is_none() {
            annotated.body.wrap(|body| Self::Itemized(Box::new((body, Itemization::default()))));
        }
        let Self::Itemized(itemized) = &mut annotated.body else { unreachable!("it was just wrapped") };
        &mut itemized.1
    }

    fn wrap(&mut self, wrapper: impl FnOnce(Self) -> Self) {
        *self = wrapper(std::mem::replace(self, Self::DenialsCounted { counts: Vec::new() }));
    }
}
