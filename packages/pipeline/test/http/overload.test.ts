import { afterEach, expect, jest, test } from "@jest/globals";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { until } from "../../../../test/support/until.js";
import type { RpcCall } from "../../../peers/src/rpc/types.js";
import { fromWireRequest } from "../../src/messages/api-message.js";
import { noteAcceptedConnection } from "../../src/request-queue.js";
import { Cluster, FakeRaft, makePipeline, type RunOptions } from "./fixture.js";

afterEach(() => void jest.restoreAllMocks());

/** Longer than any time slice, so that a slow machine changes no count. */
function work(): void {
  for (const endMs = performance.now() + 11; performance.now() < endMs;);
}

function start(options: RunOptions) {
  const [cluster, raft] = [new Cluster(), new FakeRaft()];
  const pipeline = makePipeline(cluster, raft, options);
  const send = async (method: string, url: string): Promise<number> => {
    const request = { method, url, headers: {}, body: Buffer.from("{}"), remoteAddress: "" };
    return (await pipeline.handle(fromWireRequest(request, new AbortController() as RpcCall))).status;
  };
  return { cluster, raft, pipeline, send };
}

/** Records how many calls of `count` each iteration of the event loop has, until `pending` settles. */
class Iterations {
  #calls = 0;
  count = (): void => void this.#calls++;

  async mostCallsUntil(pending: Promise<unknown>): Promise<number> {
    let [most, settled] = [0, false];
    const done = pending.finally(() => (settled = true));
    while (!settled) {
      await new Promise((resolve) => setImmediate(resolve));
      most = Math.max(most, this.#calls);
      this.#calls = 0;
    }
    await done;
    return most;
  }
}

test("a backlog of reports runs in time slices, and delays neither a heartbeat nor an operator", async () => {
  const iterations = new Iterations();
  const served: string[] = [];
  const handler = (name: string) => () => {
    served.push(name);
    iterations.count();
    work();
    return Promise.resolve({});
  };
  const { send } = start({
    handlers: { updateNodeAllocations: handler("report"), heartbeatNode: handler("beat"), drainNode: handler("drain") },
  });
  const reports = Array.from({ length: 12 }, () => send("PUT", "/v1/node/n/allocations"));
  const all = Promise.all([...reports, send("PUT", "/v1/node/n/heartbeat"), send("PUT", "/v1/node/n/drain")]);
  expect(await iterations.mostCallsUntil(all)).toBeLessThanOrEqual(3);
  expect(new Set(await all)).toEqual(new Set([200]));
  expect(served[0]).toBe("beat");
  expect(served.indexOf("drain")).toBeLessThanOrEqual(2);
});

test("bulk work pauses while connections are being accepted, but does not starve", async () => {
  const { send } = start({});
  let [iterations, status] = [0, 0];
  // Each iteration takes 10 ms.
  jest.spyOn(performance, "now").mockImplementation(() => iterations * 10);
  const report = send("PUT", "/v1/node/n/allocations").then((received) => (status = received));
  for (; status === 0 && iterations < 1000; iterations++) {
    noteAcceptedConnection();
    await new Promise((resolve) => setImmediate(resolve));
  }
  await report;
  expect(iterations).toBeGreaterThan(9);
  expect(iterations).toBeLessThan(15);
});

test("a report whose node is about to give up is refused without being processed", async () => {
  const now = performance.now.bind(performance);
  let processed = 0;
  const updateNodeAllocations = () => {
    processed++;
    jest.spyOn(performance, "now").mockImplementation(() => now() + 3_600_000);
    return Promise.resolve({});
  };
  const { send } = start({ handlers: { updateNodeAllocations } });
  const report = () => send("PUT", "/v1/node/n/allocations");
  expect(await Promise.all([report(), report()])).toEqual([200, 429]);
  expect(processed).toBe(1);
  expect(await report()).toBe(200);
});

test("queries that one entry wakes are evaluated in time slices", async () => {
  const iterations = new Iterations();
  const { cluster, pipeline, send } = start({
    handlers: {
      listNodeAssignments: (view) => {
        if (view.count("jobs") > 1) work();
        iterations.count();
        return { data: [], index: view.tableIndex("jobs") };
      },
    },
  });
  const index = cluster.register("first");
  const all = Promise.all(
    Array.from({ length: 12 }, (_, n) => send("GET", `/v1/node/n${n}/assignments?index=${index}`)),
  );
  await iterations.mostCallsUntil(until(() => pipeline.waiting === 12, "all to wait"));
  cluster.register("second");
  expect(await iterations.mostCallsUntil(all)).toBeLessThanOrEqual(2);
  expect(new Set(await all)).toEqual(new Set([200]));
});

test("a consistent query outlasts an election, and fails on a server that stays without a leader", async () => {
  const clock = new ManualClock();
  const { cluster, raft, pipeline, send } = start({ clock });
  const query = (index: number) => send("GET", `/v1/node/n/assignments?consistent&index=${index}&wait=60s`);
  const surviving = query(cluster.register("a"));
  await until(() => pipeline.waiting === 1, "the query to wait");
  for (const leader of [0, 2, 0, 3]) {
    raft.follow(leader);
    clock.advance(4000);
  }
  const index = cluster.register("b");
  expect(await surviving).toBe(200);
  // Only a leader accepts a forwarded request.
  raft.leading = true;
  const failing = query(index);
  await until(() => pipeline.waiting === 1, "the query to wait");
  raft.follow(0);
  clock.advance(6000);
  expect(await failing).toBe(500);
  clock.advance(60_000);
});
