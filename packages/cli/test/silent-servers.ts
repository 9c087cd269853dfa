import { once } from "node:events";
import type { RequestListener } from "node:http";
import { createServer as createHttps } from "node:https";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

import { WebSocketServer } from "ws";

import { createAuthority, issueCertificate } from "../src/certificates.js";

const portOf = (server: Server): number => (server.address() as AddressInfo).port;

export async function serverCertificate(): Promise<{ authority: string; cert: string; key: string }> {
  const subject = { CN: "test" };
  const authority = await createAuthority({ subject, days: 1, permittedDomains: [] });
  const names = { dnsNames: ["localhost"], ipAddresses: ["127.0.0.1"] };
  const { certificate, key } = await issueCertificate(authority, { subject, days: 1, ...names, usages: ["server"] });
  return { authority: authority.certificate, cert: certificate, key };
}

/** An HTTPS server whose tunnels echo, behind a TCP proxy that can drop all bytes as a machine without power does. */
export class ProxiedServer {
  address = "";
  /** The method and the path of each request that has arrived. */
  readonly requests: string[] = [];
  /** How many connections the proxy has accepted, and how many of them have ended. */
  readonly connections = { opened: 0, closed: 0 };
  isSilent = false;
  /** Cuts the power when a tunnel's request arrives. */
  failsAtTunnel = false;
  readonly #sockets = new Set<Socket>();
  readonly #https: Server;
  readonly #proxy = createServer((client) => this.#relay(client));

  constructor(tls: { cert: string; key: string }, respond: RequestListener) {
    const server = createHttps(tls, (request, response) => {
      this.requests.push(`${request.method} ${request.url}`);
      respond(request, response);
    });
    server.on("upgrade", () => (this.isSilent ||= this.failsAtTunnel));
    new WebSocketServer({ server }).on("connection", (tunnel) => {
      tunnel.on("error", () => undefined).on("message", (data, binary) => tunnel.send(data, { binary }));
    });
    this.#https = server;
  }

  async start(): Promise<this> {
    for (const server of [this.#https, this.#proxy]) await once(server.listen(0, "127.0.0.1"), "listening");
    this.address = `https://127.0.0.1:${portOf(this.#proxy)}`;
    return this;
  }

  stop(): void {
    for (const server of [this.#https, this.#proxy]) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #relay(client: Socket): void {
    const backend = connect(portOf(this.#https), "127.0.0.1");
    this.connections.opened++;
    client.on("close", () => this.connections.closed++);
    this.#copy(client, backend);
    this.#copy(backend, client);
  }

  #copy(from: Socket, to: Socket): void {
    this.#sockets.add(from);
    from.on("data", (data) => this.isSilent || to.write(data));
    from.on("error", () => undefined).on("close", () => this.isSilent || to.end());
  }
}
