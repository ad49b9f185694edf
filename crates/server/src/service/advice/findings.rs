//! Alerts on forecasts and anomalies. The leader computes them from its projections and reports each change as a
//! command, so that the ledger fires and resolves it once, whoever leads.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::panics::{Isolated, isolate};
use quorate_ledger::automation::{AlertKind, ConditionKey, Monitor, Named, Placed};
use quorate_ledger::command::{Action, AutomationChange};
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::{Path, Revision, Scope};
use tokio::time::{Instant, sleep};

use crate::service::call::page;
use crate::service::{Failure, Service};

/// How soon a new or changed alert is noticed.
const POLL: Duration = Duration::from_secs(2);
/// Between two evaluations of one alert.
const INTERVAL: Duration = Duration::from_secs(600);
/// The same after one that was incomplete.
const RETRY: Duration = Duration::from_secs(30);
/// Scopes that are read under one lock of the state.
const CHUNK: usize = 256;

/// Runs until it is dropped.
pub(crate) async fn watch_findings(service: Service) {
    let mut evaluated: BTreeMap<Revision, (Monitor, Instant)> = BTreeMap::new();
    loop {
        sleep(POLL).await;
        if !service.node.is_leader() {
            evaluated.clear();
            continue;
        }
        let now = Instant::now();
        let due: Vec<_> = {
            let state = service.node.state();
            evaluated.retain(|id, (then, next)| {
                now < *next && state.alert(*id).is_some_and(|monitor| monitor.value == *then)
            });
            let reported = state.alerts_from(0).filter(|monitor| monitor.value.alert.kind.is_reported());
            reported
                .filter(|monitor| !evaluated.contains_key(&monitor.id))
                .map(|monitor| (Named::of(&state, monitor), monitor.clone()))
                .collect()
        };
        for (named, monitor) in due {
            let is_complete = service.evaluate(&named, &monitor).await.is_some();
            evaluated.insert(
                monitor.id,
                (monitor.value, Instant::now() + if is_complete { INTERVAL } else { RETRY }),
            );
        }
    }
}

const ACTIVITY: &str = "the evaluation of an alert";

impl Service {
    /// None if it is incomplete.
    async fn evaluate(&self, named: &Named, monitor: &Placed<Monitor>) -> Option<()> {
        let Monitor { alert, silenced_until } = &monitor.value;
        let (mut after, mut is_complete) = (None, true);
        while let Some(quotas) = isolate(ACTIVITY, || self.next_quotas(named, monitor, &mut after)).ok()? {
            for (quota, is_firing) in quotas {
                if !is_firing && self.now_ms() < *silenced_until {
                    continue;
                }
                let QuotaName { scope, resource } = &quota;
                let search = Box::pin(async {
                    if alert.kind == AlertKind::Forecast {
                        // Hysteresis: a forecast near the horizon would flap.
                        let slack = if is_firing { alert.within_ms / 4 } else { 0 };
                        self.exhaustion(scope, resource, alert.within_ms + slack).await
                    } else {
                        self.recent_anomaly(scope, resource, alert.within_ms).await
                    }
                });
                let found = Isolated::new(ACTIVITY, search).await;
                match found.map_err(Failure::from).flatten() {
                    Ok(detail) if detail.is_some() == is_firing => {}
                    Ok(detail) => {
                        let finding = AutomationChange::ReportFinding {
                            alert: named.clone(),
                            quota,
                            detail: detail.unwrap_or_default(),
                        };
                        // It is rejected only if the alert has moved or gone.
                        self.node
                            .decide_own(Action::Automation(Box::new(finding)).into())
                            .await
                            .filter(|outcome| outcome.verdict.is_ok())?;
                    }
                    Err(failure) => {
                        if std::mem::take(&mut is_complete) {
                            tracing::warn!(alert = %named.name, %scope, %resource, ?failure, "an alert was not evaluated");
                        }
                    }
                }
            }
            tokio::task::yield_now().await;
        }
        is_complete.then_some(())
    }

    /// The quotas of the next scopes, each with whether it is firing. None at the end, or once the subtree is gone.
    fn next_quotas(
        &self,
        named: &Named,
        monitor: &Placed<Monitor>,
        after: &mut Option<Path>,
    ) -> Option<Vec<(QuotaName, bool)>> {
        let state = self.node.state();
        let scopes: Vec<&Scope> =
            page::scopes_after(&state, named.scope.as_str(), after.take()).ok()?.take(CHUNK).collect();
        *after = Some(scopes.last()?.path.clone());
        let accounts =
            scopes.iter().flat_map(|scope| scope.accounts().iter().map(move |account| (scope, account)));
        let covered = accounts.filter(|(_, account)| {
            account.quota.is_some() && monitor.value.alert.covers(state.resource(account.resource))
        });
        let quotas = covered.map(|(scope, account)| {
            let key = ConditionKey { scope: scope.id, resource: account.resource, alert: monitor.id };
            let quota = QuotaName {
                scope: scope.path.clone(),
                resource: state.resource(account.resource).name.clone(),
            };
            (quota, !state.condition(key).incidents.is_empty())
        });
        Some(quotas.collect())
    }
}
