import type { AccessChanged, Event } from "../api/types";

/** The actor, unless it only repeats the principal. */
export const onBehalfOf = ({ principal, actor }: Event) => (actor !== principal ? actor : "");

export function describeAccess(change: AccessChanged): string {
  const { init_auth: init, create_api_key: key, grant_role: grant, revoke_role: revoke, put_role: role } = change;
  if (init)
    return `authentication turned on, with the key ${init.name}${init.keep_open ? "; anonymous stays admin" : ""}`;
  if (key) return `key ${key.name} created, as ${key.role} at ${key.scope}`;
  if (change.rotate_api_key) return `key ${change.rotate_api_key.name} rotated`;
  if (change.revoke_api_key) return `key ${change.revoke_api_key.name} revoked`;
  if (grant) return `${grant.role} at ${grant.scope} granted to ${grant.principal}`;
  if (revoke) return `${revoke.role} at ${revoke.scope} revoked from ${revoke.principal}`;
  if (role) return `role ${role.name} set to ${role.permissions.join(", ")}`;
  return change.delete_role ? `role ${change.delete_role.name} deleted` : "";
}
