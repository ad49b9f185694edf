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
