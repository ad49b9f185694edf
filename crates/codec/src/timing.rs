//! The period, the rate and the guarantee of a policy, and the meters of a quota.

use quorate_ledger::command::NewPolicy;
use quorate_ledger::tree::{
    AutoApprove, Bucket, Cap, CapName, CapSelector, CapUse, LabelCap, Meter, Pacing, PeriodUse, Rate,
    Sharing, Timing,
};
use quorate_ledger::value::{Anchor, Every, MAX_DEFICIT, Window, Zone, parse_span, span_text};
use quorate_ledger::{Malformed, ResourceId};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::automation::{decode_autoscale, encode_autoscale};
use super::event::{Decimals, decode_total};
use super::{Corrupt, number};

const WHAT: &str = "a meter";

pub(crate) fn said(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Other spellings were normalised at the edge.
pub(super) fn decode(field: &str, message: &v1::Policy) -> Result<Timing<Decimal>, Malformed> {
    let of = |name: &'static str| move |problem: String| Malformed::new(format!("{field}.{name}"), problem);
    let decimal = |name: &str, text: &str| number::parse_of(|| format!("{field}.{name}"), text);
    let rate = |text: &str| {
        let parts = text.split_once('/').and_then(|(amount, per)| Some((amount, parse_span(per)?)));
        let (amount, per_ms) =
            parts.ok_or_else(|| of("rate")(format!("is {text:?}, not a rate like 100/1s")))?;
        Ok(Rate { amount: decimal("rate", amount)?, per_ms })
    };
    Ok(Timing {
        period: said(&message.period).map(Every::parse).transpose().map_err(of("period"))?,
        anchor: said(&message.anchor).map(Anchor::parse).transpose().map_err(of("anchor"))?,
        zone: decode_zone(&message.tz, &message.tz_rule).map_err(of("tz"))?,
        rollover: said(&message.rollover).map(|text| decimal("rollover", text)).transpose()?,
        carry_overage: message.carry_overage,
        rate: said(&message.rate).map(rate).transpose()?,
        rate_burst: said(&message.rate_burst).map(|text| decimal("rate_burst", text)).transpose()?,
        count_denials: message.count_denials,
        autoscale: message
            .autoscale
            .as_ref()
            .map(|autoscale| decode_autoscale(field, autoscale))
            .transpose()?,
    })
}

fn decode_cap_text(field: &str, text: &str) -> Result<Cap<Decimal>, Malformed> {
    let malformed = |problem| Malformed::new(field, problem);
    if text.contains('=') {
        return Err(malformed(format!("is {text:?}, and a cap with a label belongs in label_caps")));
    }
    let (amount, every) =
        text.split_once('/').ok_or_else(|| malformed(format!("is {text:?}, not a cap like 20/day")))?;
    Ok(Cap {
        amount: number::parse(field, amount)?,
        every: Every::parse(every).map_err(|problem| malformed(format!("has a window that {problem}")))?,
    })
}

fn decode_label_cap(field: &str, text: &str) -> Result<LabelCap<Decimal>, Malformed> {
    let unlabelled = || format!("is {text:?}, not like \"5/month,model=large\"; quote it in a YAML list");
    let (cap, selector) = text.split_once(',').ok_or_else(|| Malformed::new(field, unlabelled()))?;
    let selector = CapSelector::parse(selector)
        .map_err(|problem| Malformed::new(field, format!("has a selector that {problem}")))?;
    Ok(LabelCap { cap: decode_cap_text(field, cap)?, selector })
}

/// The name of the cap that a text such as `5/month,model=large` describes.
pub(super) fn decode_cap_name(field: &str, text: &str) -> Result<CapName, Malformed> {
    if text.contains('=') {
        decode_label_cap(field, text)
            .map(|LabelCap { cap, selector }| CapName::new(cap.every, Some(selector)))
    } else {
        decode_cap_text(field, text).map(|cap| CapName::new(cap.every, None))
    }
}

pub(super) fn decode_pacing(field: &str, message: &v1::Policy) -> Result<Pacing<Decimal>, Malformed> {
    let cap = |(at, text): (usize, &String)| decode_cap_text(&format!("{field}.caps[{at}]"), text);
    let label_cap =
        |(at, text): (usize, &String)| decode_label_cap(&format!("{field}.label_caps[{at}]"), text);
    if !message.cap_changes.is_empty() {
        let problem = "is only for a patch or an exception; a whole policy lists caps and label_caps";
        return Err(Malformed::new(format!("{field}.cap_changes"), problem));
    }
    let decimal = |name: &str, text: &str| {
        said(text).map(|text| number::parse_of(|| format!("{field}.{name}"), text)).transpose()
    };
    let auto_approve = |it: &v1::AutoApprove| {
        number::parse(&format!("{field}.auto_approve.up_to"), &it.up_to)
            .map(|up_to| AutoApprove { up_to, for_ms: (it.for_ms > 0).then_some(it.for_ms) })
    };
    Ok(Pacing {
        auto_approve: message.auto_approve.as_deref().map(auto_approve).transpose()?,
        caps: message.caps.iter().enumerate().map(cap).collect::<Result<_, Malformed>>()?,
        label_caps: message.label_caps.iter().enumerate().map(label_cap).collect::<Result<_, Malformed>>()?,
        rate_refund: message.rate_refund,
        sharing: Sharing {
            guarantee: decimal("guarantee", &message.guarantee)?,
            lend: decimal("lend", &message.lend)?,
            weight: decimal("weight", &message.weight)?,
            notice_ms: message.notice_ms,
            max_run_ms: message.max_run_ms,
            half_life_ms: message.half_life_ms,
            min_run_ms: message.min_run_ms,
            shared_priority: message.shared_priority,
        },
    })
}

pub(super) fn decode_zone(name: &str, rule: &str) -> Result<Option<Zone>, String> {
    said(name).map(|name| Zone::new(name, rule)).transpose()
}

/// Its name and its rule.
pub(super) fn encode_zone(zone: Option<&Zone>) -> (String, String) {
    zone.map(|zone| (zone.name().to_owned(), zone.rule().to_owned())).unwrap_or_default()
}

/// A policy with these fields alone.
pub(super) fn encode(NewPolicy { timing, pacing, .. }: &NewPolicy) -> v1::Policy {
    let (tz, tz_rule) = encode_zone(timing.zone.as_ref());
    let cap = |cap: &Cap<Decimal>| format!("{}/{}", number::write(cap.amount), cap.every);
    let rate = |Rate { amount, per_ms }| format!("{}/{}", number::write(amount), span_text(per_ms));
    v1::Policy {
        period: timing.period.map(|every| every.to_string()).unwrap_or_default(),
        anchor: timing.anchor.map(|anchor| anchor.to_string()).unwrap_or_default(),
        tz,
        tz_rule,
        rollover: timing.rollover.map(number::write).unwrap_or_default(),
        carry_overage: timing.carry_overage,
        rate: timing.rate.map(rate).unwrap_or_default(),
        rate_burst: timing.rate_burst.map(number::write).unwrap_or_default(),
        count_denials: timing.count_denials,
        caps: pacing.caps.iter().map(cap).collect(),
        label_caps: pacing.label_caps.iter().map(|it| format!("{},{}", cap(&it.cap), it.selector)).collect(),
        rate_refund: pacing.rate_refund,
        guarantee: pacing.sharing.guarantee.map(number::write).unwrap_or_default(),
        lend: pacing.sharing.lend.map(number::write).unwrap_or_default(),
        weight: pacing.sharing.weight.map(number::write).unwrap_or_default(),
        notice_ms: pacing.sharing.notice_ms,
        max_run_ms: pacing.sharing.max_run_ms,
        half_life_ms: pacing.sharing.half_life_ms,
        min_run_ms: pacing.sharing.min_run_ms,
        shared_priority: pacing.sharing.shared_priority,
        auto_approve: pacing.auto_approve.map(|it| {
            Box::new(v1::AutoApprove { up_to: number::write(it.up_to), for_ms: it.for_ms.unwrap_or(0) })
        }),
        autoscale: timing.autoscale.as_deref().map(encode_autoscale).map(Box::new),
        ..Default::default()
    }
}

pub(super) fn encode_meter(meter: &Meter) -> storage::MeterRow {
    let Bucket { deficit, at } = meter.bucket;
    let period = |period: PeriodUse| storage::PeriodRow {
        start_ms: period.start,
        end_ms: period.end,
        used: period.used.to_string(),
        rolled_over: period.rolled_over.to_string(),
        first_spend_revision: 0,
    };
    storage::MeterRow {
        period: meter.period.map(period),
        suspended: meter.suspended.map(period),
        first_spend_revision: meter.first_spend,
        forfeited: meter.forfeited.map(|amount| amount.to_string()).unwrap_or_default(),
        deficit: if deficit == 0 { String::new() } else { deficit.to_string() },
        deficit_at_ms: at,
        denials: meter.denials,
        exhausted: meter.exhausted,
        keeps_rollover: meter.keeps_rollover,
    }
}

pub(super) fn decode_meter(
    row: storage::MeterRow,
    resource: ResourceId,
    decimals: Decimals<'_>,
) -> Result<Meter, Corrupt> {
    let amount = |text: &str| decode_total(WHAT, text, resource, decimals);
    let period = |row: storage::PeriodRow| {
        Ok(PeriodUse {
            start: row.start_ms,
            end: row.end_ms,
            used: amount(&row.used)?,
            rolled_over: amount(&row.rolled_over)?,
        })
    };
    let deficit = said(&row.deficit)
        .map_or(Some(0), |text| text.parse().ok())
        .filter(|deficit| (0..=MAX_DEFICIT).contains(deficit));
    let deficit = deficit.ok_or_else(|| Corrupt::new(WHAT, "no bucket lacks so much"))?;
    Ok(Meter {
        period: row.period.map(period).transpose()?,
        suspended: row.suspended.map(period).transpose()?,
        forfeited: said(&row.forfeited).map(amount).transpose()?,
        keeps_rollover: row.keeps_rollover,
        first_spend: row.first_spend_revision,
        bucket: Bucket { deficit, at: row.deficit_at_ms },
        denials: row.denials,
        exhausted: row.exhausted,
    })
}

pub(super) fn encode_cap(CapUse { window, used, first_spend }: &CapUse) -> storage::PeriodRow {
    storage::PeriodRow {
        start_ms: window.start,
        end_ms: window.end,
        used: used.to_string(),
        first_spend_revision: *first_spend,
        ..Default::default()
    }
}

pub(super) fn decode_cap(
    row: &storage::PeriodRow,
    resource: ResourceId,
    decimals: Decimals<'_>,
) -> Result<CapUse, Corrupt> {
    Ok(CapUse {
        first_spend: row.first_spend_revision,
        window: Window { start: row.start_ms, end: row.end_ms },
        used: decode_total(WHAT, &row.used, resource, decimals)?,
    })
}
