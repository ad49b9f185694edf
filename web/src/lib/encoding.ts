export type Params = Record<string, string | number | boolean | readonly string[] | undefined>;

/** "?a=1&b=2", or "". Empty and false values are left out, except in a map such as `labels[a]`. A list repeats its name. */
export function queryString(params: Params): string {
  const pairs = Object.entries(params).flatMap(([name, value]) =>
    [value]
      .flat()
      .filter((item) => item !== undefined && (item !== "" || name.endsWith("]")) && item !== false)
      .map((item) => `${encodeURIComponent(name)}=${encodeURIComponent(String(item)).replaceAll("%2F", "/")}`),
  );
  return pairs.length > 0 ? `?${pairs.join("&")}` : "";
}

export function base64(text: string): string {
  return btoa(String.fromCharCode(...new TextEncoder().encode(text)));
}

export function base64Url(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
}

export const quotaId = (scope: string, resource: string) => base64Url(new TextEncoder().encode(`${scope}:${resource}`));

/** The resource in the id of a quota, which must be well-formed. */
export function resourceIn(id: string): string {
  const bytes = Uint8Array.from(atob(id.replaceAll("-", "+").replaceAll("_", "/")), (byte) => byte.charCodeAt(0));
  return new TextDecoder().decode(bytes).replace(/^.*:/s, "");
}

/** crypto.randomUUID needs a secure context, which plain HTTP is not. */
export function idempotencyKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return `dashboard-${Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}
