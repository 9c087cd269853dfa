// What the commands that wait for an allocation's end report when its node stops responding.
import type { RequestListener } from "node:http";

import { afterEach, describe, expect, jest, test } from "@jest/globals";

import { Wait } from "../src/waiting/wait.js";
import { answeredCall } from "./answered-call.js";

const OLD_ID = "11111111-2222-3333-4444-555555555555";
const NODE_ID = "99999999-2222-3333-4444-555555555555";
const JOB = {
  ID: "web",
  Namespace: "default",
  Type: "service",
  Version: 1,
  TaskGroups: [{ Name: "g", Count: 0, Tasks: [] }],
};
const EVALUATION = { ID: "e", Status: "complete", JobID: "web", Namespace: "default", Type: "service" };

const RUNNING = {
  ID: OLD_ID,
  Name: "web.g[0]",
  Namespace: "default",
  JobID: "web",
  Job: JOB,
  TaskGroup: "g",
  NodeID: NODE_ID,
  NodeName: "node-1",
  DesiredStatus: "run",
  ClientStatus: "running",
  TaskStates: { app: { State: "running" } },
};
const REPLACEMENT = { ...RUNNING, ID: "next" };
const surplus = (ClientStatus: string) => ({ ...RUNNING, DesiredStatus: "stop", ClientStatus, ModifyIndex: 11 });
const stopped = (ClientStatus: string) => ({ ...surplus(ClientStatus), NextAllocation: "next" });

/** Returns the values in turn, and then the last one for ever. */
function inTurn<T>(...values: T[]): () => T {
  return () => (values.length > 1 ? values.shift() : values[0]);
}

type Routes = Record<string, (hasWritten: boolean) => unknown>;

/** Runs a command against an agent with these routes. A route learns whether the command has sent its write. */
async function run(command: string, routes: Routes): Promise<{ code: number; text: string }> {
  const all: Routes = {
    "/v1/jobs": () => [JOB],
    "/v1/job/web": () => JOB,
    "/v1/job/web/deployment": () => null,
    "/v1/evaluation/e": () => EVALUATION,
    "/v1/allocations": () => [RUNNING],
    "/v1/allocation/next": () => REPLACEMENT,
    [`/v1/allocation/${OLD_ID}`]: () => stopped("lost"),
    [`/v1/node/${NODE_ID}`]: () => ({ ID: NODE_ID, Status: "down" }),
    ...routes,
  };
  let hasWritten = false;
  const agent: RequestListener = ({ method, url }, response) => {
    hasWritten ||= method !== "GET";
    const route =
      all[url.replace(/\?.*/, "")] ?? (() => (method === "GET" ? [] : { EvalID: "e", EvalCreateIndex: 10 }));
    const body = route(hasWritten);
    response.writeHead(body === undefined ? 404 : 200, { "Content-Type": "application/json" });
    response.end(JSON.stringify(body));
  };
  const { code, out, err } = await answeredCall(agent, command.split(" "), 160);
  return { code, text: out + err };
}

/** The routes of a copy that runs until the command's write, and is `after` from then on. */
function copyThatBecomes(after: object): Routes {
  const copy = (hasWritten: boolean) => (hasWritten ? after : RUNNING);
  return { [`/v1/allocation/${OLD_ID}`]: copy, "/v1/job/web/allocations": (hasWritten) => [copy(hasWritten)] };
}

const FROM_ONE: Routes = {
  "/v1/job/web": (hasWritten) => (hasWritten ? JOB : { ...JOB, TaskGroups: [{ Name: "g", Count: 1 }] }),
};
const UNREACHABLE = { code: 2, text: expect.stringContaining("does not respond") };
const DONE = { code: 0, text: expect.not.stringContaining("does not respond") };

describe.each(["job stop web", "job scale web 0", `alloc stop ${OLD_ID}`])("%s", (command) => {
  test.each([
    ["complete", DONE],
    ["lost", UNREACHABLE],
    ["unknown", UNREACHABLE],
  ])("with a copy that is %s at the first look", async (status, expected) => {
    expect(await run(command, copyThatBecomes(surplus(status)))).toEqual(expected);
  });
});

describe("while a copy waits for the node with its sticky disk", () => {
  const AwaitedDisks = [{ TaskGroup: "g", NodeID: NODE_ID, Reason: "waits for node node-1 with its sticky disk" }];
  const evaluation = { ...EVALUATION, TriggeredBy: "job-register", AwaitedDisks };
  const waiting = { "/v1/evaluation/e": () => evaluation, "/v1/evaluations": () => [evaluation] };

  test.each([`alloc stop ${OLD_ID}`, "eval status -monitor e"])("%s is unfinished, and says why", async (command) => {
    const { code, text } = await run(command, { ...copyThatBecomes(surplus("complete")), ...waiting });
    expect(text).toContain('A copy of Task Group "g" waits for node node-1 with its sticky disk');
    expect(text).toContain('Not all of job "web" is placed yet');
    expect(code).toBe(2);
  });
});

test.each(["lost", "unknown"])(
  "job scale is not failed by a copy that was stopped earlier, and is %s",
  async (status) => {
    for (const copy of [{ ...surplus(status), ModifyIndex: 9 }, stopped(status)])
      expect(await run("job scale web 0", { ...FROM_ONE, "/v1/job/web/allocations": () => [copy] })).toEqual(DONE);
  },
);

test.each(["lost", "unknown"])("a repeated job scale reports its surplus again, which is %s", async (status) => {
  const copy = { ...surplus(status), ModifyIndex: 9 };
  expect(await run("job scale web 0", { "/v1/job/web/allocations": () => [copy] })).toEqual(UNREACHABLE);
});

test("job scale does not take a copy that was stopped for being lost as its surplus", async () => {
  const lost = { ...surplus("lost"), DesiredDescription: "alloc is lost since its node is down" };
  expect(await run("job scale web 0", copyThatBecomes(lost))).toEqual(DONE);
});

describe.each(["job restart -yes web", "job restart -yes -reschedule web", "job rebalance -yes web"])(
  "%s",
  (command) => {
    const move = {
      AllocID: OLD_ID,
      Name: RUNNING.Name,
      JobID: "web",
      Namespace: "default",
      FromNodeName: "node-1",
      NodeName: "node-2",
      Reason: "spread",
    };
    const plan: Routes = { "/v1/jobs/rebalance": () => ({ Moves: [move], Skipped: [] }) };

    test.each([
      ["complete", DONE],
      ["lost", UNREACHABLE],
      ["unknown", UNREACHABLE],
    ])("with a replaced copy that is %s", async (status, expected) => {
      expect(await run(command, { ...plan, ...copyThatBecomes(stopped(status)) })).toEqual(expected);
    });

    test("with a copy that becomes unknown before the servers have stopped it", async () => {
      const unknown = { ...RUNNING, ClientStatus: "unknown", DesiredTransition: { MoveTo: "node-2" } };
      expect(await run(command, { ...plan, ...copyThatBecomes(unknown) })).toEqual(UNREACHABLE);
    });
  },
);

test("job rebalance says why the servers have dropped a move", async () => {
  const move = { AllocID: OLD_ID, Name: RUNNING.Name, FromNodeName: "node-1", NodeName: "node-2", Reason: "spread" };
  const DesiredTransition = { MoveTo: "", MoveFailure: "the new node cannot get app:1: denied" };
  const plan: Routes = { "/v1/jobs/rebalance": () => ({ Moves: [move], Skipped: [] }) };
  expect(
    await run("job rebalance -yes web", { ...plan, ...copyThatBecomes({ ...RUNNING, DesiredTransition }) }),
  ).toEqual({
    code: 1,
    text: expect.stringContaining(
      "web.g[0] stays on node-1 and does not move to node-2, because the new node cannot get app:1: denied",
    ),
  });
});

test.each([
  ["run", UNREACHABLE],
  ["stop", DONE],
])("job restart beside a copy that is unknown already, and is to %s", async (DesiredStatus, expected) => {
  const other = { ...RUNNING, ID: "other", Name: "web.g[1]", ClientStatus: "unknown", DesiredStatus };
  const routes = { ...copyThatBecomes(stopped("complete")), "/v1/job/web/allocations": () => [RUNNING, other] };
  expect(await run("job restart -yes -reschedule web", routes)).toEqual(expected);
});

describe("job promote, when its patience has run out", () => {
  const DEPLOYMENT = { ID: "d", JobID: "web", Namespace: "default", Status: "successful", TaskGroups: {} };
  const WITHOUT_ENGINE = { Status: "ready", Drivers: { docker: { Detected: true, Healthy: false } } };
  const STILL_RUNS = { code: 2, text: expect.stringContaining('1 old allocation(s) of job "web" still run') };
  const REPORTED = { code: 0, text: expect.stringContaining("an older version may still run on node-1") };
  const WITH_WAY_OUT = {
    code: 0,
    text: expect.stringMatching(/may still run on node-1.*node returns.*cluster remove node-1.*\/purge/s),
  };
  const SILENT = { code: 0, text: expect.not.stringMatching(/may still run|does not respond/) };
  afterEach(() => void jest.restoreAllMocks());

  test.each([
    ["is stopping", stopped("running"), "ready", STILL_RUNS],
    ["is stopping on a node that is down", stopped("running"), "down", REPORTED],
    ["is stopping on a node whose engine is away", stopped("running"), "no engine", REPORTED],
    ["is being moved", { ...stopped("running"), DesiredTransition: { Migrate: true } }, "ready", SILENT],
    ["is unknown", stopped("unknown"), "disconnected", REPORTED],
    ["is lost", stopped("lost"), "down", REPORTED],
    ["is lost before its node has reported anything", { ...stopped("lost"), TaskStates: null }, "down", WITH_WAY_OUT],
    ["was lost on a node that has returned", stopped("lost"), "ready", SILENT],
    ["is lost, and has the same version", { ...stopped("lost"), JobVersion: 1 }, "down", SILENT],
  ])("with an old copy that %s", async (_name, copy, Status, expected) => {
    jest.spyOn(Wait.prototype, "hasLasted").mockReturnValue(true);
    const result = await run("job promote web", {
      "/v1/job/web/deployment": () => DEPLOYMENT,
      "/v1/deployment/d": () => DEPLOYMENT,
      [`/v1/node/${NODE_ID}`]: () => ({ ID: NODE_ID, ...(Status === "no engine" ? WITHOUT_ENGINE : { Status }) }),
      "/v1/job/web/allocations": () => [
        { JobVersion: 0, ...copy },
        { ...REPLACEMENT, JobVersion: 1 },
      ],
    });
    expect(result).toEqual(expected);
  });
});

describe("node drain", () => {
  const NODE = { ID: NODE_ID, Name: "node-1", SchedulingEligibility: "ineligible" };
  const draining = (Status: string, Deadline = 1e9) => ({ ...NODE, Status, DrainStrategy: { Deadline } });
  const drained = (Status: string) => ({ ...NODE, Status, DrainStrategy: null, LastDrain: { Status: "complete" } });
  const system = (alloc: object) => ({ ...alloc, Job: { ...JOB, Type: "system" } });
  const unknown = { ...RUNNING, ClientStatus: "unknown" };
  const downAfterTwoLooks = ["ready", "ready", "down"].map(drained);

  const monitor = (nodes: object[], copy: object) =>
    run(`node drain -monitor ${NODE_ID}`, {
      "/v1/nodes": () => [NODE],
      [`/v1/node/${NODE_ID}`]: inTurn(...nodes),
      [`/v1/node/${NODE_ID}/allocations`]: inTurn([copy], [copy], [stopped("complete")]),
    });

  test.each([
    [{ Sticky: true }, null, 1],
    [{ Sticky: true, Migrate: true }, null, 0],
    [{ Sticky: true }, { compose_project: "web" }, 0],
  ])("with the disk %j and the meta %j, it warns %d times of files that stay", async (EphemeralDisk, Meta, count) => {
    const Job = { ...JOB, Meta, TaskGroups: [{ Name: "g", EphemeralDisk }] };
    const { text } = await monitor([draining("ready"), draining("ready"), drained("ready")], { ...RUNNING, Job });
    expect(text.split("web.g[0] has a sticky disk").length - 1).toBe(count);
  });

  test("after a cancellation, it does not count a stopping copy as one that runs", async () => {
    const cancelled = { ...drained("ready"), LastDrain: { Status: "canceled" } };
    const { text } = await monitor([cancelled], stopped("running"));
    expect(text).toContain("0 allocation(s) run there. 1 more had begun to move");
  });

  test("says so if the node is removed meanwhile", async () => {
    const result = await monitor([draining("ready"), undefined], RUNNING);
    expect(result).toEqual({ code: 1, text: expect.stringContaining("was removed during its drain") });
  });

  test("says once why a last copy keeps running", async () => {
    const waiting = { ...RUNNING, DesiredTransition: { DrainWait: "the new node cannot get app:1: denied" } };
    const nextCopy = inTurn<object>(waiting, waiting, stopped("complete"));
    const { text } = await run(`node drain -monitor ${NODE_ID}`, {
      "/v1/nodes": () => [NODE],
      [`/v1/node/${NODE_ID}`]: inTurn<object>(draining("ready"), draining("ready"), drained("ready")),
      [`/v1/node/${NODE_ID}/allocations`]: () => [nextCopy()],
    });
    expect(text.match(/keeps running because the new node cannot get app:1: denied/g)).toHaveLength(1);
  });

  test.each([
    [
      "pending",
      {},
      { code: 2, text: expect.stringContaining('"g" of job "web" is down: it was stopped although no image') },
    ],
    ["running", {}, { code: 0 }],
    ["pending", { MoveTo: "other" }, { code: 0 }],
  ])("a last copy has waited, its replacement is %s, and its marks are %j", async (ClientStatus, marks, expected) => {
    const waiting = { ...RUNNING, DesiredTransition: { DrainWait: "no image" } };
    const nextCopy = inTurn<object>(waiting, { ...stopped("complete"), DesiredTransition: marks });
    const result = await run(`node drain -monitor ${NODE_ID}`, {
      "/v1/nodes": () => [NODE],
      [`/v1/node/${NODE_ID}`]: inTurn<object>(draining("ready"), drained("ready")),
      [`/v1/node/${NODE_ID}/allocations`]: () => [nextCopy()],
      "/v1/allocation/next": () => ({ ...REPLACEMENT, ClientStatus }),
    });
    expect(result).toMatchObject(expected);
  });

  test.each([
    ["a copy that stops", [draining("ready"), drained("ready")], [RUNNING, stopped("complete")], DONE],
    ["a copy that is lost meanwhile", [draining("ready"), drained("down")], [RUNNING, stopped("lost")], UNREACHABLE],
    ["a stopping copy that is lost", downAfterTwoLooks, [stopped("running"), stopped("lost")], UNREACHABLE],
    ["a copy that was lost before", [drained("disconnected")], [stopped("lost")], UNREACHABLE],
    ["a node that was down before", [draining("down"), drained("down")], [RUNNING, stopped("lost")], UNREACHABLE],
    ["a lost copy on a node that has returned", [drained("ready")], [stopped("lost")], DONE],
    ["an unknown copy, and no deadline", [draining("disconnected", 0)], [unknown], UNREACHABLE],
    ["a system job that stays", [draining("disconnected", 0), drained("disconnected")], [system(unknown)], DONE],
  ])("with %s", async (_name, nodes, copies, expected) => {
    const nextCopy = inTurn<object>(...copies);
    const result = await run(`node drain -monitor ${NODE_ID}`, {
      "/v1/nodes": () => [NODE],
      [`/v1/node/${NODE_ID}`]: inTurn<object>(...nodes),
      [`/v1/node/${NODE_ID}/allocations`]: () => [nextCopy()],
    });
    expect(result).toEqual(expected);
  });
});
