import { createCipheriv } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { Agent, request } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { afterAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const OPERATIONS = 200_000;
const SAMPLES = 40;
const WRITERS = 32;
const MIB = 1024 * 1024;
const TIMEOUT_MS = 3_600_000;
const SERVERS = ["one", "two", "three"];

const agent = new Agent({ keepAlive: true });
afterAll(() => agent.destroy());

/** Text that LevelDB cannot compress. */
const noise = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16));
const filler = (bytes: number) => noise.update(Buffer.alloc(bytes * 0.75)).toString("base64");

function job(ID: string, Type: string, Count: number, template?: string) {
  const Templates = template === undefined ? [] : [{ DestPath: "local/t", EmbeddedTmpl: template }];
  const task = { Name: "t", Driver: "mock_driver", Config: { run_for: "1ms" }, Resources: { CPU: 1, MemoryMB: 10 } };
  return {
    Job: { ID, Type, Datacenters: ["dc1"], TaskGroups: [{ Name: "g", Count, Tasks: [{ ...task, Templates }] }] },
  };
}

type Write = (method: string, path: string, body?: unknown) => Promise<string>;

/** Leaves as many live objects as it found. Most names are never used again. */
async function cycle(write: Write, n: number): Promise<void> {
  // The tombstone of a key stays for a fixed time that is longer than this test, so keys are reused.
  await write("PUT", `/consul/v1/kv/k/${n % 500}`, filler(1000));
  await write("DELETE", `/consul/v1/kv/k/${(n + 250) % 500}`);
  await write("PUT", `/v1/var/v${n}`, { Items: { k: filler(1000) } });
  await write("DELETE", `/v1/var/v${n}`);
  const Node = `node-${n}`;
  await write("PUT", "/consul/v1/catalog/register", { Node, Address: "10.0.0.1", Service: { Service: `s-${n}` } });
  await write("PUT", "/consul/v1/session/create", { Node, Checks: [] });
  await write("PUT", "/consul/v1/catalog/deregister", { Node });
  await write("PUT", "/v1/jobs", job(`updated-${n % 20}`, "service", 0, filler(8000)));
  await write("PUT", "/v1/jobs", job(`purged-${n}`, "service", 0));
  await write("DELETE", `/v1/job/purged-${n}?purge=true`);
  if (n % 25 === 0) await write("PUT", "/v1/jobs", job(`batch-${n}`, "batch", 1));
}

function sizeOf(path: string): number {
  const names = readdirSync(path, { recursive: true, encoding: "utf8" });
  return names.reduce((sum, name) => sum + (statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0), 0);
}

async function heapOf(cluster: Processes, name: string): Promise<number> {
  const readings = () => [...cluster.log(name).matchAll(/heap in use: (\d+)\n/g)];
  const { length } = readings();
  process.kill(cluster.pid(name), "SIGUSR2");
  return Number((await until(() => readings()[length], `the heap of ${name}`))[1]);
}

test(
  "over the second half of 200,000 operations on a constant live state, heap and disk are level",
  async () => {
    const plan = SERVERS.map((name) => ({ name, region: "global", role: "server" as const }));
    const cluster = await Processes.layOut([...plan, { name: "node", region: "global", role: "client" }], {
      config: { limits: { http_max_conns_per_client: 0 } },
      client: { options: { "driver.mock_driver.enable": "true" }, network_interface: "lo" },
    });
    try {
      const preload = [new URL("../../support/measurements/heap-on-signal.mjs", import.meta.url).href];
      for (const { name } of cluster.agents) cluster.start(name, { preload });
      const leader = await cluster.waitForLeader("global");
      await cluster.waitForNodes(leader, 1);
      let [operations, cycles] = [0, 0];
      const write: Write = (method, path, body) =>
        until(async () => {
          const response = await new Promise((resolve, reject) =>
            request(`http://${cluster.agent(leader).http}${path}`, { method, agent }, resolve)
              .on("error", reject)
              .end(body === undefined ? undefined : JSON.stringify(body)),
          );
          const answer = await text(response);
          expect(response.statusCode < 300 || response.statusCode >= 500 || answer).toBe(true);
          return response.statusCode < 300 && String(++operations);
        }, path);
      const samples = [];
      for (let sample = 1; sample <= SAMPLES; sample++) {
        const writer = async () => {
          while (operations < (OPERATIONS * sample) / SAMPLES) await cycle(write, cycles++);
        };
        await Promise.all(Array.from({ length: WRITERS }, writer));
        await write("PUT", "/v1/system/gc");
        const heap = await Promise.all(SERVERS.map((name) => heapOf(cluster, name)));
        const disk = SERVERS.map((name) => sizeOf(cluster.agent(name).dataDir));
        samples.push({ heap, disk });
        const inMib = (sizes) => sizes.map((bytes) => Math.round(bytes / MIB)).join(" ");
        process.stdout.write(`${operations} operations: heap ${inMib(heap)} MiB, disk ${inMib(disk)} MiB\n`);
      }
      // Both rise and fall with each compaction, so the averages of the third and the last quarter are compared.
      const [third, last] = [samples.slice(SAMPLES / 2, SAMPLES * 0.75), samples.slice(SAMPLES * 0.75)];
      const total = (quarter, kind) => quarter.flatMap((sample) => sample[kind]).reduce((sum, bytes) => sum + bytes);
      expect(total(last, "heap") / total(third, "heap")).toBeLessThan(1.1);
      expect(total(last, "disk") / total(third, "disk")).toBeLessThan(1.25);
      for (const name of SERVERS) expect(cluster.log(name)).not.toContain("the state differs");
    } finally {
      await cluster.dispose();
    }
  },
  TIMEOUT_MS,
);
