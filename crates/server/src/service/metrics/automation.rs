//! Gauges of rules, autoscaling, increases and alerts.

use prometheus::Registry;
use quorate_ledger::State;
use quorate_ledger::automation::Severity;
use quorate_ledger::tree::IncreaseState;

use super::{gauge, gauges};

pub(super) fn collect(registry: &Registry, state: &State) {
    let increases = |wanted| state.increases_from(0).filter(|it| it.increase.state == wanted).count();
    let counts = [
        (
            "quorate_increases_open",
            "Requests for more quota that await a decision.",
            increases(IncreaseState::Open),
        ),
        ("quorate_raised_quotas", "Quotas with an approved raise.", increases(IncreaseState::Approved)),
        ("quorate_rules", "Rules that assign quotas.", state.rules_from(0).count()),
        (
            "quorate_scans_running",
            "Subtrees that a changed rule or alert has not fully reached.",
            state.scan_count(),
        ),
        ("quorate_autoscaled_quotas", "Quotas whose limit follows use.", state.scalers().count()),
        (
            "quorate_autoscale_blocked_quotas",
            "Those whose last change had no room.",
            state.scalers().filter(|scaler| scaler.backoff_ms > 0).count(),
        ),
    ];
    for (name, help, count) in counts {
        gauge(registry, name, help, count as f64);
    }
    let firing =
        gauges(registry, "quorate_alerts_firing", "Incidents that have not resolved.", &["severity"]);
    for severity in Severity::ALL {
        let count = state.incidents_from(0).filter(|notice| notice.severity == severity).count();
        firing.with_label_values(&[severity.name()]).set(count as f64);
    }
}
