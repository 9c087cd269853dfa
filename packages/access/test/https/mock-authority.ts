import { once } from "node:events";
import type { OutgoingHttpHeaders } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

import { generateIngressKeys } from "../../src/https/acme-keys.js";

type Response = readonly [status: number, body: unknown, headers?: OutgoingHttpHeaders];

/** An ACME directory on loopback that has accounts. All other responses are those that a test has put into `next`. */
export async function startMockAuthority() {
  const keys = await generateIngressKeys();
  const requests: { path: string; nonce: string; payload: unknown }[] = [];
  const next: Response[] = [];
  let nonces = 0;
  const respond = (path: string, body: string): Response => {
    const urls = { newNonce: `${base}/nonce`, newAccount: `${base}/account`, newOrder: `${base}/order` };
    if (path === "/")
      return [200, { ...urls, renewalInfo: `${base}/renewal`, meta: { termsOfService: "https://example.com/terms" } }];
    if (path === "/nonce") return [200, ""];
    const decode = (part: string) => JSON.parse(Buffer.from(JSON.parse(body)[part], "base64url").toString() || "null");
    if (body !== "") requests.push({ path, nonce: decode("protected").nonce, payload: decode("payload") });
    else requests.push({ path, nonce: "", payload: undefined });
    if (path.startsWith("/account"))
      return [200, { contact: ["mailto:ops@example.com"] }, { Location: `${base}/account/1` }];
    return next.shift() ?? [404, "<html>"];
  };
  const server = createServer({ cert: keys.LoopbackCertificate, key: keys.LoopbackKey }, (request, response) => {
    void text(request).then((sent) => {
      const [status, body, headers] = respond(request.url ?? "", sent);
      // A busy machine could close a kept connection just as the client uses it again.
      response.writeHead(status, { Connection: "close", "Replay-Nonce": `nonce-${++nonces}`, ...headers });
      response.end(typeof body === "string" ? body : JSON.stringify(body));
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const base = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const settings = { Email: "ops@example.com", Directory: `${base}/`, DirectoryCA: keys.LoopbackCertificate };
  const stop = async (): Promise<void> => {
    server.close().closeAllConnections();
    await once(server, "close");
  };
  return { base, settings, keys, requests, next, stop };
}
