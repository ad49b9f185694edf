//! Rejections for the tests of this crate and of the command line.

use quorate_proto::v1;
use quorate_proto::v1::rejection::Reason;

pub(crate) fn rejection(reason: Reason) -> v1::Rejection {
    v1::Rejection { reason: Some(reason), omitted: 0 }
}

pub(crate) fn quota(scope: &str) -> Option<v1::QuotaName> {
    Some(v1::QuotaName { scope: scope.into(), resource: "memory_gb".into() })
}

pub(crate) fn denied() -> v1::Rejection {
    rejection(Reason::Denied(v1::rejection::Denied {
        blocking: vec![v1::Blocking {
            scope: "acme/ml".into(),
            resource: "memory_gb".into(),
            rule: v1::Rule::HardLimit.into(),
            limit: "20".into(),
            used: "0".into(),
            held: "16".into(),
            requested: "16".into(),
            shortfall: "12".into(),
            waiting_can_help: true,
            ..Default::default()
        }],
    }))
}
