import type { AlertNotice, Amount } from "../api/types";
import { exactMoney, figure, isMoney, unitOf } from "../lib/money";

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

/** The node writes amounts without a unit. Only in its own phrases is a number certain to be one. */
const AMOUNT =
  /(?<=is (?:taken|spent) \((?:[\d.]+ of )?|its credit balance is | (?=[\d.]+ of [\d.]+ is taken)|\d of (?=[\d.]+ is taken))(\d+(?:\.\d+)?)/;

export function AlertMessage({ notice: { message, resource } }: { notice: AlertNotice }) {
  const unit = unitOf(resource);
  return (
    <>
      {message.split(AMOUNT).map((part, index) => (index % 2 ? <Figure key={index} value={part} unit={unit} /> : part))}
    </>
  );
}
