import type { CapWindow } from "../../api/types";
import { Figure } from "../../components/Figure";
import { Card, Table } from "../../components/Layout";
import { In } from "../../components/Time";

/** A cap on each value has the figures of one of them. */
function fullest({ value, limit, available }: CapWindow): string {
  if (value === "*") return "Fullest: the shared counter";
  if (!value && Number(available) === Number(limit)) return "For each value";
  return `Fullest: ${value || "no label"}`;
}

export function Caps({ title, windows, unit }: { title: string; windows: CapWindow[]; unit: string }) {
  if (windows.length === 0) return null;
  return (
    <Card title={title}>
      <Table columns={["Cap", ">Used", ">Left", "Ends"]}>
        {windows.map((cap) => (
          <tr key={`${cap.window},${cap.selector}`}>
            <th scope="row">
              <Figure value={cap.limit} unit={unit} />/{cap.window} {cap.selector && <code>{cap.selector}</code>}
              {cap.selector.endsWith("=*") && <div class="muted">{fullest(cap)}</div>}
            </th>
            <td class="number">
              <Figure value={cap.used} unit={unit} />
            </td>
            <td class="number">
              <Figure value={cap.available} unit={unit} />
            </td>
            <td>
              <In time={cap.end} />
            </td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}
