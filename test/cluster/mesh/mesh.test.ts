// The mesh's side of Consul's API in a cluster of real processes: a node agent's cache, DNS, and backups.
import { X509Certificate } from "node:crypto";
import { Resolver } from "node:dns/promises";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { MeshLeaf, MeshRoots } from "@steppe/structs";

import { Processes } from "../../support/processes/processes.js";
import { runProgram } from "../../support/peers/consul-cluster.js";
import { Target } from "../../support/peers/target.js";
import { until } from "../../support/until.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const SERVER = { name: "server", region: "global", role: "server" } as const;
const LEAF = "GET /v1/agent/connect/ca/leaf";
let cluster: Processes;

const consulAt = (name: string, of = cluster) => new Target(`http://${of.agent(name).consul}`, () => of.dispose());

/** Runs a command against an agent, in the first cluster's directory. */
async function steppe(line: string, name = "server", of = cluster): Promise<string> {
  const variables = { NOMAD_ADDR: `http://${of.agent(name).http}` };
  const { code, output } = await runProgram(
    [process.execPath, STEPPE, ...line.split(" ")],
    cluster.directory,
    variables,
  );
  expect([line, code, output]).toEqual([line, 0, output]);
  return output;
}

beforeAll(async () => {
  cluster = await Processes.layOut([SERVER, { name: "node", region: "global", role: "client" }]);
  cluster.startAll();
  await cluster.waitForLeader("global");
  await until(() => consulAt("node").json("GET /v1/agent/services"), "the node agent's Consul API");
});
afterAll(() => cluster.dispose());

test("DNS finds a service's sidecar, its gateway and its virtual address", async () => {
  const node = consulAt("node");
  const register = (service: object) => node.text("PUT /v1/agent/service/register", service);
  const SidecarService = { Address: "127.0.0.7", Port: 7000, Check: { TTL: "1h", Status: "passing" } };
  await register({ Name: "db", Address: "127.0.0.6", Port: 6000, Connect: { SidecarService } });
  await register({ Name: "edge", Kind: "ingress-gateway", Address: "127.0.0.8" });
  const Listeners = [{ Port: 8000, Services: [{ Name: "db" }] }];
  await node.json("PUT /v1/config", { Kind: "ingress-gateway", Name: "edge", Listeners });
  const resolver = new Resolver();
  resolver.setServers([cluster.agent("node").dns]);
  const lookUp = (kind: string) => until(() => resolver.resolve4(`db.${kind}.consul`).catch(() => undefined), kind);
  const addresses = await Promise.all(["service", "connect", "ingress", "virtual"].map(lookUp));
  expect(addresses.flat()).toEqual(["127.0.0.6", "127.0.0.7", "127.0.0.8", "240.0.0.1"]);
  const ports = (kind: string) => until(() => resolver.resolveSrv(`db.${kind}.consul`).catch(() => undefined), kind);
  expect([await ports("connect"), await ports("ingress")]).toMatchObject([[{ port: 7000 }], [{ port: 8000 }]]);
});

test("a node agent still gives certificates and decisions while the server is down", async () => {
  const node = consulAt("node");
  await steppe("intention deny web db", "node");
  await node.json("PUT /v1/config", { Kind: "service-defaults", Name: "db", Protocol: "http" });
  const read = async () => {
    const { TrustDomain } = await node.json<MeshRoots>("GET /v1/agent/connect/ca/roots");
    const { ServiceURI: ClientCertURI, SerialNumber } = await node.json<MeshLeaf>(`${LEAF}/web`);
    const decision = await node.json("POST /v1/agent/connect/authorize", { Target: "db", ClientCertURI });
    return { TrustDomain, SerialNumber, decision, proxy: await node.json("GET /v1/agent/service/db-sidecar-proxy") };
  };
  const before = await read();
  expect(before).toMatchObject({ decision: { Authorized: false }, proxy: { Proxy: { Config: { protocol: "http" } } } });
  await cluster.kill("server", "SIGKILL");
  expect(await read()).toEqual(before);

  cluster.start("server");
  await cluster.waitForLeader("global");
  await steppe("intention allow web db");
  await until(async () => ((await read()).decision as { Authorized: boolean }).Authorized, "the new intention");
});

test("the authority outlives its root key, and signs on in a new cluster after a restore", async () => {
  const roots = await consulAt("server").json<MeshRoots>("GET /v1/connect/ca/roots");
  const [{ KeyID }] = await cluster.json<{ KeyID: string }[]>("server", "/v1/operator/keyring/keys");
  await steppe("operator root keyring rotate -now");
  const remove = () => cluster.request("server", `/v1/operator/keyring/key/${KeyID}`, { method: "DELETE" });
  await until(async () => (await remove()).status === 200, "the old root key to be unused");
  await steppe("operator recovery-key create recovery.key");
  await steppe("operator snapshot save state.snap");

  const other = await Processes.layOut([SERVER]);
  try {
    other.startAll();
    await other.waitForLeader("global");
    await steppe("operator snapshot restore -key recovery.key state.snap", "server", other);
    const restored = consulAt("server", other);
    const { CertPEM } = await until(() => restored.json<MeshLeaf>(`${LEAF}/api`), "a leaf");
    expect(new X509Certificate(CertPEM).verify(new X509Certificate(roots.Roots[0].RootCert).publicKey)).toBe(true);
    expect(await steppe("intention check web db", "server", other)).toBe("Allowed by the intention: allow web -> db\n");
  } finally {
    await other.dispose();
  }
});
