//! Who may use which channel, and how each is doing.

use quorate_ledger::access::{Permission, Rights};
use quorate_ledger::{Malformed, Name, Path, State};
use quorate_proto::v1;

use super::{Caller, Failure, Service};
use crate::notify::{Channel, Channels};

/// The permission is checked too, or the answer would show a tenant the channels of other subtrees.
fn may_use(rights: &Rights, channel: &Channel, scope: &str) -> bool {
    let permissions = if channel.scopes.is_some() { rights.at(scope) } else { rights.top() };
    permissions.has(Permission::Alerts) && channel.covers(scope)
}

fn may_use_somewhere(rights: &Rights, channel: &Channel) -> bool {
    let granted = rights.subtrees().iter().map(|(path, _)| path);
    channel
        .scopes
        .iter()
        .flatten()
        .chain(granted)
        .map(Path::as_str)
        .any(|scope| may_use(rights, channel, scope))
}

impl Service {
    pub(crate) fn with_channels(self, channels: Channels) -> Self {
        Self { channels, ..self }
    }

    /// Refuses an alert that names a channel which is unknown or not the caller's, in the same words.
    pub(super) fn check_channels(&self, caller: &Caller, alert: &v1::Alert) -> Result<(), Malformed> {
        let is_usable = |channel: &Channel| may_use(&caller.session.rights, channel, &alert.scope);
        match alert.channels.iter().find(|name| !self.channels.get(name).is_some_and(is_usable)) {
            Some(name) => Err(Malformed::new(
                "alert.channels",
                format!("has {name:?}, which is no channel that the caller may use at this scope"),
            )),
            None => Ok(()),
        }
    }

    pub(super) async fn list_channels(
        &self,
        caller: &Caller,
        request: v1::ListChannelsRequest,
    ) -> Result<v1::ListChannelsResponse, Failure> {
        let (rights, is_leader) = (&caller.session.rights, self.node.is_leader());
        let state = self.view(caller, request.read).await?;
        let channels = if rights.top().has(Permission::View) || rights.top().has(Permission::Alerts) {
            self.channels
                .names(&state)
                .iter()
                .map(|name| self.channel_status(&state, name, is_leader))
                .collect()
        } else {
            let brief = |channel: &Channel| v1::ChannelStatus {
                name: channel.name.to_string(),
                kind: channel.kind().to_owned(),
                ..Default::default()
            };
            self.channels.all().filter(|channel| may_use_somewhere(rights, channel)).map(brief).collect()
        };
        Ok(v1::ListChannelsResponse { channels, revision: state.revision() })
    }

    pub(super) fn channel_status(&self, state: &State, name: &Name, is_leader: bool) -> v1::ChannelStatus {
        let channel = self.channels.get(name.as_str());
        let cursor = state.channels().find(|(other, _)| *other == name).map(|(_, cursor)| cursor);
        let health = channel.filter(|_| is_leader).map(Channel::health);
        let (breaker, last_error) =
            health.map(|health| (health.breaker.name(), health.last_error())).unwrap_or_default();
        v1::ChannelStatus {
            name: name.to_string(),
            kind: channel.map_or("", Channel::kind).to_owned(),
            undelivered: state.backlog(name) as u64,
            oldest_ms: state.undelivered(name).next().map_or(0, |oldest| oldest.time),
            cursor: cursor.map_or(0, |cursor| cursor.through),
            dropped: cursor.map_or(0, |cursor| cursor.dropped),
            breaker: breaker.to_owned(),
            last_error,
        }
    }
}
