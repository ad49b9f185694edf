//! Cluster settings.

use super::{Context, Decided, unchanged};
use crate::decision::Decision;
use crate::event::Body;
use crate::settings::Settings;

pub(crate) fn update(cx: Context<'_>, asked: &Settings) -> Decided {
    let present = cx.state.settings();
    let differing = asked.iter().filter(|(setting, value)| present.get(*setting) != *value);
    let differing: Vec<_> = differing.map(|(setting, _)| setting).collect();
    if differing.is_empty() {
        return Ok(unchanged("UpdateClusterSettings", 0));
    }
    let (settings, previous) = (asked.only(differing.iter().copied()), present.only(differing));
    Ok(Decision::plain(Body::ClusterSettingsUpdated { settings, previous }))
}
