import { quota as readQuota } from "../../api/reads";
import type { Quota } from "../../api/types";
import { href, quotaHref, type Route } from "../../app/router";
import { may } from "../../auth/rights";
import { Figure, Obtainable } from "../../components/Figure";
import { Badge, PageHeader, Stat } from "../../components/Layout";
import { Breadcrumbs } from "../../components/Links";
import { Bar, StatusBadge } from "../../components/Meter";
import { Queue } from "../../components/Queue";
import { Loaded, Notice } from "../../components/States";
import { Whereabouts } from "../../events/Whereabouts";
import { summarize, useFollow, useLiveUsage } from "../../hooks/useLive";
import { useQuery } from "../../hooks/useQuery";
import { resourceIn } from "../../lib/encoding";
import { percent } from "../../lib/format";
import { exactFigure, unitText } from "../../lib/money";
import { Actions } from "./Actions";
import { BurnDown } from "./BurnDown";
import { Caps } from "./Caps";
import { Clocks } from "./Clocks";
import { Credits } from "./Credits";
import { OverTime } from "./OverTime";
import { History, Holders, Holds, LimitsAbove, PolicyCard, RecentDenials } from "./panels";
import { Pool } from "./Pool";
import { Raised } from "./Raised";
import { UsageCard } from "./UsageCard";

export function QuotaPage({ route }: { route: Route }) {
  const query = useQuery(route.argument, (signal) => readQuota(route.argument, signal), {
    on: ["quota_changed", "usage_updated", "queue_changed"],
  });
  useFollow(query.data?.scope, query.data?.resource);
  return (
    <>
      {!query.data && <PageHeader title="Quota" above={<Breadcrumbs scope="" />} />}
      <Whereabouts error={query.error} hrefAt={(scope) => quotaHref(scope, resourceIn(route.argument))} />
      <Loaded query={query}>{(quota) => <Details quota={quota} />}</Loaded>
    </>
  );
}

function Details({ quota }: { quota: Quota }) {
  const usage = useLiveUsage(summarize(quota));
  const name = { scope: quota.scope, resource: quota.resource };
  const hasEvents = may("events", quota.scope);
  // Its limit sums all top-ups, so only the balance says what is left.
  const prepaid = quota.current_period ? undefined : quota.credits;
  const stat = (label: string, value: string | undefined) => (
    <Stat label={label} value={<Figure value={value} unit={quota.unit} />} unit={value && unitText(quota.unit)} />
  );
  const badges = (
    <>
      <StatusBadge quota={usage} />
      {quota.autoscale && <Badge tone="info">Autoscaling{quota.autoscale.shadow && " in shadow"}</Badge>}
      {quota.enforcement && quota.enforcement !== "enforce" && (
        <Badge tone="info">Not enforced: {quota.enforcement}</Badge>
      )}
    </>
  );
  return (
    <>
      <PageHeader
        title={quota.resource}
        tabTitle={`${quota.scope} ${quota.resource}`}
        above={<Breadcrumbs scope={quota.scope} />}
        badges={badges}
      >
        {quota.autoscale && hasEvents && (
          <a class="button" href={href("events", { ...name, kind: "autoscaling" })}>
            Scaling decisions
          </a>
        )}
        <a class="button" href={href("insight", name)}>
          Forecast
        </a>
        <Actions quota={quota} />
      </PageHeader>
      {quota.lock && (
        <Notice tone="warning">
          <strong>Locked{quota.lock.actor && ` by ${quota.lock.actor}`}:</strong> {quota.lock.reason}
        </Notice>
      )}
      <Raised quota={quota} />
      <div class="stats">
        <div class="stat">
          <span class="muted">Utilization{quota.credits?.paid_before && " since top-up"}</span>
          <span class="meter">
            <strong>{percent(usage.utilization)}</strong>
            {usage.limit !== undefined && <Bar usage={usage} label="Utilization" />}
          </span>
        </div>
        {stat("Used", usage.used)}
        {stat("Held", usage.held)}
        {usage.limit === undefined ? (
          <Stat label="Effective limit" value={quota.limit === "inherit" ? "inherit" : "unlimited"} />
        ) : prepaid ? (
          stat("Credit balance", prepaid.balance)
        ) : (
          stat("Effective limit", usage.limit)
        )}
        {Number(quota.credits?.debt) > 0 && stat("Debt", quota.credits?.debt)}
        {usage.limit === undefined && quota.rate ? (
          <Stat label="Rate" value={exactFigure(quota.rate, quota.unit)} />
        ) : (
          stat("Available here", usage.available)
        )}
        <Stat
          label="Available overall"
          value={<Obtainable quota={quota} />}
          unit={quota.obtainable && unitText(quota.unit)}
        />
      </div>
      {quota.share && <Pool quota={quota} share={quota.share} />}
      <Queue filter={name} hideEmpty={!quota.share} />
      <div class="columns uneven">
        <div class="stack">
          <BurnDown quota={quota} />
          <UsageCard quota={quota} usage={usage} />
          <Caps title="Label caps" windows={quota.label_cap_windows} unit={quota.unit} />
          {hasEvents && <RecentDenials name={name} />}
        </div>
        <div class="stack">
          <OverTime quota={quota} />
          <Caps title="Caps" windows={quota.cap_windows} unit={quota.unit} />
          <Clocks quota={quota} />
          <Holders name={name} unit={quota.unit} />
          <LimitsAbove name={name} />
          <PolicyCard quota={quota} />
        </div>
      </div>
      {quota.credits && <Credits name={name} sum={quota.credits} unit={quota.unit} />}
      <Holds name={name} />
      {hasEvents && <History name={name} />}
    </>
  );
}
