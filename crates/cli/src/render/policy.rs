//! Policies in words.

use quorate_client::v1;
use quorate_client::v1::limit::Limit;
use quorate_describe::span_text;
use quorate_ledger::tree::PolicyField;

/// "8..64 (up at 80%, step 25%)"; none without autoscaling. Any one setting may be all that differs in a diff.
pub(crate) fn autoscale_text(policy: &v1::Policy) -> Option<String> {
    let autoscale = policy.autoscale.as_ref()?;
    let terms = [
        (autoscale.up_percent > 0).then(|| format!("up at {}%", autoscale.up_percent)),
        (autoscale.down_percent > 0).then(|| format!("down below {}%", autoscale.down_percent)),
        (autoscale.for_ms > 0).then(|| format!("for {}", span_text(autoscale.for_ms))),
        (!autoscale.step.is_empty()).then(|| format!("step {}", autoscale.step)),
        (autoscale.cooldown_ms > 0).then(|| format!("cooldown {}", span_text(autoscale.cooldown_ms))),
        autoscale.shadow.then(|| "shadow".to_owned()),
    ];
    let terms: Vec<_> = terms.into_iter().flatten().collect();
    let terms = if terms.is_empty() { String::new() } else { format!(" ({})", terms.join(", ")) };
    Some(format!("{}..{}{terms}", autoscale.min, autoscale.max))
}

/// A limit in the words in which it is given.
pub(crate) fn limit_text(limit: Option<&v1::Limit>) -> String {
    match limit.and_then(|limit| limit.limit.as_ref()) {
        Some(Limit::Amount(amount)) => amount.clone(),
        Some(Limit::Unlimited(_)) => "unlimited".to_owned(),
        Some(Limit::Inherit(_)) => "inherit".to_owned(),
        None => "-".to_owned(),
    }
}

/// A policy in one line: "20, soft 16 (grace 1 d), burst 30 (at most 1 h), warn".
pub(crate) fn policy_text(policy: &v1::Policy) -> String {
    let mut words = vec![limit_text(policy.limit.as_ref())];
    if !policy.overcommit.is_empty() {
        words.push(format!("overcommit {}", policy.overcommit));
    }
    words.extend(sharing_terms(policy).map(|(name, value)| format!("{name} {value}")));
    words.extend(soft_text(policy).map(|text| format!("soft {text}")));
    words.extend(burst_text(policy).map(|text| format!("burst {text}")));
    words.extend(enforcement_text(policy.enforcement()).map(|text| format!("enforcement {text}")));
    words.extend(on_reduce_text(policy.on_reduce()).map(|text| format!("on reduce {text}")));
    words.extend(ttl_text(policy).map(|text| format!("ttl {text}")));
    if policy.allow_transfer {
        words.push("transfers below allowed".to_owned());
    }
    words.extend(period_text(policy).map(|text| format!("period {text}")));
    words.extend(caps_text(policy).map(|text| format!("caps {text}")));
    words.extend(rate_text(policy).map(|text| format!("rate {text}")));
    words.extend(policy.count_denials.then(|| "denials counted".to_owned()));
    words.extend(autoscale_text(policy).map(|text| format!("autoscale {text}")));
    words.extend(auto_approve_text(policy).map(|text| format!("auto-approve {text}")));
    words.join(", ")
}

/// A change that was scheduled: of the whole policy, or of what a mask names.
pub(crate) fn change_text(policy: &v1::Policy, mask: Option<&quorate_proto::FieldMask>) -> String {
    let is_whole = |paths: &[String]| {
        paths.is_empty() || PolicyField::whole_mask().all(|(_, name)| paths.iter().any(|path| path == name))
    };
    let Some(mask) = mask.filter(|mask| !is_whole(&mask.paths)) else {
        return format!("change to {}", policy_text(policy));
    };
    let span = |ms: u64| if ms == 0 { None } else { Some(span_text(ms)) };
    let text = |text: &str| if text.is_empty() { None } else { Some(text.to_owned()) };
    let changes = mask.paths.iter().map(|field| {
        let value = match field.as_str() {
            "limit" => Some(limit_text(policy.limit.as_ref())),
            "soft" => text(&policy.soft),
            "grace_ms" => span(policy.grace_ms),
            "burst" => text(&policy.burst),
            "max_burst_ms" => span(policy.max_burst_ms),
            "overcommit" => text(&policy.overcommit),
            "enforcement" => Some(enforcement_text(policy.enforcement()).unwrap_or("enforce").to_owned()),
            "on_reduce" => Some(on_reduce_text(policy.on_reduce()).unwrap_or("freeze").to_owned()),
            "default_ttl_ms" => span(policy.default_ttl_ms),
            "max_ttl_ms" => span(policy.max_ttl_ms),
            "allow_transfer" => Some(policy.allow_transfer.to_string()),
            "period" => text(&policy.period),
            "anchor" => text(&policy.anchor),
            "tz" => text(&policy.tz),
            "rollover" => text(&policy.rollover),
            "rate" => text(&policy.rate),
            "rate_burst" => text(&policy.rate_burst),
            "caps" => text(&policy.caps.join(" ")),
            "label_caps" => text(&policy.label_caps.join(" ")),
            "cap_changes" => return format!("cap to {}", policy.cap_changes.join(" and ")),
            "rate_refund" => Some(policy.rate_refund.to_string()),
            "guarantee" => text(&policy.guarantee),
            "lend" => text(&policy.lend),
            "weight" => text(&policy.weight),
            "notice_ms" => policy.notice_ms.map(span_text),
            "max_run_ms" => policy.max_run_ms.map(span_text),
            "half_life_ms" => policy.half_life_ms.map(span_text),
            "min_run_ms" => policy.min_run_ms.map(span_text),
            "shared_priority" => Some(policy.shared_priority.to_string()),
            "autoscale" => autoscale_text(policy),
            "auto_approve" => auto_approve_text(policy),
            "carry_overage" => Some(policy.carry_overage.to_string()),
            "count_denials" => Some(policy.count_denials.to_string()),
            _ => Some("something that this program does not know".to_owned()),
        };
        let name = field.strip_suffix("_ms").unwrap_or(field).replace('_', " ");
        format!("{name} to {}", value.unwrap_or_else(|| "none".to_owned()))
    });
    format!("change {}", changes.collect::<Vec<_>>().join(", "))
}

/// "up to 16 for 7 d".
pub(crate) fn auto_approve_text(policy: &v1::Policy) -> Option<String> {
    policy.auto_approve.as_ref().map(|it| match it.for_ms {
        0 => format!("up to {}", it.up_to),
        ms => format!("up to {} for {}", it.up_to, span_text(ms)),
    })
}

/// "16 (grace 1 d)"; none without a soft limit.
pub(crate) fn soft_text(policy: &v1::Policy) -> Option<String> {
    let grace = match policy.grace_ms {
        0 => String::new(),
        ms => format!(" (grace {})", span_text(ms)),
    };
    (!policy.soft.is_empty()).then(|| format!("{}{grace}", policy.soft))
}

/// "30 (at most 1 h)"; none without a burst.
pub(crate) fn burst_text(policy: &v1::Policy) -> Option<String> {
    let burst = &policy.burst;
    (!burst.is_empty()).then(|| format!("{burst} (at most {})", span_text(policy.max_burst_ms)))
}

/// None for what is the default.
pub(crate) fn enforcement_text(enforcement: v1::Enforcement) -> Option<&'static str> {
    match enforcement {
        v1::Enforcement::Unspecified | v1::Enforcement::Enforce => None,
        v1::Enforcement::Warn => Some("warn"),
        v1::Enforcement::Shadow => Some("shadow"),
        v1::Enforcement::Off => Some("off"),
    }
}

/// None for what is the default.
pub(crate) fn on_reduce_text(on_reduce: v1::OnReduce) -> Option<&'static str> {
    match on_reduce {
        v1::OnReduce::Unspecified | v1::OnReduce::Freeze => None,
        v1::OnReduce::Refuse => Some("refuse"),
        v1::OnReduce::Drain => Some("drain"),
    }
}

/// "10 min (at most 1 h)"; none when nothing is said of it.
pub(crate) fn ttl_text(policy: &v1::Policy) -> Option<String> {
    match (policy.default_ttl_ms, policy.max_ttl_ms) {
        (0, 0) => None,
        (0, max) => Some(format!("{} unless less is asked for", span_text(max))),
        (default, 0) => Some(format!("{} unless asked for otherwise", span_text(default))),
        (default, max) => Some(format!("{} (at most {})", span_text(default), span_text(max))),
    }
}

/// The fields that are set, by the names of their flags.
pub(crate) fn sharing_terms(policy: &v1::Policy) -> impl Iterator<Item = (&'static str, String)> {
    let terms = [
        ("guarantee", policy.guarantee.clone()),
        ("lend", policy.lend.clone()),
        ("weight", policy.weight.clone()),
        ("notice", policy.notice_ms.map(span_text).unwrap_or_default()),
        ("max-run", policy.max_run_ms.map(span_text).unwrap_or_default()),
        ("min-run", policy.min_run_ms.map(span_text).unwrap_or_default()),
        ("shared-priority", if policy.shared_priority { "true".to_owned() } else { String::new() }),
        ("half-life", policy.half_life_ms.map(span_text).unwrap_or_default()),
    ];
    terms.into_iter().filter(|(_, value)| !value.is_empty())
}

pub(crate) fn share_text(share: &v1::Share) -> String {
    format!("guaranteed {}, borrowed {}, idle {}", share.guaranteed, share.borrowed, share.idle)
}

/// The rows of `quota get`.
pub(crate) fn sharing_rows(policy: &v1::Policy, share: Option<&v1::Share>) -> Vec<(&'static str, String)> {
    let mut rows: Vec<_> = sharing_terms(policy).collect();
    if let Some(share) = share {
        let inherited = || ("notice", format!("{} (inherited)", span_text(share.notice_ms)));
        rows.extend(policy.notice_ms.is_none().then(inherited));
        rows.push(("share", share_text(share)));
        let average = &share.average_borrowed;
        rows.extend((!average.is_empty()).then(|| ("average borrowed", average.clone())));
        rows.push(("preemptible", share.preemptible.clone()));
        rows.push(("earmarked", share.earmarked.clone()));
        let decimal = |per_mille: u64| format!("{}.{:03}", per_mille / 1_000, per_mille % 1_000);
        rows.extend(share.share_per_mille.map(|per_mille| ("weighted share", decimal(per_mille))));
    }
    rows
}

/// "month (anchor …, tz Asia/Tokyo, rule JST-9)"; none without a period. The rule may be all that differs in a diff.
pub(crate) fn period_text(policy: &v1::Policy) -> Option<String> {
    let v1::Policy { period, anchor, tz, tz_rule, rollover, .. } = policy;
    let named = [("anchor", anchor), ("tz", tz), ("rule", tz_rule), ("rollover", rollover)];
    let named = named.into_iter().filter(|(_, value)| !value.is_empty());
    let mut terms: Vec<String> = named.map(|(name, value)| format!("{name} {value}")).collect();
    terms.extend(policy.carry_overage.then(|| "overage carried".to_owned()));
    let terms = if terms.is_empty() { String::new() } else { format!(" ({})", terms.join(", ")) };
    (!period.is_empty()).then(|| format!("{period}{terms}"))
}

/// "100/1s (burst 200)"; none without a rate.
pub(crate) fn rate_text(policy: &v1::Policy) -> Option<String> {
    let refund = if policy.rate_refund { " with refund" } else { "" };
    match (policy.rate.as_str(), policy.rate_burst.as_str()) {
        ("", _) => None,
        (rate, "") => Some(format!("{rate}{refund}")),
        (rate, burst) => Some(format!("{rate} (burst {burst}){refund}")),
    }
}

/// "5/hour 20/day", with the zone unless a period shows it; none without a cap.
pub(crate) fn caps_text(policy: &v1::Policy) -> Option<String> {
    let v1::Policy { caps, label_caps, period, tz, tz_rule, .. } = policy;
    let caps = [&caps[..], label_caps].concat();
    let zone = if period.is_empty() && !tz.is_empty() {
        format!(" (tz {tz}, rule {tz_rule})")
    } else {
        String::new()
    };
    (!caps.is_empty()).then(|| caps.join(" ") + &zone)
}
