import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import * as net from "node:net";
import { type Duplex, pipeline } from "node:stream";
import * as tls from "node:tls";

import { addressForProxy, proxyOf } from "@steppe/api";
import { errorMessage, inBackground } from "@steppe/shared";
import { connectOptions, destinationOf, type DestinationRule } from "@steppe/shared/destinations";

/**
 * Runs `use` with the URL of an HTTPS proxy on the loopback that connects only where the rule permits. It is for
 * programs that choose their own destinations. If `use` fails after a refusal, the error is that refusal.
 */
export async function withCheckingProxy(rule: DestinationRule, use: (url: string) => Promise<void>): Promise<void> {
  let refusal: string | undefined;
  const noting: DestinationRule = (address, port) => {
    const reason = rule(address, port);
    refusal ??= reason;
    return reason;
  };
  const clients = new Set<Duplex>();
  const server = createServer((_, response) => response.writeHead(405).end());
  server.on("connect", (request: IncomingMessage, client: Duplex) => {
    clients.add(client.on("error", () => client.destroy()));
    inBackground(
      connect(request.url ?? "", client, noting).catch(() => void client.end("HTTP/1.1 502 Bad Gateway\r\n\r\n")),
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    await use(`http://127.0.0.1:${(server.address() as net.AddressInfo).port}`);
  } catch (error) {
    throw new Error(refusal ?? errorMessage(error), { cause: error });
  } finally {
    for (const client of clients) client.destroy();
    server.closeAllConnections();
    server.close();
  }
}

/** Joins the client to its target, or to the node's own proxy, which then responds to the request. */
async function connect(authority: string, client: Duplex, rule: DestinationRule): Promise<void> {
  const url = new URL(`https://${authority}`);
  const target = destinationOf(url);
  const options = { ...target, ...connectOptions(target, rule) };
  const proxy = proxyOf(url);
  const address = proxy && (await addressForProxy(url, proxy, rule));
  if (address !== undefined) url.hostname = net.isIPv6(address) ? `[${address}]` : address;
  const next = proxy ? destinationOf(proxy) : options;
  const upstream: net.Socket = proxy?.protocol === "https:" ? tls.connect(next) : net.connect(next);
  client.once("close", () => upstream.destroy());
  await once(upstream, "connect");
  if (proxy) upstream.write(connectRequest(`${url.hostname}:${target.port}`, proxy));
  else client.write("HTTP/1.1 200 OK\r\n\r\n");
  pipeline(client, upstream, client, () => undefined);
}

function connectRequest(authority: string, { username, password }: URL): string {
  const credentials = Buffer.from(decodeURIComponent(`${username}:${password}`)).toString("base64");
  const authorization = username === "" ? "" : `Proxy-Authorization: Basic ${credentials}\r\n`;
  return `CONNECT ${authority} HTTP/1.1\r\nHost: ${authority}\r\n${authorization}\r\n`;
}
