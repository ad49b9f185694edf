//! The events.

use quorate_ledger::event::{AutomationEvent as Event, LimitScaled, RuleApplied, ScanAdvanced};
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::{Body, Malformed};
use quorate_proto::v1;
use quorate_proto::v1::event::Body as Message;

use super::alert::{condition_key, decode_alert, decode_notice};
use super::rule::decode_source;
use super::{
    decode_rule, encode_alert, encode_notice, encode_rule, encode_source, named, optional_name, texts,
};
use crate::command::{name, path};
use crate::number;

pub(crate) fn decode_event(message: Message) -> Result<Body, Malformed> {
    Ok(Body::Automation(Box::new(match message {
        Message::RulePut(rule) => decode_rule(&rule).map(|(named, rule)| Event::RulePut(named, rule))?,
        Message::RuleDeleted(body) => Event::RuleDeleted(named(&body.scope, &body.name)?),
        Message::RuleApplied(body) => Event::RuleApplied(decode_applied(&body)?),
        Message::ScanAdvanced(v1::ScanAdvanced { scope, visited, changed, hindered, done }) => {
            Event::ScanAdvanced(ScanAdvanced {
                scope: path("scope", &scope)?,
                visited,
                changed,
                hindered,
                done,
            })
        }
        Message::LimitScaled(body) => Event::LimitScaled(LimitScaled {
            quota: QuotaName {
                scope: path("scope", &body.scope)?,
                resource: name("resource", &body.resource)?,
            },
            previous: number::parse("previous", &body.previous)?,
            limit: number::parse("limit", &body.limit)?,
            shadow: body.shadow,
            since: body.since_ms,
            reason: body.reason,
        }),
        Message::AlertPut(alert) => {
            decode_alert(&alert).map(|(named, alert)| Event::AlertPut(named, alert))?
        }
        Message::AlertDeleted(body) => Event::AlertDeleted(named(&body.scope, &body.name)?),
        Message::AlertSilenced(body) => {
            Event::AlertSilenced { alert: named(&body.scope, &body.name)?, until: body.until_ms }
        }
        Message::AlertFired(notice) => Event::AlertFired(decode_notice(notice)?),
        Message::AlertResolved(notice) => Event::AlertResolved(decode_notice(notice)?),
        Message::AlertChecked(body) => {
            Event::AlertChecked(condition_key(body.scope_id, body.resource_id, body.alert_id))
        }
        Message::ChannelAdvanced(body) => Event::ChannelAdvanced {
            channel: name("channel", &body.channel)?,
            through: body.through_revision,
        },
        other => unreachable!("{} is decoded elsewhere", other.field_name()),
    })))
}

fn decode_applied(body: &v1::RuleApplied) -> Result<RuleApplied, Malformed> {
    let rule =
        |template| named(&body.rule_scope, &body.rule).map(|rule| (rule, template, body.template_version));
    let quota =
        |quota: &v1::AssignedQuota| Ok((name("resource", &quota.resource)?, decode_source(quota.source)?));
    Ok(RuleApplied {
        scope: path("scope", &body.scope)?,
        rule: optional_name("template", &body.template)?.map(rule).transpose()?,
        quotas: body.quotas.iter().map(quota).collect::<Result<_, Malformed>>()?,
    })
}

pub(crate) fn encode_event(event: &Event) -> Message {
    match event {
        Event::RulePut(named, rule) => Message::RulePut(encode_rule(named, rule)),
        Event::RuleDeleted(named) => {
            let (scope, name) = texts(named);
            Message::RuleDeleted(v1::RuleDeleted { scope, name })
        }
        Event::RuleApplied(applied) => Message::RuleApplied(encode_applied(applied)),
        &Event::ScanAdvanced(ScanAdvanced { ref scope, visited, changed, hindered, done }) => {
            Message::ScanAdvanced(v1::ScanAdvanced {
                scope: scope.to_string(),
                visited,
                changed,
                hindered,
                done,
            })
        }
        Event::LimitScaled(scaled) => Message::LimitScaled(v1::LimitScaled {
            scope: scaled.quota.scope.to_string(),
            resource: scaled.quota.resource.to_string(),
            previous: number::write(scaled.previous),
            limit: number::write(scaled.limit),
            shadow: scaled.shadow,
            since_ms: scaled.since,
            reason: scaled.reason.clone(),
        }),
        Event::AlertPut(named, alert) => Message::AlertPut(encode_alert(named, alert)),
        Event::AlertDeleted(named) => {
            let (scope, name) = texts(named);
            Message::AlertDeleted(v1::AlertDeleted { scope, name })
        }
        Event::AlertSilenced { alert, until } => {
            let (scope, name) = texts(alert);
            Message::AlertSilenced(v1::AlertSilenced { scope, name, until_ms: *until })
        }
        Event::AlertFired(notice) => Message::AlertFired(encode_notice(notice)),
        Event::AlertResolved(notice) => Message::AlertResolved(encode_notice(notice)),
        Event::AlertChecked(key) => Message::AlertChecked(v1::AlertChecked {
            alert_id: key.alert,
            scope_id: key.scope.0,
            resource_id: key.resource.0,
        }),
        Event::ChannelAdvanced { channel, through } => Message::ChannelAdvanced(v1::ChannelAdvanced {
            channel: channel.to_string(),
            through_revision: *through,
        }),
    }
}

fn encode_applied(applied: &RuleApplied) -> v1::RuleApplied {
    let rule =
        applied.rule.as_ref().map(|(rule, template, version)| (texts(rule), template.to_string(), *version));
    let ((rule_scope, rule), template, template_version) = rule.unwrap_or_default();
    let quotas = applied.quotas.iter().map(|(resource, source)| v1::AssignedQuota {
        resource: resource.to_string(),
        source: encode_source(*source),
    });
    v1::RuleApplied {
        scope: applied.scope.to_string(),
        rule_scope,
        rule,
        template,
        template_version,
        quotas: quotas.collect(),
    }
}
