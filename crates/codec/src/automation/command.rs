//! The commands.

use quorate_ledger::Malformed;
use quorate_ledger::command::Action;
use quorate_ledger::command::AutomationChange as Change;
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::value::MAX_DURATION_MS;
use quorate_proto::v1;

use super::alert::decode_alert;
use super::{decode_rule, encode_alert, encode_rule, named, required, texts};
use crate::command::{Message, name, path, within};

pub(crate) fn decode_command(message: Message) -> Result<Action, Malformed> {
    Ok(Action::Automation(Box::new(match message {
        Message::PutRule(put) => {
            let (named, rule) =
                decode_rule(&required("rule", put.rule)?).map_err(|error| within("rule", error))?;
            Change::PutRule(named, rule)
        }
        Message::DeleteRule(delete) => Change::DeleteRule(named(&delete.scope, &delete.name)?),
        Message::PutAlert(put) => {
            let (named, alert) =
                decode_alert(&required("alert", put.alert)?).map_err(|error| within("alert", error))?;
            Change::PutAlert(named, alert)
        }
        Message::DeleteAlert(delete) => Change::DeleteAlert(named(&delete.scope, &delete.name)?),
        Message::SilenceAlert(silence) if silence.for_ms > MAX_DURATION_MS => {
            return Err(Malformed::new("for_ms", "is over 100 years"));
        }
        Message::SilenceAlert(silence) => {
            Change::SilenceAlert { alert: named(&silence.scope, &silence.name)?, for_ms: silence.for_ms }
        }
        Message::TestAlert(test) => Change::TestAlert(named(&test.scope, &test.name)?),
        Message::AdvanceChannel(advance) => Change::AdvanceChannel {
            channel: name("channel", &advance.channel)?,
            through: advance.through_revision,
        },
        Message::ReportFinding(finding) => Change::ReportFinding {
            alert: named(&finding.alert_scope, &finding.alert)?,
            quota: QuotaName {
                scope: path("scope", &finding.scope)?,
                resource: name("resource", &finding.resource)?,
            },
            detail: finding.detail,
        },
        other => unreachable!("{} is decoded elsewhere", other.field_name()),
    })))
}

pub(crate) fn encode_command(change: &Change) -> Message {
    match change {
        Change::PutRule(named, rule) => Message::PutRule(Box::new(v1::PutRuleRequest {
            rule: Some(encode_rule(named, rule)),
            ..Default::default()
        })),
        Change::DeleteRule(named) => {
            let (scope, name) = texts(named);
            Message::DeleteRule(v1::DeleteRuleRequest { scope, name, ..Default::default() })
        }
        Change::PutAlert(named, alert) => Message::PutAlert(Box::new(v1::PutAlertRequest {
            alert: Some(encode_alert(named, alert)),
            ..Default::default()
        })),
        Change::DeleteAlert(named) => {
            let (scope, name) = texts(named);
            Message::DeleteAlert(v1::DeleteAlertRequest { scope, name, ..Default::default() })
        }
        Change::SilenceAlert { alert, for_ms } => {
            let (scope, name) = texts(alert);
            Message::SilenceAlert(v1::SilenceAlertRequest {
                scope,
                name,
                for_ms: *for_ms,
                ..Default::default()
            })
        }
        Change::TestAlert(named) => {
            let (scope, name) = texts(named);
            Message::TestAlert(v1::TestAlertRequest { scope, name, ..Default::default() })
        }
        Change::AdvanceChannel { channel, through } => Message::AdvanceChannel(v1::AdvanceChannelRequest {
            channel: channel.to_string(),
            through_revision: *through,
            ..Default::default()
        }),
        Change::ReportFinding { alert, quota, detail } => {
            let (alert_scope, alert) = texts(alert);
            let (scope, resource) = (quota.scope.to_string(), quota.resource.to_string());
            Message::ReportFinding(v1::ReportFindingRequest {
                alert_scope,
                alert,
                scope,
                resource,
                detail: detail.clone(),
            })
        }
    }
}
