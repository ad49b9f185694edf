import type { ComponentChildren } from "preact";
import type { Event, LimitScaled, Named, RuleApplied } from "../api/types";
import { AlertMessage } from "../components/Figure";
import { QuotaLink, ScopeLink } from "../components/Links";
import { describeCondition, describeMatch, SOURCES } from "../lib/automation";
import { count, dateTime, plural } from "../lib/format";
import { exactFigure, unitOf } from "../lib/money";

const named = ({ name, scope }: Named) => `${name} at ${scope}`;

/** The summary of an event of rules, autoscaling or alerts; undefined for any other. */
export function describeAutomation(event: Event): ComponentChildren {
  const {
    rule_put: rule,
    rule_applied: applied,
    limit_scaled: scaled,
    scan_advanced: scan,
    alert_put: alert,
    alert_silenced: silence,
    channel_advanced: cursor,
  } = event;
  const notice = event.alert_fired ?? event.alert_resolved;
  const deleted = event.rule_deleted ?? event.alert_deleted;
  if (rule) return `${named(rule)}: template ${rule.template} for ${describeMatch(rule)}`;
  if (applied)
    return (
      <>
        <ScopeLink scope={applied.scope} />: {describeApplied(applied)}
      </>
    );
  if (scaled)
    return (
      <>
        <QuotaLink quota={scaled} />: {describeScaled(scaled)} <span class="muted">({scaled.reason})</span>
      </>
    );
  if (scan)
    return `${plural(scan.visited, "scope")} of ${scan.scope} checked against rules and alerts${scan.done ? "; done" : ""}`;
  if (alert) return `${named(alert)}: ${describeCondition(alert)}`;
  if (silence)
    return `${named(silence)}: ${silence.until ? `until ${dateTime(silence.until)}` : "the silence was ended"}`;
  if (notice)
    return (
      <>
        {notice.alert} on <QuotaLink quota={notice} />{" "}
        <span class="muted">
          “<AlertMessage notice={notice} />”
        </span>
      </>
    );
  if (event.alert_checked) return "an alert was due to change, and had not";
  if (cursor) return `${cursor.channel}: delivered or discarded through revision ${count(cursor.through_revision)}`;
  return deleted && named(deleted);
}

function describeApplied({ template, rule, rule_scope, quotas }: RuleApplied): string {
  if (!template) return "no rule matches any more, and its quotas stay";
  const drift = quotas.flatMap(({ resource, source }) =>
    source && source !== "rule" ? `${resource} is ${SOURCES[source].label}` : [],
  );
  return [`template ${template}, by ${rule ? `the rule ${rule} at ${rule_scope}` : "a rule above"}`, ...drift].join(
    "; ",
  );
}

function describeScaled({ previous, limit, shadow, resource }: LimitScaled): string {
  const unit = unitOf(resource);
  const change =
    previous === limit
      ? `limit stays ${exactFigure(limit, unit)}`
      : `limit ${exactFigure(previous, unit)} → ${exactFigure(limit, unit)}`;
  return shadow ? `${change}, in shadow only` : change;
}
