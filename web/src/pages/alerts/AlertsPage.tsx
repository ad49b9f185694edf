import type { Alert } from "../../api/types";
import { alerts, incidents } from "../../api/reads";
import { href } from "../../app/router";
import { home, may, maySomewhere } from "../../auth/rights";
import {
  AlertDialog,
  DeleteAlertDialog,
  EndSilenceDialog,
  SilenceDialog,
  TestAlertDialog,
} from "../../changes/AlertDialogs";
import { DialogButton } from "../../components/Dialog";
import { filteredScope, ScopeFilter } from "../../components/Fields";
import { AlertMessage } from "../../components/Figure";
import { Badge, Card, PageHeader, Table } from "../../components/Layout";
import { QuotaLink, ScopeLink } from "../../components/Links";
import { List } from "../../components/States";
import { Ago, In } from "../../components/Time";
import { useList } from "../../hooks/useList";
import { describeCondition, SEVERITY_TONES } from "../../lib/automation";
import { count, words } from "../../lib/format";
import { Channels, Undelivered } from "./Delivery";

export function AlertsPage() {
  const scope = filteredScope("view");
  return (
    <>
      <PageHeader title="Alerts">
        {maySomewhere("alerts") && (
          <DialogButton primary dialog={<AlertDialog scope={may("alerts", scope) ? scope : home("alerts", scope)} />}>
            New alert
          </DialogButton>
        )}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="view" />
      </div>
      <Firing scope={scope} />
      <Definitions scope={scope} />
      <Undelivered scope={scope} />
      <Channels />
    </>
  );
}

function Firing({ scope }: { scope: string }) {
  const list = useList(scope, incidents(scope), 25);
  return (
    <Card
      title="Firing"
      aside={may("events", scope) && <a href={href("events", { scope, kind: "alerts" })}>History</a>}
    >
      <List query={list} empty="Nothing is firing.">
        {(items) => (
          <Table class="stacked" columns={["Severity", "Quota", "Message when it fired", "Alert", "Since"]}>
            {items.map(({ severity = "warning", ...notice }) => (
              <tr key={notice.incident_id}>
                <td>
                  <Badge tone={SEVERITY_TONES[severity]}>{words(severity)}</Badge>
                </td>
                <td>
                  <QuotaLink quota={notice} row />
                </td>
                <td class="wide">
                  <AlertMessage notice={notice} />
                </td>
                <td title={`At ${notice.alert_scope}`}>{notice.alert}</td>
                <td class="muted">
                  <Ago time={notice.since} />
                </td>
              </tr>
            ))}
          </Table>
        )}
      </List>
    </Card>
  );
}

function Definitions({ scope }: { scope: string }) {
  const list = useList(scope, alerts(scope), 25);
  return (
    <Card title="Definitions">
      <List query={list} empty="No alert is defined here.">
        {(items) => (
          <Table class="stacked" columns={["Name", "Scope", "Condition", "State", ""]}>
            {items.map(
              ({ alert, firing, undelivered, silenced_until }) =>
                alert && (
                  <tr key={`${alert.scope}:${alert.name}`}>
                    <th scope="row">{alert.name}</th>
                    <td>
                      <ScopeLink scope={alert.scope} />
                    </td>
                    <td class="wide">
                      {describeCondition(alert)}
                      <div class="muted">
                        {alert.channels.length > 0 ? `to ${alert.channels.join(", ")}` : "events only"}
                      </div>
                    </td>
                    <td>
                      {firing > 0 ? <Badge tone="danger">{count(firing)} firing</Badge> : <Badge>Not firing</Badge>}{" "}
                      {undelivered > 0 && <Badge tone="warning">{count(undelivered)} undelivered</Badge>}
                      {silenced_until && (
                        <div class="muted">
                          Silence ends <In time={silenced_until} />
                        </div>
                      )}
                    </td>
                    <td>
                      {may("alerts", alert.scope) && <Actions alert={alert} silenced={silenced_until !== undefined} />}
                    </td>
                  </tr>
                ),
            )}
          </Table>
        )}
      </List>
    </Card>
  );
}

function Actions({ alert, silenced }: { alert: Alert; silenced: boolean }) {
  return (
    <div class="actions">
      {alert.channels.length > 0 && <DialogButton dialog={<TestAlertDialog alert={alert} />}>Test</DialogButton>}
      {silenced ? (
        <DialogButton dialog={<EndSilenceDialog alert={alert} />}>End silence</DialogButton>
      ) : (
        <DialogButton dialog={<SilenceDialog alert={alert} />}>Silence</DialogButton>
      )}
      <DialogButton dialog={<AlertDialog scope={alert.scope} alert={alert} />}>Edit</DialogButton>
      <DialogButton dialog={<DeleteAlertDialog alert={alert} />}>Delete</DialogButton>
    </div>
  );
}
