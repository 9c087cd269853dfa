import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { AddressInfo, Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, expect, jest, test } from "@jest/globals";

import { createAuthority, issueCertificate } from "../../../cli/src/certificates.js";
import { dial, listen, type PeerListener } from "../../src/rpc/sockets.js";
import { AgentTls, type PeerConnections } from "../../src/tls/agent-tls.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-sockets-"));
const file = (name: string): string => join(directory, name);
const listeners: PeerListener[] = [];

beforeAll(async () => {
  const authority = await createAuthority({ subject: { CN: "CA" }, days: 1, permittedDomains: [] });
  const server = await issueCertificate(authority, {
    ...{ subject: { CN: "server.global.nomad" }, days: 1, dnsNames: ["server.global.nomad"], ipAddresses: [] },
    usages: ["server", "client"],
  });
  writeFileSync(file("ca.pem"), authority.certificate);
  writeFileSync(file("server.pem"), server.certificate);
  writeFileSync(file("key.pem"), server.key);
});
afterEach(() => Promise.all(listeners.splice(0).map((listener) => listener.close())));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function peers(rpcUpgradeMode: boolean): PeerConnections | undefined {
  const files = { caFile: file("ca.pem"), certFile: file("server.pem"), keyFile: file("key.pem") };
  return new AgentTls({
    settings: {
      ...{ ...files, http: false, rpc: true, verifyServerHostname: true, verifyHttpsClient: false, rpcUpgradeMode },
      ...{ minVersion: "TLSv1.2", ciphers: "" },
    },
    ...{ timeouts: { httpsMs: 0, rpcMs: 0 }, rpcPort: 0, serverOf: "global", nowMs: Date.now },
  }).peerConnections();
}

/** What comes back from a listener that repeats what it hears; "" where it hangs up. */
async function echo(listener: PeerConnections | undefined, caller: PeerConnections | undefined): Promise<string> {
  const place = { host: "127.0.0.1", port: 0, purpose: "test", setting: "test" };
  const listening = await listen({ ...place, peers: listener }, (socket) => void socket.pipe(socket));
  listeners.push(listening);
  const { port } = listening.server.address() as AddressInfo;
  return new Promise((resolve) => {
    const socket: Socket = dial({ ...place, port, peers: caller, region: "global", failures: 0, onReady });
    function onReady(): void {
      socket.write("hello");
    }
    socket.once("data", (bytes: Buffer) => {
      resolve(bytes.toString());
      socket.destroy();
    });
    socket.on("error", () => undefined);
    socket.once("close", () => resolve(""));
  });
}

test("while a cluster changes over to TLS a server is heard by both ways, afterwards by TLS only", async () => {
  const [changing, changed] = [peers(true), peers(false)];
  expect(await echo(changing, undefined)).toBe("hello");
  expect(await echo(changing, changed)).toBe("hello");
  expect(await echo(changed, changed)).toBe("hello");
  expect(await echo(changed, undefined)).toBe("");
});

test.each(["plain", "TLS"])("a %s connection has keep-alive and no Nagle delay", async (kind) => {
  const tls = kind === "TLS" ? peers(false) : undefined;
  const place = { host: "127.0.0.1", port: 0, purpose: "test", setting: "test" };
  const listening = await listen({ ...place, peers: tls }, (socket) => void socket.end());
  listeners.push(listening);
  const { port } = listening.server.address() as AddressInfo;
  const socket = dial({ ...place, port, peers: tls, region: "global", failures: 0, onReady: () => undefined });
  const [noDelay, keepAlive] = [jest.spyOn(socket, "setNoDelay"), jest.spyOn(socket, "setKeepAlive")];
  await once(socket.resume(), "close");
  expect(noDelay).toHaveBeenCalledWith(true);
  expect(keepAlive).toHaveBeenCalledWith(true, 10_000);
});
