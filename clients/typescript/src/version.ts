// The request fields that an older node would silently ignore.
import { isReflectList, isReflectMessage, type ReflectMessage } from "@bufbuild/protobuf/reflect";

export const VERSION = 14;

const NEW_FIELDS: Record<string, string[] | undefined> = {
  CommitRequest: ["actual", "labels"],
  ReserveRequest: [
    "wait_ms",
    "priority",
    "preemptible",
    "confirm_release",
    "lasting",
    "defer_cost",
    "lease",
    "if_unchanged",
  ],
  ReportLeaseRequest: ["hold_id", "hold_key"],
  ReleaseRequest: ["if_unchanged"],
  ResizeRequest: ["if_unchanged"],
  ReconcileRequest: ["subkeys", "owner_labels", "skip_invalid"],
  InventoryItem: ["defer_cost"],
  CheckAllocationRequest: ["preemptible"],
  CheckPlacementRequest: ["preemptible"],
  Policy: ["guarantee", "lend", "weight", "notice_ms"],
  ClusterSettings: ["waiter_limit", "backfill_window_ms"],
};

/** The first field, at any depth, that is set and needs VERSION. */
export function newField(message: ReflectMessage): string | undefined {
  for (const field of message.fields) {
    if (!message.isSet(field)) continue;
    if (NEW_FIELDS[message.desc.name]?.includes(field.name)) return `${message.desc.name}.${field.name}`;
    const value = message.get(field);
    for (const item of isReflectList(value) ? value : [value]) {
      const name = isReflectMessage(item) && newField(item);
      if (name) return name;
    }
  }
  return undefined;
}
