import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TLSSocket } from "node:tls";

import { afterAll, expect, test } from "@jest/globals";
import { createJsonTransport } from "@steppe/api";
import { AgentTls, certifiedNames } from "@steppe/peers";
import { HttpHop, makeRequest } from "@steppe/pipeline";

import { createAuthority, issueCertificate } from "../../cli/src/certificates.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-resumption-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function save(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

const subject = { CN: "test" };
const creating = createAuthority({ subject, days: 10, permittedDomains: [] });
const settingsFor = async (name: string) => {
  const authority = await creating;
  const usages = ["server" as const, "client" as const];
  const issued = await issueCertificate(authority, { subject, days: 5, dnsNames: [name], ipAddresses: [], usages });
  return {
    http: true,
    rpc: true,
    verifyServerHostname: true,
    verifyHttpsClient: true,
    rpcUpgradeMode: false,
    minVersion: "TLSv1.2" as const,
    ciphers: "",
    caFile: save("ca.pem", authority.certificate),
    certFile: save("cert.pem", issued.certificate),
    keyFile: save("key.pem", issued.key),
  };
};
const common = { timeouts: { httpsMs: 0, rpcMs: 0 }, rpcPort: 0, serverOf: undefined, nowMs: Date.now };

test("a node resumes its TLS session, but not after its own or the server's certificate was renewed", async () => {
  const serverTls = new AgentTls({ ...common, settings: await settingsFor("server.global.nomad") });
  const nodeTls = new AgentTls({ ...common, settings: await settingsFor("first") });
  const listener = serverTls.httpsServer();
  const server = createServer(listener?.options ?? {}, ({ socket }, response) => {
    response.setHeader("Connection", "close");
    response.end(JSON.stringify([(socket as TLSSocket).isSessionReused(), ...certifiedNames(socket)]));
  });
  listener?.attach(server);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const transport = createJsonTransport({ tls: (to) => nodeTls.optionsFor(to, { role: "server", region: "global" }) });
  const connect = async () => (await transport.request({ method: "GET", address, path: "/", timeoutMs: 60_000 })).data;
  try {
    expect(await connect()).toEqual([false, "first"]);
    expect(await connect()).toEqual([true, "first"]);
    nodeTls.reload(await settingsFor("second"));
    expect(await connect()).toEqual([false, "second"]);
    expect(await connect()).toEqual([true, "second"]);
    serverTls.reload(await settingsFor("server.other.nomad"));
    await expect(connect()).rejects.toThrow(/server\.global\.nomad/);
  } finally {
    transport.close();
    server.closeAllConnections();
    await once(server.close(), "close");
  }
});

test("forwarded requests share a connection, which does not let a node pass for a server", async () => {
  const nodeTls = new AgentTls({ ...common, settings: await settingsFor("client.global.nomad") });
  const hop = new HttpHop({
    tls: new AgentTls({ ...common, settings: await settingsFor("server.global.nomad") }),
    connectTimeoutMs: 60_000,
  });
  const node = createServer(nodeTls.httpsServer()?.options ?? {}, (_, response) => response.end("ok"));
  let connections = 0;
  node.on("connection", () => connections++);
  await once(node.listen(0, "127.0.0.1"), "listening");
  const address = `127.0.0.1:${(node.address() as AddressInfo).port}`;
  const forward = (role: "agent" | "server") =>
    hop.forward(makeRequest({ url: "/" }), address, {}, { role, region: "global" });
  try {
    for (let i = 0; i < 3; i++) expect((await forward("agent")).status).toBe(200);
    expect(connections).toBe(1);
    await expect(forward("server")).rejects.toThrow(/server\.global\.nomad/);
  } finally {
    hop.close();
    node.closeAllConnections();
    await once(node.close(), "close");
  }
});
