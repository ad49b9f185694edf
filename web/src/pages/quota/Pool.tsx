import { tree } from "../../api/reads";
import type { Quota, QuotaSummary, Share, TreeEntry } from "../../api/types";
import { quotaHref } from "../../app/router";
import { Card, Table } from "../../components/Layout";
import { Loaded, More } from "../../components/States";
import { useList } from "../../hooks/useList";
import { amount, words } from "../../lib/format";
import { notice } from "../../lib/policy";

const FIGURES = ["guaranteed", "borrowed", "average_borrowed", "idle", "preemptible", "earmarked"] as const;
const HEADINGS = FIGURES.map((figure) => (figure === "earmarked" ? ">Set aside" : `>${words(figure)}`));
const COLUMNS = ["Scope", "Use of the guarantee", ...HEADINGS];

const extent = ({ guaranteed, borrowed }: Share) => Number(guaranteed) + Number(borrowed);

/** The shares of a scope and of its children. */
export function Pool({ quota, share }: { quota: Quota; share: Share }) {
  const own = ({ quotas }: TreeEntry) => quotas.filter(({ resource }) => resource === quota.resource);
  const list = useList(quota.id, tree(quota.scope), 20, {
    keep: (entry) => own(entry).length > 0,
    on: ["usage_updated", "quota_changed", "queue_changed"],
  });
  return (
    <Card title="Pool" aside={<span class="muted">Preemption grace period {notice(share.notice_ms)}</span>}>
      <Loaded query={list}>
        {({ items }) => (
          <Table class="stacked" columns={COLUMNS}>
            {[quota, ...items.flatMap(own)].map((row) => (
              <Row key={row.id} quota={row} whole={extent(share)} />
            ))}
          </Table>
        )}
      </Loaded>
      <More query={list} />
    </Card>
  );
}

function Row({ quota: { scope, resource, share }, whole }: { quota: QuotaSummary; whole: number }) {
  if (!share) return null;
  const width = (part: number | string) => ({ width: `${whole > 0 ? (Number(part) / whole) * 100 : 0}%` });
  return (
    <tr>
      <td>
        <a href={quotaHref(scope, resource)}>{scope}</a>
      </td>
      <td class="wide">
        <span class="bar share info" aria-hidden="true">
          <span class="used" title="Used or held" style={width(Number(share.guaranteed) - Number(share.idle))} />
          <span class="idle" title="Idle" style={width(share.idle)} />
          <span class="borrowed" title="Borrowed" style={width(share.borrowed)} />
        </span>
      </td>
      {FIGURES.map((figure) => (
        <td key={figure} class="number">
          {amount(share[figure])}
        </td>
      ))}
    </tr>
  );
}
