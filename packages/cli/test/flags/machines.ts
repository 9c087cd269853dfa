import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { LocalMachine } from "../../../../test/support/processes/local-machines.js";
import { until } from "../../../../test/support/until.js";
import { type Caller, type Stage, UUID } from "./caller.js";

async function machinesAndContexts({ steppe }: Stage): Promise<void> {
  const [server, node] = [await LocalMachine.create("first"), await LocalMachine.create("second")];
  const variables = { ...process.env };
  process.env.XDG_CONFIG_HOME = join(server.home, ".config");
  try {
    await steppe.ok("context add plain");
    delete process.env.NOMAD_ADDR;
    delete process.env.NOMAD_TOKEN;
    const init = `cluster init ${server.flags} -dc=west -dns-name=localhost -certificate-ttl=2h -recovery-key=${server.home}/own.key`;
    await steppe.fails(`cluster init ${server.flags} -dns-name=https://localhost`, "give a host name");
    await steppe.shows(init, "steppe agent -config=");
    server.start();
    await until(() => server.log.includes("listens on"));
    await steppe.shows(init, "first is the first server");
    expect([server.certificate.LifetimeMs, existsSync(`${server.home}/own.key`)]).toEqual([7_200_000, true]);
    expect((await server.json("/v1/cluster/authority")).NamedAddress).toBe(`localhost:${server.port}`);
    await steppe.shows("node status", /west +first/);
    await steppe.fails(`${init} -name=renamed`, "already set up with another -name");
    await steppe.fails(`cluster init ${server.flags} -reset`, "would start an empty cluster");
    await joining(steppe, node);
    await regions(steppe, server);
    await contexts(steppe, variables.NOMAD_ADDR);
  } finally {
    delete process.env.XDG_CONFIG_HOME;
    Object.assign(process.env, variables);
    await Promise.all([server.dispose(), node.dispose()]);
  }
}

async function joining(steppe: Caller, node: LocalMachine): Promise<void> {
  const token = await steppe.ok("cluster token create node -quiet -reusable -ephemeral -node-pool=edge");
  await steppe.sends("cluster token create server -uses=4 -ttl=2h", '"UsesMax":4,"TTL":7200000000000');
  expect((await steppe.json("cluster token list"))[2]).toMatchObject({ UsesMax: 0, Ephemeral: true });
  await steppe.template("cluster token list", "2.NodePool", "edge");
  await steppe.adds("cluster token list", "-verbose", /[0-9a-f]{64}/);
  await steppe.fails(`cluster join ${node.flags} -server ${token}`, "not for a server");
  await steppe.fails(`cluster join ${node.flags} -reset ${token}`, "leave out -reset");
  const own = process.env.XDG_CONFIG_HOME;
  process.env.XDG_CONFIG_HOME = node.home;
  await steppe.ok(`cluster join ${node.flags} -node -dc=east ${token}`);
  process.env.XDG_CONFIG_HOME = own;
  expect(readFileSync(join(node.configDir, "00-cluster.hcl"), "utf8")).toMatch(/"east"[^]*node_pool = "edge"/);
  await steppe.formats("cluster machines", "1.Name", "second");
  await steppe.adds("cluster machines", "-verbose", UUID);
  await steppe.onTerminal("cluster remove -yes -force second");
  expect(steppe.requests).toContain("force=true");
  await steppe.shows("cluster machines", /second.*removed/);
  await steppe.ok("cluster ca rotate");
  expect((await steppe.ok("cluster ca show")).match(/BEGIN CERTIFICATE/g)).toHaveLength(2);
}

async function regions(steppe: Caller, server: LocalMachine): Promise<void> {
  const other = await LocalMachine.create("other");
  try {
    await other.setUp("init -region=us");
    await steppe.shows(`cluster federate ${await other.token("region")}`, "Region us is the authoritative one");
    await steppe.formats("cluster region list", "Regions.1.Authoritative", true);
    await steppe.shows("cluster region accept -yes", "keeps nothing");
    await steppe.onTerminal("cluster region promote -yes -force");
    const secret = (await steppe.ok("cluster invite -global -management ada")).trim().split(".").at(-1);
    const headers = { "x-nomad-token": secret };
    await until(async () => (await server.send("/v1/nodes?region=us", { headers })).status === 200, "the global token");
    await steppe.onTerminal("cluster region remove -yes -force us");
    await until(async () => (await server.json("/v1/regions")).join() === "global", "one region");
  } finally {
    await other.dispose();
  }
}

async function contexts(steppe: Caller, plainAddress: string): Promise<void> {
  await steppe.fails("cluster invite -policy=missing ci", 'no policy "missing"');
  const token = await steppe.ok("cluster invite -quiet -management -ttl=1h ci");
  await steppe.fails(`context add plain ${token}`, "exists");
  await steppe.ok(`context add remote ${token}`);
  await steppe.formats("acl token self", "ExpirationTTL", "1h0m0s");
  await steppe.formats("context list", "2.Current", true);
  expect(statSync(`${process.env.XDG_CONFIG_HOME}/steppe/contexts/remote.json`).mode & 0o777).toBe(0o600);
  await steppe.adds("node status", "-context=plain", "node-1");
  await steppe.shows("context env plain", `export NOMAD_ADDR='${plainAddress}'`);
  await steppe.ok(`context add -force plain ${token}`);
  await steppe.shows("node status -context=plain", "first");
  await steppe.ok("context use local");
  await steppe.ok("context delete plain");
  await steppe.ok("context unset");
  expect(await steppe.json("context list")).toMatchObject([{ Current: false }, { Current: false }]);
}

export const machineAreas = [machinesAndContexts];
