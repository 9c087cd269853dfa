import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { TwoNodes } from "../cluster-network/two-nodes.js";
import { SEED } from "../search.js";
import { until } from "../until.js";
import { bundleAgent } from "./restarted-node.js";

/**
 * Ends the agent of node `a` at this share of the steps while a group joins the cluster network, gets a new name, is
 * replaced and stops. This life has nodes of its own, because the network's devices and rules exist once in a network
 * namespace. Returns the steps that were tried.
 */
export async function checkRestartsInClusterNetwork(share: number): Promise<string[]> {
  const cluster = await TwoNodes.start();
  const directory = join(cluster.agents.directory, "restarts");
  const enter = (phase: string) => {
    writeFileSync(join(directory, "phase.new"), phase);
    renameSync(join(directory, "phase.new"), join(directory, "phase"));
  };
  let isSupervised = true;
  let supervising: Promise<void> | undefined;
  try {
    mkdirSync(directory);
    writeFileSync(join(directory, "tried"), "");
    enter("");
    const program = await bundleAgent(join(directory, "program"));
    await cluster.agents.kill("a", "SIGTERM");
    supervising = (async () => {
      while (isSupervised) {
        const unreachablePorts = cluster.agents.startsOf("a") % 2 === 0 ? [4646] : [];
        const settings = { directory, seed: SEED, share, unreachablePorts, outageMs: 700, description: "" };
        cluster.startAgent("a", { program, env: { CRASH_POINTS: JSON.stringify(settings) } });
        await until(() => !isSupervised || !cluster.agents.isRunning("a"), "the agent's end", Infinity);
      }
    })();
    await live(cluster, enter);
    expect(cluster.agents.log("a")).not.toMatch(/\[ERROR\]|a bug in Steppe|cannot stop a hook|network has changed/);
    return readFileSync(join(directory, "tried"), "utf8").split("\n").slice(0, -1);
  } finally {
    isSupervised = false;
    await supervising;
    await cluster.dispose();
  }
}

async function live(cluster: TwoNodes, enter: (phase: string) => void): Promise<void> {
  const loopback = (to: number) => `mode = "cluster"\nport "p" {\nto = ${to}\nhost_network = "loopback"\n}`;
  const job = (alias: string, port: number) => `job "shop" {
    ${cluster.group("db", "b", { network: `mode = "cluster"\naliases = ["${alias}"]` })}
    ${cluster.group("web", "a", { network: loopback(port) })}
  }`;
  const reaches = (from: Allocation, host: string, to: Allocation) =>
    until(async () => (await cluster.probe(from, "who", { host, timeoutMs: 1000 })).id === to.ID, `${host} to respond`);

  enter("start");
  const [db, web] = await cluster.run(job("first", 7000));
  await reaches(web, "first", db);
  await reaches(db, "web", web);

  enter("new name");
  await cluster.submit(job("second", 7000));
  await reaches(web, "second", db);
  await cluster.agents.kill("a", "SIGKILL");
  expect(await cluster.probe(web, "who", { host: "db" })).toEqual({ id: db.ID, caller: web.NetworkStatus?.Address });

  enter("replacement");
  const replacing = await cluster.submit(job("second", 9000));
  const next = await until(async () =>
    (await cluster.running(replacing)).find(({ ID }) => ![db.ID, web.ID].includes(ID)),
  );
  await reaches(db, "web", next);
  await reaches(next, "second", db);

  enter("stop");
  await cluster.api("/v1/job/shop?purge=true", "DELETE");
  const addresses = [web, next].map(({ NetworkStatus }) => `${NetworkStatus?.Address}\\b`);
  const leftover = new RegExp(`veth[0-9a-f]{8}|${addresses.join("|")}`);
  await until(() => !leftover.test(cluster.shell("a", "ip link; iptables-save")), "the interfaces and rules to go");
  for (const { ID } of [web, next])
    expect((await cluster.api<Allocation>(`/v1/allocation/${ID}`)).TaskStates?.["probe"]?.Restarts).toBe(0);
}
