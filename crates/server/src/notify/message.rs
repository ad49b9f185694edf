//! The ids of notifications, and their payload for each kind of channel. Users' text stays text in each.

use quorate_describe::utc;
use quorate_ledger::Revision;
use quorate_proto::v1;
use ring::digest;
use serde_json::{Value, json};

/// PagerDuty's limit of a summary; in Slack it keeps a group within one message.
const MAX_SUMMARY_BYTES: usize = 1_024;
const MAX_SUBJECT_BYTES: usize = 200;

/// A notification with its ids.
pub(super) struct Item {
    pub(super) id: String,
    /// Shared by a firing and its resolution.
    incident: String,
    cluster: String,
    pub(super) revision: Revision,
    time_ms: u64,
    resolved: bool,
    pub(super) notice: v1::AlertNotice,
    /// The e-mail address of its scope, which gets it in place of the channel's recipients.
    pub(super) recipient: Option<lettre::Address>,
}

impl Item {
    /// A restore uses revisions again, so an id has the epoch of its revision: not the current one, or an incident from
    /// before would resolve under another key. The time tells clusters of the same name apart.
    pub(super) fn new(
        cluster: &str,
        notification: v1::Notification,
        epoch_at: impl Fn(Revision) -> u64,
    ) -> Self {
        let v1::Notification { revision, log_time_ms: time_ms, resolved, .. } = notification;
        let notice = notification.notice.expect("an encoded notification has its notice");
        let id = |revision: Revision, time_ms: u64| {
            format!("{revision}-{}", short_hash(&format!("{cluster} {} {time_ms}", epoch_at(revision))))
        };
        Self {
            id: id(revision, time_ms),
            incident: if notice.test {
                id(revision, time_ms)
            } else {
                id(notice.incident_id, notice.since_ms)
            },
            cluster: cluster.to_owned(),
            revision,
            time_ms,
            resolved,
            notice,
            recipient: None,
        }
    }

    fn state(&self) -> &'static str {
        match (self.notice.test, self.resolved) {
            (true, _) => "test",
            (false, true) => "resolved",
            (false, false) => "fired",
        }
    }

    fn severity(&self) -> &'static str {
        match self.notice.severity() {
            v1::Severity::Info => "info",
            v1::Severity::Unspecified | v1::Severity::Warning => "warning",
            v1::Severity::Critical => "critical",
        }
    }

    fn summary(&self, max_bytes: usize) -> String {
        let label = if self.notice.test || self.resolved { self.state() } else { self.severity() };
        one_line(&format!("[{}] {}", label.to_uppercase(), self.notice.message), max_bytes)
    }

    /// Says where it comes from, whatever the template says.
    fn origin(&self) -> String {
        let v1::AlertNotice { alert, scope, resource, .. } = &self.notice;
        let quota = format!("{scope} {resource}");
        format!(
            "alert {alert} on {}, cluster {}, {}, id {}",
            quota.trim(),
            self.cluster,
            utc(self.time_ms),
            self.id
        )
    }

    fn data(&self) -> Value {
        let notice = &self.notice;
        json!({
            "id": self.id,
            "incident": self.incident,
            "cluster": self.cluster,
            "revision": self.revision,
            "alert": notice.alert,
            "alert_scope": notice.alert_scope,
            "kind": notice.kind().as_str_name().trim_start_matches("ALERT_KIND_").to_lowercase(),
            "severity": self.severity(),
            "scope": notice.scope,
            "resource": notice.resource,
            "message": notice.message,
            "used": notice.used,
            "limit": notice.limit,
            "utilization": notice.utilization,
            "window": notice.window,
            "selector": notice.selector,
            "since": utc(notice.since_ms),
        })
    }

    fn event(&self) -> Value {
        json!({"type": format!("alert.{}", self.state()), "timestamp": utc(self.time_ms), "data": self.data()})
    }
}

/// One notification, or a group of them, oldest first. Never empty.
#[derive(Clone, Copy)]
pub(super) struct Message<'a>(pub(super) &'a [Item]);

impl Message<'_> {
    /// That of a group depends on all its members: a receiver that drops repeated ids loses nothing to regrouping.
    pub(super) fn id(self) -> String {
        let ids = self.0.iter().map(|item| item.id.as_str()).collect::<Vec<_>>().join(" ");
        if self.0.len() == 1 { ids } else { format!("group-{}", short_hash(&ids)) }
    }

    pub(super) fn subject(self) -> String {
        if let [only] = self.0 {
            // A mail reader would decode an RFC 2047 encoded word, which may hold a line break.
            return only.summary(MAX_SUBJECT_BYTES).replace("=?", "= ?");
        }
        let resolved = self.0.iter().filter(|item| item.resolved).count();
        let critical =
            self.0.iter().filter(|item| item.state() == "fired" && item.severity() == "critical").count();
        format!(
            "{} notifications from {}: {critical} critical, {resolved} resolved",
            self.0.len(),
            self.0[0].cluster
        )
    }

    pub(super) fn text(self) -> String {
        let heading = (self.0.len() > 1).then(|| self.subject());
        let items =
            self.0.iter().map(|item| format!("{}\n{}", item.summary(MAX_SUMMARY_BYTES), item.origin()));
        heading.into_iter().chain(items).collect::<Vec<_>>().join("\n\n")
    }

    pub(super) fn webhook(self) -> Value {
        if let [only] = self.0 {
            return only.event();
        }
        let events: Vec<_> = self.0.iter().map(Item::event).collect();
        json!({"type": "alert.group", "timestamp": utc(self.0[0].time_ms), "data": {"notifications": events}})
    }

    pub(super) fn slack(self) -> Value {
        let text = self.text().replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        json!({"text": text, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false})
    }

    pub(super) fn pagerduty(self, routing_key: &str) -> Value {
        let [item] = self.0 else { unreachable!("PagerDuty takes no groups") };
        let action = if item.resolved { "resolve" } else { "trigger" };
        let mut event =
            json!({"routing_key": routing_key, "event_action": action, "dedup_key": item.incident});
        if !item.resolved {
            event["payload"] = json!({
                "summary": item.summary(MAX_SUMMARY_BYTES),
                "source": one_line(&format!("{}:{}", item.cluster, item.notice.scope), 255),
                "severity": item.severity(),
                "timestamp": utc(item.time_ms),
                "class": item.notice.alert,
                "custom_details": item.data(),
            });
        }
        event
    }
}

fn short_hash(text: &str) -> String {
    let hash = digest::digest(&digest::SHA256, text.as_bytes());
    format!("{:016x}", u64::from_be_bytes(*hash.as_ref().first_chunk().expect("it has 32 bytes")))
}

fn one_line(text: &str, max_bytes: usize) -> String {
    let mut line = text.replace(|c: char| c.is_control() || c.is_whitespace(), " ");
    if line.len() > max_bytes {
        line.truncate(line.floor_char_boundary(max_bytes - '…'.len_utf8()));
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of the incident 5, in a ledger whose revisions from 10 on are of this epoch.
    fn item(revision: u64, epoch: u64, message: &str) -> Item {
        let notice =
            Some(v1::AlertNotice { incident_id: 5, message: message.to_owned(), ..Default::default() });
        let notification = v1::Notification { revision, notice, ..Default::default() };
        Item::new("main", notification, |revision| if revision < 10 { 0 } else { epoch })
    }

    #[test]
    fn a_restore_keeps_the_ids_from_before_it_and_repeats_none_of_the_lost_future() {
        assert_eq!(item(5, 0, "").id, item(5, 77, "").id);
        assert_ne!(item(12, 0, "").id, item(12, 77, "").id);
        assert_eq!(item(5, 0, "").incident, item(12, 77, "").incident);
    }

    #[test]
    fn a_group_with_other_members_has_another_id() {
        let items = [5, 6, 7].map(|revision| item(revision, 0, ""));
        assert_eq!(Message(&items[..1]).id(), items[0].id);
        assert_ne!(Message(&items[..2]).id(), Message(&items).id());
    }

    #[test]
    fn a_subject_is_one_short_line() {
        assert_eq!(Message(&[item(5, 0, "a\r\nb\u{2028}=?c")]).subject(), "[WARNING] a  b = ?c");
        let long = Message(&[item(5, 0, &"é".repeat(500))]).subject();
        assert!(long.len() <= MAX_SUBJECT_BYTES && long.ends_with("é…"), "{long}");
    }
}
