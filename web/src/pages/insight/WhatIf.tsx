import { useEffect, useState } from "preact/hooks";
import { ApiError } from "../../api/http";
import { type Trial, whatIf } from "../../api/insight";
import type { GetWhatIfResponse, QuotaName } from "../../api/types";
import { href } from "../../app/router";
import { Card, Table } from "../../components/Layout";
import { Excerpt, Loaded, Notice, Warnings } from "../../components/States";
import { choices, useForm } from "../../hooks/useForm";
import type { Query } from "../../hooks/useQuery";
import { useResources } from "../../hooks/useResources";
import { count, plural } from "../../lib/format";
import { exactFigure, unitOf } from "../../lib/money";
import { days } from "./view";

/** A replay is costly, so it runs once for each press of the button and is never refreshed. */
export function WhatIf({ initial }: { initial: QuotaName }) {
  const { text, amountsOf, scopeField, select } = useForm({ ...initial, limit: "" });
  const resources = useResources().names();
  const [run, setRun] = useState<Query<GetWhatIfResponse> & { trial: Trial }>();
  const [leaving] = useState(() => new AbortController());
  useEffect(() => () => leaving.abort(), []);
  const trial = { scope: text("scope"), resource: text("resource"), limit: text("limit"), days: days() };
  const onSubmit = (event: Event) => {
    event.preventDefault();
    setRun({ trial, loading: true });
    whatIf(trial, leaving.signal).then(
      (data) => setRun({ trial, data, loading: false }),
      (error: unknown) => setRun({ trial, error: ApiError.from(error), loading: false }),
    );
  };
  return (
    <Card title="What if">
      <p class="description muted">
        Decides the requests of the last {plural(days(), "day")} again under another limit. Nothing is changed.
      </p>
      <form class="fields padded" onSubmit={onSubmit}>
        {scopeField("scope", "Scope")}
        {select("resource", "Resource", choices(resources))}
        {amountsOf(text("resource")).amount("limit", "Limit", "An amount or unlimited")}
        <button type="submit" disabled={run?.loading || Object.values(trial).includes("")}>
          Replay
        </button>
      </form>
      {run && <Loaded query={run}>{(answer) => <Outcome trial={run.trial} answer={answer} />}</Loaded>}
    </Card>
  );
}

function Outcome({ trial, answer }: { trial: Trial; answer: GetWhatIfResponse }) {
  return (
    <>
      <p class="padded" role="status">
        With {exactFigure(trial.limit, unitOf(trial.resource))} <code>{trial.resource}</code> at {trial.scope}, of{" "}
        {plural(answer.requests, "request")} in {plural(trial.days, "day")}:{" "}
        <strong>
          {count(answer.newly_denied)} newly denied, {count(answer.newly_admitted)} newly admitted
        </strong>
        {answer.changed_amounts > 0 && `, ${count(answer.changed_amounts)} with other amounts`}.
      </p>
      {answer.truncated && (
        <Notice tone="warning">The replay stopped early, at revision {count(answer.to_revision)}.</Notice>
      )}
      <Excerpt items={answer.differences} empty="No request would have been decided otherwise.">
        {(items) => (
          <Table columns={["Requests for", "Actor", ">Denied", ">Admitted", "Why", "Events"]}>
            {items.map((row, index) => (
              <tr key={index}>
                <td>
                  {row.scope} <code>{row.resource}</code>
                </td>
                <td class="clipped">{row.actor || "–"}</td>
                <td class="number">{count(row.newly_denied)}</td>
                <td class="number">{count(row.newly_admitted)}</td>
                <td class="wide">{row.explanation}</td>
                <td>
                  <div class="actions">
                    {row.sample_revisions.map((revision) => (
                      <a key={revision} href={href(`event/${revision}`)}>
                        {revision}
                      </a>
                    ))}
                  </div>
                </td>
              </tr>
            ))}
          </Table>
        )}
      </Excerpt>
      <Warnings warnings={answer.caveats.map(({ message }) => message)} />
    </>
  );
}
