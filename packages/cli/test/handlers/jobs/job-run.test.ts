import { mkdtempSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect, jest, test } from "@jest/globals";

import { Wait } from "../../../src/waiting/wait.js";
import { answeredCall } from "../../answered-call.js";

const ID = "11111111-2222-3333-4444-555555555555";
const refusal = (holder: string): string =>
  `port 22 is already in use on this node: ${holder} listens on TCP 0.0.0.0:22`;
const PROGRAM = refusal("a program of the machine");

const allocation = (ClientStatus: string, DisplayMessage?: string): object => ({
  ID,
  NodeID: ID,
  NodeName: "n1",
  TaskGroup: "g",
  Name: "git.g[0]",
  JobVersion: 1,
  DesiredStatus: "run",
  ClientStatus,
  TaskStates: { t: { Events: DisplayMessage ? [{ Type: "Setup Failure", DisplayMessage }] : [] } },
});

/** Runs a job with a static port. Each read of its allocation gets the next of `states`, and at the end the last. */
function run(mode: string, states: object[], { DeploymentID = "", isRepeated = false, Type = "service" } = {}) {
  const file = join(mkdtempSync(join(tmpdir(), "steppe-job-")), "job.json");
  const Networks = [{ Mode: mode, ReservedPorts: [{ Label: "ssh", Value: 22 }] }];
  const TaskGroups = [{ Name: "g", Networks, Tasks: [{ Name: "t", Driver: "exec" }] }];
  writeFileSync(file, JSON.stringify({ Job: { ID: "git", TaskGroups } }));
  const next = () => [states.length > 1 ? states.shift() : states[0]];
  const responses: Record<string, () => unknown> = {
    [`/v1/evaluation/${ID}`]: () => ({
      ID,
      JobID: "git",
      Namespace: "default",
      Type,
      Status: "complete",
      DeploymentID,
      CreateIndex: 1,
    }),
    [`/v1/evaluation/${ID}/allocations`]: () => (isRepeated ? [] : [PENDING]),
    "/v1/job/git": () => ({ ID: "git", Type, Version: 1, TaskGroups: [{ Name: "g", Count: 1 }] }),
    "/v1/job/git/allocations": next,
    [`/v1/deployment/${ID}`]: () => ({
      ID,
      JobID: "git",
      Namespace: "default",
      Status: "running",
      TaskGroups: { g: { UnhealthyAllocs: 0 } },
    }),
    [`/v1/deployment/allocations/${ID}`]: next,
  };
  const agent: RequestListener = (request, response) => {
    const data = responses[request.url.split("?")[0]]?.() ?? { EvalID: ID, Warnings: "" };
    response.setHeader("x-nomad-index", "1").setHeader("content-type", "application/json").end(JSON.stringify(data));
  };
  return answeredCall(agent, ["job", "run", "-json", file]);
}

const PENDING = allocation("pending");

test.each([
  ["without a deployment", [PENDING, PENDING, allocation("failed", PROGRAM)], ""],
  ["that retries on its node", [PENDING, allocation("pending", PROGRAM)], ID],
  ["in a later step of its deployment", [allocation("running"), allocation("failed", PROGRAM)], ID],
])("a job %s fails at once for a port that a program has", async (_, states, deployment) => {
  const { code, out } = await run("bridge", states, { DeploymentID: deployment });
  expect(out).toContain(`Task "t" cannot start on n1: ${PROGRAM}`);
  expect(code).toBe(1);
});

test.each([
  ["fails again for the refused port", {}, 1],
  ["ignores the refusal of an earlier version", { JobVersion: 0 }, 0],
  ["ignores a refusal whose allocation was replaced", { NextAllocation: ID }, 0],
])("a repeated command, which places nothing, %s", async (_, fields, code) => {
  const earlier = { ...allocation("failed", PROGRAM), ...fields };
  expect((await run("bridge", [earlier, allocation("running")], { isRepeated: true })).code).toBe(code);
});

test("the port of an allocation that is stopping is no failure", async () => {
  const states = [PENDING, allocation("pending", refusal("another allocation")), allocation("running")];
  expect([(await run("bridge", states)).code, states.length]).toEqual([0, 1]);
});

const BATCH = { Type: "batch" };

test("the command does not wait for a batch job that publishes no port", async () => {
  const states = [PENDING, PENDING];
  expect([(await run("host", states, BATCH)).code, states]).toEqual([0, [PENDING, PENDING]]);
});

test("a refusal after a slow stop of the previous allocation is awaited, also for a batch job", async () => {
  const { code, out } = await run("bridge", [PENDING, PENDING, PENDING, allocation("failed", PROGRAM)], BATCH);
  expect([code, out]).toEqual([1, expect.stringContaining(PROGRAM)]);
});

afterEach(() => void jest.restoreAllMocks());

test.each(["service", "batch"])("a %s job that does not come to its ports is no success", async (Type) => {
  jest.spyOn(Wait.prototype, "hasLasted").mockReturnValue(true);
  const { code, out } = await run("bridge", [PENDING], { Type });
  expect([code, out]).toEqual([2, expect.stringContaining("steppe job why git")]);
});

test.each([
  ["has its ports and waits for a template", [{ Type: "Template" }]],
  ["has run and restarts", [{ Type: "Started" }, { Type: "Restarting" }]],
])("a batch task that %s does not hold up the command", async (_, Events) => {
  expect((await run("bridge", [{ ...PENDING, TaskStates: { t: { Events } } }], BATCH)).code).toBe(0);
});
