//! `alert list`: alerts, their incidents, and undelivered notifications.

use clap::Args;
use quorate_client::{Client, v1};
use quorate_describe::utc;

use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::lookup;
use crate::call::pages::Extent;
use crate::call::read::ReadArgs;
use crate::render::automation::{condition_text, severity_text, subject_text};
use crate::render::output::{Output, or_dash, table, text_or_dash};

#[derive(Debug, Args)]
pub struct ListArgs {
    /// The subtree to cover [default: all trees]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// Show the incidents instead: what has fired and not resolved
    #[arg(long, conflicts_with = "undelivered")]
    firing: bool,
    /// Show instead the notifications that a channel has not taken yet
    #[arg(long)]
    undelivered: bool,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

impl ListArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (client, scope) = (&self.read.client(context), self.scope.as_deref().unwrap_or_default());
        match (self.firing, self.undelivered) {
            (true, _) => self.show_incidents(client, scope, context.output).await,
            (_, true) => self.show_undelivered(client, scope, context.output).await,
            _ => self.show_alerts(client, scope, context.output).await,
        }
    }

    async fn show_alerts(&self, client: &Client, scope: &str, output: &mut Output) -> Result<(), Failure> {
        let response = lookup::alerts(client, scope, self.extent).await?;
        let headers = ["scope", "alert", "on", "channels", "#firing", "#undelivered", "silenced until"];
        let rows = response.alerts.iter().map(alert_row);
        output.show(&response, |_| self.read.told(&table(&headers, rows), response.revision))?;
        output.note_cut(self.extent.cut(&response));
        Ok(())
    }

    async fn show_incidents(&self, client: &Client, scope: &str, output: &mut Output) -> Result<(), Failure> {
        let filters = v1::ListIncidentsRequest { scope: scope.to_owned(), ..Default::default() };
        let page = |page_size, page_token| {
            client.list_incidents(v1::ListIncidentsRequest { page_size, page_token, ..filters.clone() })
        };
        let response = self.extent.collect(page).await?;
        let headers = ["#incident", "since", "alert", "severity", "quota", "message"];
        let rows = response.incidents.iter().map(incident_row);
        output.show(&response, |_| self.read.told(&table(&headers, rows), response.revision))?;
        output.note_cut(self.extent.cut(&response));
        Ok(())
    }

    async fn show_undelivered(
        &self,
        client: &Client,
        scope: &str,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let filters = v1::ListUndeliveredRequest { scope: scope.to_owned(), ..Default::default() };
        let page = |page_size, page_token| {
            client.list_undelivered(v1::ListUndeliveredRequest { page_size, page_token, ..filters.clone() })
        };
        let response = self.extent.collect(page).await?;
        let headers = ["#revision", "time", "alert", "state", "quota", "waits for"];
        let rows = response.notifications.iter().map(notification_row);
        output.show(&response, |_| self.read.told(&table(&headers, rows), response.revision))?;
        output.note_cut(self.extent.cut(&response));
        Ok(())
    }
}

fn alert_row(status: &v1::AlertStatus) -> Vec<String> {
    let alert = status.alert.clone().unwrap_or_default();
    let condition = condition_text(&alert);
    vec![
        alert.scope,
        alert.name,
        condition,
        text_or_dash(&alert.channels.join(", ")),
        status.firing.to_string(),
        status.undelivered.to_string(),
        or_dash((status.silenced_until_ms > 0).then(|| utc(status.silenced_until_ms))),
    ]
}

fn incident_row(notice: &v1::AlertNotice) -> Vec<String> {
    vec![
        notice.incident_id.to_string(),
        utc(notice.since_ms),
        text_or_dash(&notice.alert),
        severity_text(notice.severity()).to_owned(),
        subject_text(notice),
        notice.message.clone(),
    ]
}

fn notification_row(notification: &v1::Notification) -> Vec<String> {
    let notice = notification.notice.clone().unwrap_or_default();
    let state = match (notice.test, notification.resolved) {
        (true, _) => "test",
        (false, true) => "resolved",
        (false, false) => severity_text(notice.severity()),
    };
    vec![
        notification.revision.to_string(),
        utc(notification.log_time_ms),
        text_or_dash(&notice.alert),
        state.to_owned(),
        subject_text(&notice),
        notice.channels.join(", "),
    ]
}
