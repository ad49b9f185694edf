// The generated types, and names for those that /openapi.json leaves anonymous.
import type * as schema from "./schema";

export type * from "./schema";

/** An exact decimal. It is shown as it came; numbers made from it are only for drawing. */
export type Amount = string;
/** RFC 3339. */
export type Time = string;

export type QuotaStatus = NonNullable<schema.Quota["status"]>;
export type Rule = NonNullable<schema.Blocking["rule"]>;
export type LiveType = NonNullable<schema.LiveMessage["type"]>;
export type Earmark = NonNullable<schema.Waiter["earmark"]>;
export type NoticeCause = NonNullable<schema.Preempted["cause"]>;
export type QuotaSource = NonNullable<schema.QuotaAssignment["source"]>;
export type Severity = NonNullable<schema.Alert["severity"]>;

/** A reservation, or a spend, which has some of the same fields. */
export type QuotaRequest = Pick<schema.ConsumeRequest, "lines" | "job" | "consumer" | "labels" | "cost"> &
  Partial<Pick<schema.ReserveRequest, "name" | "ttl_ms" | "preemptible" | "lasting">>;

/** The identity of a rule or an alert. */
export type Named = Pick<schema.Alert, "scope" | "name">;
