//! The room of a charge under label caps.

use std::collections::BTreeMap;

use super::Step;
use super::charge::{Admission, CapWindow, Charge, Over, over_cap};
use crate::decide::Context;
use crate::event::ItemizedCost;
use crate::money::Costing;
use crate::state::LabelCapMeter;
use crate::tree::Enforcement;
use crate::{Labels, PackedHold, ScopeId};

pub(super) fn check(
    cx: Context<'_>,
    step: &Step<'_>,
    charge: &Charge<'_>,
    admission: Admission,
    mut found: impl FnMut(Over),
) {
    let Some(quota) = charge.quota().filter(|it| it.policy.terms().enforcement != Enforcement::Off) else {
        return;
    };
    let meters = cx.state.label_cap_meters((charge.scope.id, charge.resource), cx.now);
    for meter in meters.filter(|it| admission.metering.reaches(it.current.window)) {
        let mut asked =
            asked(cx, step, charge, meter).into_iter().map(|(slot, units)| (meter.read(slot), units));
        // A move may exceed many counters; one explains its denial.
        if let Some((reading, units)) = asked.find(|(reading, units)| *units > reading.room.max(0)) {
            let cap =
                CapWindow { index: meter.index, limit: meter.cap.amount, end: meter.current.window.end };
            found(over_cap(cx, charge, quota, admission, cap, (reading, reading.pending), units));
        }
    }
}

/// The units by which each counter grows.
fn asked(
    cx: Context<'_>,
    step: &Step<'_>,
    charge: &Charge<'_>,
    meter: LabelCapMeter<'_>,
) -> BTreeMap<Option<u64>, i128> {
    let (state, mut asked) = (cx.state, BTreeMap::new());
    let mut add = |labels: &Labels, units| {
        if let Some(value) = meter.of.selector.value_in(labels) {
            *asked.entry(meter.slot(value)).or_default() += units;
        }
    };
    let held_within = |hold: &PackedHold, top: ScopeId| {
        let lines = state
            .pending_of(hold)
            .filter(|((scope, of), _)| *of == charge.resource && state.is_within(*scope, top));
        state.units(charge.resource, lines.map(|(_, pending)| pending.held).sum())
    };
    if let Some(moved) = step.moved {
        for hold in (charge.change.held > 0).then(|| state.holds_within(moved)).into_iter().flatten() {
            add(&hold.labels(), held_within(hold, moved));
        }
        return asked;
    }
    // A correction makes room only in the window that counted it.
    let parts = step.reversal.iter().flat_map(|it| &it.parts).filter(|part| meter.share_of(part).is_none());
    let kept: i128 =
        parts.flat_map(|part| state.totals_of(part)).filter(|it| it.0 == meter.place).map(|it| it.1).sum();
    let (labels, growth) = (step.labels(), charge.change.growth() + kept);
    add(&labels, if charge.change.accrues() { growth.max(1) } else { growth });
    // Actual use may have other labels than its estimate.
    if let Some(hold) = step.before.filter(|_| step.is_actual) {
        add(&labels, -charge.change.held);
        add(&hold.labels(), charge.change.held);
    }
    asked
}

/// The event of a commit has labels only with its cost, and a refund needs them to find its counters.
pub(super) fn recorded_labels(step: &Step<'_>) -> Option<ItemizedCost> {
    let mut spent = step.charges.iter().filter(|charge| charge.change.used != 0).filter_map(Charge::quota);
    (step.before.is_some()
        && !step.is_actual
        && spent.any(|quota| !quota.policy.pacing().label_caps.is_empty()))
    .then(|| Box::new((Costing { charges: Vec::new(), billing: None, labels: step.labels() }, Vec::new())))
}
