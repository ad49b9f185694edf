//! An incident fires once when its condition begins to hold, and resolves once when it ends, with hysteresis. The
//! model knows nothing of leaders, so a change of leader must make no difference.

use std::collections::BTreeMap;

use quorate::client::v1::event::Body;
use quorate::client::v1::rejection::Reason;
use quorate::client::v1::{Alert, AlertKind, AlertNotice, Event, Severity};

use super::Tree;
use crate::check::Verdict;

/// By name. All are at the root of the garden, and are put once.
#[derive(Default)]
pub(super) struct Alerts(BTreeMap<String, Monitor>);

impl Alerts {
    pub(super) fn follow(&mut self, tree: &Tree, event: &Event) -> Verdict {
        match &event.body {
            Some(Body::AlertPut(alert)) => {
                self.0
                    .insert(alert.name.clone(), Monitor { alert: Alert::clone(alert), ..Monitor::default() });
            }
            Some(Body::AlertSilenced(silenced)) => {
                self.named(&silenced.name)?.silenced_until = silenced.until_ms;
            }
            Some(Body::AlertFired(notice)) => self.named(&notice.alert)?.fire(tree, notice, event)?,
            Some(Body::AlertResolved(notice)) => self.named(&notice.alert)?.resolve(tree, notice, event)?,
            Some(Body::QuotaDeleted(deleted)) => {
                for monitor in self.0.values_mut() {
                    monitor.denials.remove(&deleted.scope_id);
                }
            }
            Some(Body::Rejected(rejected)) => {
                let reason = rejected.rejection.as_ref().and_then(|rejection| rejection.reason.as_ref());
                let Some(Reason::Denied(denied)) = reason else { return Ok(()) };
                for (id, scope) in &tree.0 {
                    if denied.blocking.iter().any(|blocking| blocking.scope == scope.path) {
                        self.0.values_mut().for_each(|monitor| monitor.count_denial(*id, event.log_time_ms));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn check_settled(&self, tree: &Tree, now: u64) -> Verdict {
        for (name, monitor) in &self.0 {
            let possible = tree.0.keys().flat_map(|id| [(*id, Severity::Warning), (*id, Severity::Critical)]);
            for key in possible.chain(monitor.firing.keys().copied()) {
                let is_firing = monitor.firing.contains_key(&key);
                if is_firing != monitor.holds(tree, key, now) {
                    let missing = if is_firing { "resolved" } else { "fired" };
                    return Err(format!("{name} has not {missing} for {key:?}: {:?}", tree.0.get(&key.0)));
                }
            }
        }
        Ok(())
    }

    fn named(&mut self, name: &str) -> Result<&mut Monitor, String> {
        self.0.get_mut(name).ok_or_else(|| format!("there is no alert {name}"))
    }
}

#[derive(Default)]
struct Monitor {
    alert: Alert,
    silenced_until: u64,
    /// The ids of incidents, by scope and severity.
    firing: BTreeMap<(u32, Severity), u64>,
    /// By scope: the times of the denials of its last window.
    denials: BTreeMap<u32, Vec<u64>>,
}

impl Monitor {
    /// Whether it must be firing, given whether it is.
    fn holds(&self, tree: &Tree, (id, severity): (u32, Severity), now: u64) -> bool {
        let (alert, is_firing) = (&self.alert, self.firing.contains_key(&(id, severity)));
        let Some(scope) = tree.0.get(&id).filter(|_| is_firing || now >= self.silenced_until) else {
            return false;
        };
        if alert.kind() == AlertKind::Denials {
            let times = self.denials.get(&id).map_or(&[][..], Vec::as_slice);
            return severity == alert.severity()
                && times.last().is_some_and(|last| now < last + alert.within_ms)
                && (is_firing || times.len() >= alert.count as usize);
        }
        let percent =
            if severity == Severity::Critical { alert.critical_percent } else { alert.warning_percent };
        scope.reaches(if is_firing {
            percent - alert.hysteresis_percent.unwrap_or_default()
        } else {
            percent
        })
    }

    fn count_denial(&mut self, scope: u32, now: u64) {
        let times = self.denials.entry(scope).or_default();
        if times.first().is_some_and(|first| now >= first + self.alert.within_ms) {
            times.clear();
        }
        times.push(now);
    }

    fn fire(&mut self, tree: &Tree, notice: &AlertNotice, event: &Event) -> Verdict {
        let key = (notice.scope_id, notice.severity());
        if !self.holds(tree, key, event.log_time_ms) {
            return Err(format!("it fires without a crossing: {notice:?}"));
        }
        if self.firing.insert(key, event.revision).is_some() {
            return Err(format!("it fires twice: {notice:?}"));
        }
        Ok(())
    }

    fn resolve(&mut self, tree: &Tree, notice: &AlertNotice, event: &Event) -> Verdict {
        let key = (notice.scope_id, notice.severity());
        let holds = self.holds(tree, key, event.log_time_ms);
        if self.firing.remove(&key) != Some(notice.incident_id) {
            return Err(format!("it resolves what is not firing: {notice:?}"));
        }
        if holds {
            return Err(format!("it resolves too early: {notice:?}"));
        }
        Ok(())
    }
}
