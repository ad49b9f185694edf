//! Who may use which channel, and how each is doing.

use std::collections::{BTreeMap, BTreeSet};

use quorate_codec::command::Message;
use quorate_ledger::access::{Permission, Rights};
use quorate_ledger::automation::{Monitor, Placed};
use quorate_ledger::{Malformed, Path, Scope, State};
use quorate_proto::v1;

use crate::notify::{Channel, Channels};
use crate::service::{Caller, Failure, Service};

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

fn find<'a>(state: &'a State, path: &str) -> Option<&'a Scope> {
    state.scope_at(&Path::parse(path).ok()?)
}

/// The scopes whose alerts would stop watching something. A moved subtree counts too, or a later command that is
/// checked before the move is applied could reach its alerts by their new path.
fn shed_by<'a>(state: &'a State, rights: &Rights, message: &Message) -> Vec<&'a Scope> {
    let own = |path: &str| find(state, path).filter(|_| rights.at(path).has(Permission::Scopes));
    let subtree = |path: &str| own(path).into_iter().flat_map(|scope| state.subtree(scope.id));
    match message {
        Message::DeleteScope(delete) => subtree(&delete.path).collect(),
        Message::MoveScope(moved) => {
            let left =
                ancestors(&moved.path).filter(|above| ancestors(&moved.to).all(|other| other != *above));
            left.filter_map(own).chain(subtree(&moved.path)).collect()
        }
        Message::ApplyAndPrune(v1::ApplyAndPruneRequest { plan: Some(plan), .. }) => {
            let named: BTreeMap<&str, bool> =
                plan.scopes.iter().map(|scope| (scope.path.as_str(), scope.keep_unnamed)).collect();
            let kept: BTreeSet<&str> = named.keys().flat_map(|path| ancestors(path).chain([*path])).collect();
            let roots = named.keys().filter(|path| {
                ancestors(path).all(|above| !named.contains_key(above) || own(above).is_none())
            });
            let is_pruned = |path: &str| {
                !kept.contains(path) && ancestors(path).find_map(|above| named.get(above)) == Some(&false)
            };
            roots.flat_map(|root| subtree(root)).filter(|scope| is_pruned(scope.path.as_str())).collect()
        }
        _ => Vec::new(),
    }
}

/// The nearest first.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    path.rmatch_indices('/').map(|(end, _)| &path[..end])
}

impl Service {
    pub(crate) fn with_channels(self, channels: Channels) -> Self {
        Self { channels, ..self }
    }

    /// Channels are in the configuration, which the ledger does not know.
    #[inline]
    pub(in crate::service) fn check_alert(
        &self,
        caller: &Caller,
        message: &Message,
    ) -> Result<(), Malformed> {
        match message {
            Message::PutAlert(put) => put.alert.iter().try_for_each(|alert| {
                self.check_channels(caller, alert)?;
                self.check_stored(caller, &alert.scope, &alert.name)
            }),
            Message::TestAlert(v1::TestAlertRequest { scope, name, .. })
            | Message::SilenceAlert(v1::SilenceAlertRequest { scope, name, .. })
            | Message::DeleteAlert(v1::DeleteAlertRequest { scope, name, .. }) => {
                self.check_stored(caller, scope, name)
            }
            _ if caller.session.rights.top().has(Permission::Alerts) => Ok(()),
            Message::DeleteScope(_) | Message::MoveScope(_) | Message::ApplyAndPrune(_) => {
                let state = self.node.state();
                shed_by(&state, &caller.session.rights, message)
                    .into_iter()
                    .flat_map(|scope| state.alerts_at(scope.id))
                    .try_for_each(|alert| self.check_owned(caller, &state, alert))
            }
            _ => Ok(()),
        }
    }

    fn check_stored(&self, caller: &Caller, scope: &str, name: &str) -> Result<(), Malformed> {
        let state = self.node.state();
        let alerts = find(&state, scope).into_iter().flat_map(|scope| state.alerts_at(scope.id));
        alerts
            .filter(|alert| {
                alert.name.as_str() == name && caller.session.rights.at(scope).has(Permission::Alerts)
            })
            .try_for_each(|alert| self.check_owned(caller, &state, alert))
    }

    /// An alert on a channel that a tenant may not use is the operator's.
    fn check_owned(&self, caller: &Caller, state: &State, alert: &Placed<Monitor>) -> Result<(), Malformed> {
        let (rights, scope) = (&caller.session.rights, state.scope(alert.scope).path.as_str());
        let mut channels =
            alert.value.alert.channels.iter().filter_map(|name| self.channels.get(name.as_str()));
        if rights.top().has(Permission::Alerts)
            || channels.all(|channel| channel.scopes.is_some() && channel.covers(scope))
        {
            return Ok(());
        }
        Err(Malformed::new(
            "alert",
            format!(
                "{} at {scope} notifies a channel of the operator, so this needs the permission alerts at the top (/)",
                alert.name
            ),
        ))
    }

    /// Refuses an alert that names a channel which is unknown or not the caller's, in the same words.
    fn check_channels(&self, caller: &Caller, alert: &v1::Alert) -> Result<(), Malformed> {
        let is_usable = |channel: &Channel| may_use(&caller.session.rights, channel, &alert.scope);
        match alert.channels.iter().find(|name| !self.channels.get(name).is_some_and(is_usable)) {
            Some(name) => Err(Malformed::new(
                "alert.channels",
                format!("has {name:?}, which is not a channel that the caller may use at this scope"),
            )),
            None => Ok(()),
        }
    }

    pub(in crate::service) async fn list_channels(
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
                .map(|name| self.channels.status(&state, name, is_leader))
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
}
