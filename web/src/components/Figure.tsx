import type { Amount } from "../api/types";
import { exactMoney, figure, isMoney } from "../lib/money";

/** An amount in its unit. Money is rounded to cents, and has the exact figure in its tooltip. */
export function Figure({ value, unit }: { value: Amount | undefined; unit: string | undefined }) {
  const text = figure(value, unit);
  const exact = value && isMoney(unit) && !Number.isNaN(Number(value)) ? exactMoney(value) : text;
  if (exact === text) return <>{text}</>;
  return (
    <span class="rounded" title={exact} data-exact={exact} tabIndex={-1}>
      {text}
    </span>
  );
}

export const Money = ({ value }: { value: Amount | undefined }) => <Figure value={value} unit="USD" />;

/** Under a limit that the user may not see, the amount is an upper bound. */
export function Obtainable({ quota }: { quota: { obtainable?: Amount; hidden_limit: boolean; unit: string } }) {
  const { obtainable, hidden_limit, unit } = quota;
  if (obtainable === undefined) return <>{hidden_limit ? "unknown" : "unlimited"}</>;
  return (
    <>
      {hidden_limit && obtainable !== "0" && "≤ "}
      <Figure value={obtainable} unit={unit} />
    </>
  );
}
