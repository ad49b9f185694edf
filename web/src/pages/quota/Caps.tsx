import type { CapWindow } from "../../api/types";
import { Card, Table } from "../../components/Layout";
import { In } from "../../components/Time";
import { amount } from "../../lib/format";

export function Caps({ windows }: { windows: CapWindow[] }) {
  if (windows.length === 0) return null;
  return (
    <Card title="Caps">
      <Table columns={["Cap", ">Used", ">Available", "Ends"]}>
        {windows.map((cap) => (
          <tr key={cap.window}>
            <th scope="row">
              {amount(cap.limit)}/{cap.window}
            </th>
            <td class="number">{amount(cap.used)}</td>
            <td class="number">{amount(cap.available)}</td>
            <td>
              <In time={cap.end} />
            </td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}
