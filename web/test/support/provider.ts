import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";
import type { Certificate } from "./node.ts";

// The provider's own pages load a font from another host.
const LOGIN = `<!doctype html><link rel="icon" href="data:,"><form method="post">
<label>User <input name="user"></label><button>Allow</button><button name="deny" value="1">Deny</button></form>`;

/** "busy" is in too many groups for a token. */
const groupsOf = (user: string) => (user === "busy" ? { hasgroups: true } : { groups: ["ml"] });

/** A real OpenID provider on loopback, with the dashboard as a public client. */
export async function startProvider(dashboard: string, tls?: Certificate) {
  const secure = tls && createTlsServer({ cert: readFileSync(tls.certificate), key: readFileSync(tls.key) });
  const server = (secure ?? createServer()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const issuer = `${tls ? "https" : "http"}://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
  const provider = new Provider(issuer, {
    clients: [{ client_id: "dashboard", token_endpoint_auth_method: "none", redirect_uris: [`${dashboard}/`] }],
    jwks: { keys: [key] },
    cookies: { keys: ["test"] },
    pkce: { required: () => true },
    features: { devInteractions: { enabled: false } },
    claims: { openid: ["sub"], profile: ["groups", "hasgroups"] },
    conformIdTokenClaims: false,
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId, ...groupsOf(accountId) }) }),
    ttl: { AccessToken: 3600, Grant: 3600, IdToken: 3600, Interaction: 3600, Session: 3600 },
  });

  async function interact(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.method !== "POST") return void response.setHeader("Content-Type", "text/html").end(LOGIN);
    const form = new URLSearchParams(await text(request));
    if (form.has("deny"))
      return provider.interactionFinished(request, response, { error: "access_denied", error_description: "declined" });
    const accountId = form.get("user") ?? "";
    const grant = new provider.Grant({ accountId, clientId: "dashboard" });
    grant.addOIDCScope("openid profile");
    const result = { login: { accountId }, consent: { grantId: await grant.save() } };
    return provider.interactionFinished(request, response, result);
  }

  const serve = provider.callback();
  const state = { issuer, down: false, [Symbol.asyncDispose]: stop };
  server.on("request", (request: IncomingMessage, response: ServerResponse) => {
    if (state.down) response.writeHead(503).end();
    else void (request.url?.startsWith("/interaction/") ? interact : serve)(request, response);
  });
  async function stop(): Promise<void> {
    server.close().closeAllConnections();
    await once(server, "close");
  }
  return state;
}
