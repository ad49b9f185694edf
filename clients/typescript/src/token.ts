// The token of an attempt: a fixed one, that of a function, or the current one of a file.
import { readFileSync, statSync } from "node:fs";
import { resolve } from "node:path";
import type { ClientOptions } from "./options.js";

/** Returns a function that gives the current value of `authorization`. */
export function authorizationOf(options: ClientOptions): () => string | undefined {
  if (options.tokenFile !== undefined) {
    if (options.token !== undefined) throw new TypeError("give token or tokenFile, not both");
    return followFile(resolve(options.tokenFile));
  }
  if (typeof options.token === "string") bearer(options.token);
  return () => {
    const { token } = options;
    return token === undefined ? undefined : bearer(typeof token === "string" ? token : token());
  };
}

function followFile(path: string): () => string {
  const read = () => bearer(readFileSync(path, "utf8"));
  let last = read();
  return () => {
    try {
      // A pipe can be read only once.
      if (statSync(path).isFile()) last = read();
    } catch {
      // The last token stands while the file is missing or empty, as it is in the middle of a rewrite.
    }
    return last;
  };
}

function bearer(token: string): string {
  // grpc-js would quote the token in its error.
  if (!/^[!-~]+$/.test(token.trim())) throw new TypeError("the token is empty or has invalid characters");
  return `Bearer ${token.trim()}`;
}
