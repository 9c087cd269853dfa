import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import type { AddressInfo } from "node:net";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { notYet, statusError, until } from "../../support/until.js";
import { describeWithBrowser, launch } from "../../support/browser/browser.js";

/** A tenth of a large cluster, and of a minute; `STEPPE_UI_SCALE=10` is all of it. */
const SCALE = Number(process.env["STEPPE_UI_SCALE"] ?? 1);
const JOBS = 500 * SCALE;
const ALLOCATIONS_OF_A_JOB = 4;
const NODES = 20;
const CHANGES = 60 * SCALE;
const CHANGE_EVERY_MS = 100;
/** A row has some hundred bytes, and travels with the headers of its request; the whole list has megabytes. */
const BYTES_OF_A_CHANGE_MAX = 6000;
const FILL_MS = 120_000 * Math.max(1, SCALE / 2);
const FRAME_MS = 1000 / 60;

/** Passes on what a browser and an agent say to each other, and counts what the browser is sent. */
class CountingRoad {
  receivedBytes = 0;
  readonly #sockets = new Set<Socket>();
  readonly #server: Server;

  constructor(port: number) {
    this.#server = createServer((browser) => {
      const agent = connect(port, "127.0.0.1");
      agent.on("data", (chunk) => (this.receivedBytes += chunk.length));
      browser.pipe(agent).pipe(browser);
      for (const [one, other] of [
        [browser, agent],
        [agent, browser],
      ] as const) {
        this.#sockets.add(one);
        one.on("error", () => other.destroy());
        one.on("close", () => {
          this.#sockets.delete(one);
          other.destroy();
        });
      }
    });
  }

  async open(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve));
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }
}

interface Stub {
  readonly ID: string;
  readonly NodeID: string;
  readonly JobID: string;
}

let cluster: Processes;
let road: CountingRoad;
let browser: Browser;
let page: Page;
let url: string;
const nodes: readonly string[] = Array.from({ length: NODES }, () => randomUUID());

async function call(method: string, path: string, body?: object, headers: Record<string, string> = {}) {
  const answer = await fetch(`http://${cluster.agent("s").http}${path}`, {
    method,
    headers,
    ...(body && { body: JSON.stringify(body) }),
  });
  if (!answer.ok) throw statusError(`${method} ${path}`, answer.status, await answer.text());
  return answer.json() as Promise<unknown>;
}

/** Calls `run` for each of them, a few at a time. */
async function forEach<T>(items: readonly T[], run: (item: T) => Promise<unknown>): Promise<void> {
  const rest = items.values();
  await Promise.all(
    Array.from({ length: 16 }, async () => {
      for (const item of rest) await run(item);
    }),
  );
}

const registerNode = (ID: string) => {
  const Node = {
    ...{ ID, SecretID: ID, Name: `node-${nodes.indexOf(ID)}`, Datacenter: "dc1", Status: "ready" },
    Attributes: { "kernel.name": "linux", "driver.mock_driver": "true" },
    Drivers: { mock_driver: { Detected: true, Healthy: true } },
    NodeResources: { Cpu: { CpuShares: 400_000 }, Memory: { MemoryMB: 1_310_720 }, Disk: { DiskMB: 1_048_576_000 } },
  };
  return call("PUT", `/v1/node/${ID}/register`, { Node }, { "X-Steppe-Node-Secret": ID });
};

const jobName = (at: number): string => `job-${String(at).padStart(5, "0")}`;
const registerJob = (at: number, Priority = 50) => {
  const Tasks = [{ Name: "t", Driver: "mock_driver", Resources: { CPU: 20, MemoryMB: 16 } }];
  const TaskGroups = [{ Name: "g", Count: ALLOCATIONS_OF_A_JOB, Tasks }];
  const Job = { ID: jobName(at), Name: jobName(at), Type: "service", Datacenters: ["dc1"], Priority, TaskGroups };
  return call("PUT", "/v1/jobs", { Job });
};

/** A node says how its allocations are: all run, after so many restarts. */
function report(nodeID: string, allocations: readonly Stub[], restarts: number) {
  const t = { State: "running", Failed: false, Restarts: restarts, StartedAt: new Date().toISOString(), Events: [] };
  const Allocs = allocations.map(({ ID }) => ({ ID, NodeID: nodeID, ClientStatus: "running", TaskStates: { t } }));
  return call("PUT", `/v1/node/${nodeID}/allocations`, { Allocs }, { "X-Steppe-Node-Secret": nodeID });
}

const residentMiB = (): number => {
  const status = readFileSync(`/proc/${cluster.pid("s") as number}/status`, "utf8");
  return Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) / 1024);
};

/** What the page's own thread holds, after a collection. */
async function pageHeapMiB(): Promise<number> {
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("HeapProfiler.collectGarbage");
  const { usedSize } = await devtools.send("Runtime.getHeapUsage");
  await devtools.detach();
  return Math.round(usedSize / 2 ** 20);
}

describeWithBrowser(`the list of ${JOBS} jobs of a real server, ten changes a second`, () => {
  let allocations: readonly Stub[];

  beforeAll(async () => {
    // Nobody sends the nodes' heartbeats.
    const plan = [{ name: "s", region: "global", role: "server" }] as const;
    cluster = await Processes.layOut(plan, { server: { heartbeat_grace: "24h" } });
    cluster.startAll();
    await until(
      () =>
        call("GET", "/v1/status/leader").then(
          (leader) => leader !== "",
          () => false,
        ),
      "a leader",
    );
    await forEach(nodes, registerNode);
    await forEach(
      Array.from({ length: JOBS }, (_, at) => at),
      (at) => registerJob(at),
    );
    const wanted = JOBS * ALLOCATIONS_OF_A_JOB;
    await until(
      async () => {
        allocations = (await call("GET", "/v1/allocations?task_states=false")) as Stub[];
        return allocations.length >= wanted;
      },
      `${wanted} allocations`,
      FILL_MS,
    );
    await forEach(nodes, (id) =>
      report(
        id,
        allocations.filter(({ NodeID }) => NodeID === id),
        0,
      ),
    );
    road = new CountingRoad(Number(cluster.agent("s").http.split(":")[1]));
    url = await road.open();
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
  }, FILL_MS * 2);

  afterAll(async () => {
    await browser?.close();
    road?.close();
    await cluster?.dispose();
  });

  test(
    "it is sent what has changed, and is right in the end",
    async () => {
      await page.goto(`${url}/ui/jobs`);
      await page.locator(`[role=table][aria-rowcount="${JOBS + 1}"]`).waitFor({ timeout: FILL_MS });
      await page.waitForTimeout(2000);
      const loadedBytes = road.receivedBytes;
      const before = { server: residentMiB(), page: await pageHeapMiB() };
      await page.evaluate(`{
        window.frames_ = { drawn: 0, dropped: 0 };
        let last = performance.now();
        const frame = (now) => {
          frames_.drawn++;
          frames_.dropped += Math.max(0, Math.round((now - last) / ${FRAME_MS}) - 1);
          last = now;
          requestAnimationFrame(frame);
        };
        requestAnimationFrame(frame);
      }`);
      const beganAt = performance.now();
      for (let n = 1; n <= CHANGES; n++) {
        const one = allocations[(n * 7) % allocations.length] as Stub;
        await (n % 10 === 0 ? registerJob(n, 50 + (n % 40)) : report(one.NodeID, [one], 1));
        await new Promise((resolve) => setTimeout(resolve, beganAt + n * CHANGE_EVERY_MS - performance.now()));
      }
      const seconds = (performance.now() - beganAt) / 1000;
      const last = allocations[0] as Stub;
      await report(last.NodeID, [last], 4321);
      await page.getByPlaceholder(/name/i).first().fill(last.JobID);
      await until(
        async () => /4,32\d/.test(await page.getByRole("row", { name: last.JobID }).innerText().catch(notYet)),
        "the last change",
      );
      const bytes = road.receivedBytes - loadedBytes;
      const frames = (await page.evaluate("frames_")) as { drawn: number; dropped: number };
      const after = { server: residentMiB(), page: await pageHeapMiB() };
      const figures = { jobs: JOBS, changes: CHANGES, seconds, loadedBytes, bytes, frames, before, after };
      process.stderr.write(`${JSON.stringify(figures)}\n`);
      expect(bytes / CHANGES).toBeLessThan(BYTES_OF_A_CHANGE_MAX);
    },
    FILL_MS * 2 + CHANGES * CHANGE_EVERY_MS,
  );
});
