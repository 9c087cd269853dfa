import type { JsonRequest, JsonTransport } from "@steppe/api";
import { seededRandom, systemClock } from "@steppe/shared";
import { describe, expect, test } from "@jest/globals";

import { until } from "../../../test/support/until.js";
import { unexpectedResponse } from "../../api/src/client/errors.js";
import { AssignmentWatch } from "../src/servers/assignment-watch.js";
import { reconnectDelayMs } from "../src/servers/fleet-pace.js";
import { ServerPool } from "../src/servers/server-pool.js";
import { quietLogger as logger } from "./fixtures.js";

const SERVERS = ["a:1", "b:1", "c:1"];
const REQUEST = { method: "GET", path: "/", timeoutMs: 1 } as const;
const { signal } = new AbortController();

function makePool(respond: (request: JsonRequest) => object, options: object = {}): ServerPool {
  const transport = { request: (request: JsonRequest) => Promise.resolve(request).then(respond) } as JsonTransport;
  return new ServerPool({ transport, configured: () => SERVERS, secretId: "s", logger, ...options });
}

describe("a fleet", () => {
  function makeFleet(options: object = {}) {
    const down = new Set<string>();
    const respond = ({ address }: JsonRequest) => {
      if (down.has(address)) throw new Error("refused");
      return { data: address };
    };
    const pools = Array.from({ length: 300 }, (_, n) => makePool(respond, { secretId: `node-${n}`, ...options }));
    /** The percentage of nodes on each server, to the nearest third or half. */
    const shares = async (): Promise<number[]> => {
      const used = await Promise.all(pools.map(async (pool) => (await pool.request<string>(REQUEST)).data));
      for (const pool of pools) pool.announce(SERVERS);
      return SERVERS.map((server) => Math.round(used.filter((one) => one === server).length / 50) / 6);
    };
    return { down, shares, rebalance: () => Promise.all(pools.map((pool) => pool.rebalance(signal))) };
  }
  const EVEN = [1 / 3, 1 / 3, 1 / 3];

  test("spreads over the servers, over the others when one fails, and returns when it is back", async () => {
    const { down, shares, rebalance } = makeFleet();
    expect(await shares()).toEqual(EVEN);
    down.add("a:1");
    expect(await shares()).toEqual([0, 1 / 2, 1 / 2]);
    await rebalance();
    down.clear();
    expect(await shares()).toEqual([0, 1 / 2, 1 / 2]);
    await rebalance();
    expect(await shares()).toEqual(EVEN);
  });

  test.each([
    ["with one configured address spreads over the announced ones", { configured: () => ["a:1"] }, EVEN],
    ["keeps to several configured addresses", { configured: () => ["a:1", "b:1"] }, [1 / 2, 1 / 2, 0]],
    ["stays with a server in its own process", { favored: () => ["c:1"] }, [0, 0, 1]],
    ["does not give up TLS", { configured: () => ["a:1"], isEncrypted: (one: string) => one === "a:1" }, [1, 0, 0]],
  ])("%s", async (_, options, expected) => {
    const { shares, rebalance } = makeFleet(options);
    await shares();
    await rebalance();
    expect(await shares()).toEqual(expected);
  });

  test("returns at once if it is small, and over seconds if it is large", () => {
    const longestMs = (ttlMs: number): number => Math.round(reconnectDelayMs(ttlMs, { next: () => 1 }));
    expect([10_000, 20_000, 222_000, 3_600_000].map(longestMs)).toEqual([0, 0, 6733, 30_000]);
    const afterFailures = [1, 3, 50].map((failures) => reconnectDelayMs(50_000, { next: () => 1 }, failures));
    expect(afterFailures.map(Math.round)).toEqual([2000, 8000, 8000]);
  });
});

test("a request that can wait stays with an overloaded server, and any other tries the next one", async () => {
  let tried = 0;
  const pool = makePool(() => {
    tried++;
    throw unexpectedResponse(429, "overloaded");
  });
  await expect(pool.request({ ...REQUEST, canWait: true })).rejects.toMatchObject({ status: 429 });
  expect(tried).toBe(1);
  await expect(pool.request(REQUEST)).rejects.toMatchObject({ code: "noServerAnswers" });
  expect(tried).toBe(4);
});

test.each([
  ["keeps its index", { ClientStatus: "running" }, "index=7&wait=60000ms"],
  ["reads everything again from older servers", {}, "index=0&wait=60000ms"],
])("after an outage a node %s", async (_, status, expected) => {
  const queries: string[] = [];
  const watch = await new Promise<AssignmentWatch>((resolve) => {
    const pool = makePool(
      ({ path }) => {
        const count = queries.push(path.replace("/v1/node/n/assignments?consistent&jobs=once&", ""));
        if (count === 2 || count === 3) throw new Error("refused");
        if (count === 5) resolve(started);
        return { index: 7, data: [{ ID: "x", AllocModifyIndex: 7, DesiredStatus: "run", ...status }] };
      },
      { configured: () => ["a:1"] },
    );
    const started: AssignmentWatch = new AssignmentWatch({
      pool,
      nodeId: "n",
      onAssignments: () => Promise.resolve("unchanged"),
      onUnknownNode: () => undefined,
      clock: { ...systemClock, after: (_delayMs, fn) => systemClock.after(0, fn) },
      random: seededRandom(1),
      logger,
    });
    started.start();
  });
  await watch.stop();
  // The first query after the outage does not wait: a restore may have taken the index back.
  expect(queries.slice(3, 5)).toEqual(["index=7&wait=50ms", expected]);
});

describe("pending requests", () => {
  /** Servers in `hanging` never respond, and those in `down` refuse. Paths under `/blocking` wait anywhere. */
  function makeCluster() {
    const [hanging, down, waiting] = [new Set<string>(), new Set<string>(), new Map<string, string>()];
    const pool = makePool(({ address, path, signal }) => {
      if (down.has(address)) throw new Error("refused");
      if (!hanging.has(address) && !path.startsWith("/blocking")) return { data: address };
      waiting.set(path, address);
      return new Promise((_, reject) => signal?.addEventListener("abort", () => reject(new Error("aborted"))));
    });
    const stop = new AbortController();
    const block = (method: "GET" | "PUT", path: string): void =>
      void pool.request({ method, path, timeoutMs: 1, signal: stop.signal }).catch(() => undefined);
    const heartbeat = async (): Promise<string> =>
      (await pool.request<string>({ ...REQUEST, method: "PUT", heartbeat: { slowAfterMs: 10 } })).data;
    return { pool, hanging, down, waiting, block, heartbeat, stop };
  }

  test("leave a silent server together with the heartbeat, and those outside the pool are told", async () => {
    const { pool, hanging, waiting, block, heartbeat, stop } = makeCluster();
    const first = await heartbeat();
    block("GET", "/blocking-read");
    block("PUT", "/blocking-write");
    let isTold = false;
    pool.watch(first, () => (isTold = true));
    hanging.add(first);
    const second = await heartbeat();
    await until(() => waiting.get("/blocking-read") === second && waiting.get("/blocking-write") === second);
    expect([second === first, isTold, pool.servers().at(-1)]).toEqual([false, true, { address: first, failed: true }]);
    stop.abort();
  });

  test("return to a server that they have tried, if the heartbeat succeeds there, but a write stays", async () => {
    const { down, waiting, block, heartbeat, stop } = makeCluster();
    const first = await heartbeat();
    down.add(first);
    block("GET", "/blocking-read");
    block("PUT", "/blocking-write");
    const other = await until(() => waiting.size === 2 && waiting.get("/blocking-write"));
    down.clear();
    for (const address of SERVERS) if (address !== first) down.add(address);
    expect(await heartbeat()).toBe(first);
    await until(() => waiting.get("/blocking-read") === first);
    expect(waiting.get("/blocking-write")).toBe(other);
    stop.abort();
  });
});
