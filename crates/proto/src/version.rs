//! The cluster version that a request needs.
//!
//! A node ignores a field that its release does not know, and so would do something else than was asked. The client
//! and the node therefore both refuse such a field until the cluster has a version at which all members know it.

/// A cluster version, and what needs it. Ordered by version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requirement {
    pub version: u32,
    /// Such as the name of a field.
    pub subject: &'static str,
}

impl Requirement {
    /// The text of the refusal. `actual` is 0 for a release that reports no version.
    pub fn violation(self, actual: u32) -> String {
        let Self { version, subject } = self;
        let actual = if actual == 0 { "an older one".to_owned() } else { actual.to_string() };
        format!(
            "{subject} needs cluster version {version} and the cluster is at {actual}; when every member runs a \
             release that supports it, run: quorate cluster upgrade"
        )
    }
}

/// A request, or a message within one.
pub trait Versioned {
    /// Of the fields and enum values with a `since` option that are set, at any depth, the newest.
    fn newest_field(&self) -> Option<Requirement> {
        None
    }
}

include!(concat!(env!("OUT_DIR"), "/versions.rs"));

/// Tests the generator, with the versions of `sample` in `build/codegen/versions.rs`.
#[cfg(test)]
mod tests {
    use super::Requirement;
    use crate::v1;
    use crate::v1::batch_command::Command;

    trait Versioned {
        fn newest_field(&self) -> Option<Requirement> {
            None
        }
    }

    include!(concat!(env!("OUT_DIR"), "/sample_versions.rs"));

    fn newest(command: Command) -> Option<(u32, &'static str)> {
        let commands = vec![v1::BatchCommand { tag: 0, command: Some(command) }];
        let field = v1::BatchRequest { commands, ..Default::default() }.newest_field()?;
        Some((field.version, field.subject))
    }

    #[test]
    fn a_field_that_only_a_mask_names_is_noticed() {
        let clear = |path: &str| {
            let update_mask = Some(crate::FieldMask { paths: vec![path.to_owned()] });
            Command::SetQuota(v1::SetQuotaRequest { update_mask, ..Default::default() }.into())
        };
        assert_eq!(newest(clear("rate")), Some((17, "Policy.rate")));
        assert_eq!(newest(clear("soft")), None);
    }

    #[test]
    fn a_plain_field_is_noticed_unless_it_has_its_default() {
        let apply = |force| v1::ApplyTemplateRequest { key: "k".into(), force, ..Default::default() };
        assert_eq!(newest(Command::ApplyTemplate(apply(true))), Some((17, "ApplyTemplateRequest.force")));
        assert_eq!(newest(Command::ApplyTemplate(apply(false))), None);
        let release = |hold_id| v1::ReleaseRequest { hold_id, ..Default::default() };
        assert_eq!(newest(Command::Release(release(1))), Some((17, "ReleaseRequest.hold_id")));
        assert_eq!(newest(Command::Release(release(0))), None);
    }

    #[test]
    fn a_map_an_optional_zero_and_an_enum_value_are_noticed() {
        let price =
            v1::SetPriceRequest { labels: [("model".into(), "large".into())].into(), ..Default::default() };
        assert_eq!(newest(Command::SetPrice(price)), Some((17, "SetPriceRequest.labels")));
        let reserve = v1::ReserveRequest { wait_ms: Some(0), ..Default::default() };
        assert_eq!(newest(Command::Reserve(reserve)), Some((17, "ReserveRequest.wait_ms")));
        let mut put = Box::new(v1::PutAlertRequest { alert: Some(Default::default()), ..Default::default() });
        assert_eq!(newest(Command::PutAlert(put.clone())), None);
        put.alert.get_or_insert_default().set_kind(v1::AlertKind::Balance);
        assert_eq!(newest(Command::PutAlert(put)), Some((17, "ALERT_KIND_BALANCE")));
    }

    #[test]
    fn the_newest_field_of_a_policy_is_noticed_wherever_it_stands() {
        for (rate, rate_refund, expected) in [
            ("", false, None),
            ("1/1s", false, Some((17, "Policy.rate"))),
            ("1/1s", true, Some((18, "Policy.rate_refund"))),
        ] {
            let policy =
                Some(v1::Policy { rate: rate.into(), rate_refund, soft: "1".into(), ..Default::default() });
            let quotas = vec![v1::ResourcePolicy { policy: policy.clone(), ..Default::default() }];
            let scopes = vec![v1::PlannedScope { quotas: quotas.clone(), ..Default::default() }];
            let plan = Some(v1::Plan { scopes, ..Default::default() });
            for command in [
                Command::SetQuota(Box::new(v1::SetQuotaRequest { policy, ..Default::default() })),
                Command::PutTemplate(v1::PutTemplateRequest { quotas, ..Default::default() }),
                Command::ApplyPlan(v1::ApplyPlanRequest { plan: plan.clone(), ..Default::default() }),
                Command::ApplyAndPrune(v1::ApplyAndPruneRequest { plan, ..Default::default() }),
            ] {
                assert_eq!(newest(command.clone()), expected, "{command:?}");
            }
        }
    }
}
