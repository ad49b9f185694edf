// A command that asks for what is already so succeeds, and only its event shows that it changed nothing.
import { event as readEvent } from "../api/reads";
import type { ChangeResponse } from "../api/types";
import { maySomewhere } from "../auth/rights";

const REASONS: Partial<Record<string, string>> = {
  AddCredit: "a credit with this name and amount was added before. To add another, give it another name.",
  VoidCredit: "it has already been voided, or has expired.",
  AmendCredit: "the credit already has this expiry.",
  EnableInvoices: "invoices are already enabled there.",
  DisableInvoices: "invoices are not enabled there.",
  CloseInvoices:
    "no customer there has an open month to close. A scope becomes a customer when invoices are enabled for it.",
  LockQuota: "the quota is already locked.",
  UnlockQuota: "the quota is not locked.",
  UpdateScope: "the scope already has these labels.",
  MoveScope: "the scope already has this path.",
  UpdateHold: "the request already has this priority.",
  Reclaim: "no borrower over the limit is left to preempt.",
  PutTemplate: "the template already has these quotas.",
  ApplyTemplate: "the quotas already match the template.",
  ApplyPlan: "the ledger already has these settings.",
  PutRule: "the rule already has these settings.",
  PutAlert: "the alert already has these settings.",
  SilenceAlert: "the alert is not silenced.",
  GrantRole: "the principal already has this role there.",
  PutRole: "the role already has these permissions.",
};

export const whyUnchanged = (command: string) => REASONS[command] ?? "this is already the case.";

/** The command of a dry run that would change nothing. */
export function unchangedInPreview(answer: unknown): string | undefined {
  const events = (answer as Partial<ChangeResponse> | undefined)?.would_write ?? [];
  return events.length === 1 ? events[0]?.unchanged?.command : undefined;
}

/** The command of an answer that changed nothing. For a person who may not read its event, the dry run decides. */
export async function unchangedInFact(answer: unknown, preview: unknown): Promise<string | undefined> {
  const revision = String((answer as ChangeResponse).revision);
  const event = maySomewhere("events") && (await readEvent(revision, AbortSignal.timeout(3000)).catch(() => null));
  return event ? event.unchanged?.command : unchangedInPreview(preview);
}
