import type { CapWindow } from "../../api/types";
import { Figure } from "../../components/Figure";
import { Card, Table } from "../../components/Layout";
import { In } from "../../components/Time";

export function Caps({ windows, unit }: { windows: CapWindow[]; unit: string }) {
  if (windows.length === 0) return null;
  return (
    <Card title="Caps">
      <Table columns={["Cap", ">Used", ">Available", "Ends"]}>
        {windows.map((cap) => (
          <tr key={cap.window}>
            <th scope="row">
              <Figure value={cap.limit} unit={unit} />/{cap.window}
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
