import { mkdtempSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, jest, test } from "@jest/globals";

import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { awaitPortClaims } from "../../../src/handlers/deployments/start-failures.js";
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
  JobVersion: 1,
  DesiredStatus: "run",
  ClientStatus,
  TaskStates: { t: { Events: DisplayMessage ? [{ Type: "Setup Failure", DisplayMessage }] : [] } },
});

/** Runs a job with a static port. Each read of its allocation gets the next of `states`. */
function run(mode: string, states: object[], DeploymentID = "", isRepeated = false) {
  const file = join(mkdtempSync(join(tmpdir(), "steppe-job-")), "job.json");
  const Networks = [{ Mode: mode, ReservedPorts: [{ Label: "ssh", Value: 22 }] }];
  const TaskGroups = [{ Name: "g", Networks, Tasks: [{ Name: "t", Driver: "exec" }] }];
  writeFileSync(file, JSON.stringify({ Job: { ID: "git", TaskGroups } }));
  const responses: Record<string, () => unknown> = {
    [`/v1/evaluation/${ID}`]: () => ({ ID, JobID: "git", Status: "complete", DeploymentID }),
    [`/v1/evaluation/${ID}/allocations`]: () => (isRepeated ? [] : [states.shift()]),
    "/v1/job/git": () => ({ Version: 1 }),
    "/v1/job/git/allocations": () => [states.shift()],
    [`/v1/deployment/${ID}`]: () => ({ ID, Status: "running", TaskGroups: { g: { UnhealthyAllocs: 1 } } }),
    [`/v1/deployment/allocations/${ID}`]: () => [allocation("failed", PROGRAM)],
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
  ["in a later step of its deployment", [PENDING, allocation("running")], ID],
])("a job %s fails at once for a port that a program has", async (_, states, deployment) => {
  const { code, out } = await run("bridge", states, deployment);
  expect(out).toContain(`Task "t" cannot start on n1: ${PROGRAM}`);
  expect(code).toBe(1);
});

test.each([
  ["fails again for the refused port", {}, 1],
  ["ignores the refusal of an earlier version", { JobVersion: 0 }, 0],
  ["ignores a refusal whose allocation was replaced", { NextAllocation: ID }, 0],
])("a repeated command, which places nothing, %s", async (_, fields, code) => {
  expect((await run("bridge", [{ ...allocation("failed", PROGRAM), ...fields }], "", true)).code).toBe(code);
});

test("the port of an allocation that is stopping is no failure", async () => {
  const states = [PENDING, allocation("pending", refusal("another allocation")), allocation("running")];
  expect([(await run("bridge", states)).code, states]).toEqual([0, []]);
});

test("the command does not wait for a job that publishes no port", async () => {
  const states = [PENDING, PENDING];
  expect([(await run("host", states)).code, states]).toEqual([0, [PENDING]]);
});

/** Waits for the ports of an allocation whose state is a function of the seconds that have passed. */
async function claims(stateAt: (seconds: number) => object, DeploymentID = "") {
  const clock = new ManualClock();
  const startMs = clock.monotonicMs();
  const seconds = () => (clock.monotonicMs() - startMs) / 1000;
  const request = (endpoint: string) => {
    if (endpoint === "getJob") return Promise.resolve({ Version: 1 });
    setImmediate(() => clock.advance(1000));
    return Promise.resolve([stateAt(seconds())]);
  };
  const onDelay = jest.fn();
  const result = await awaitPortClaims({ api: { request } }, { ID, DeploymentID }, onDelay, clock);
  return { ...result, seconds: seconds(), delays: onDelay.mock.calls.length };
}

test("without a deployment, a refusal after a slow stop of the previous allocation is awaited", async () => {
  const result = await claims((seconds) => (seconds < 40 ? PENDING : allocation("failed", PROGRAM)));
  expect(result).toMatchObject({ refusals: [expect.stringContaining(PROGRAM)], seconds: 40, delays: 1 });
});

test("an allocation that does not come to its ports is no success, unless a deployment goes on", async () => {
  expect(await claims(() => PENDING)).toMatchObject({ undecided: [ID], seconds: 300 });
  expect(await claims(() => PENDING, ID)).toMatchObject({ undecided: [], seconds: 5, delays: 0 });
});

test("a task that has its ports and waits for a template does not hold up the command", async () => {
  const waiting = { ...PENDING, TaskStates: { t: { Events: [{ Type: "Template" }] } } };
  expect(await claims(() => waiting)).toEqual({ refusals: [], undecided: [], seconds: 0, delays: 0 });
});

test("a task that has run and restarts does not hold up the command", async () => {
  const restarting = { ...PENDING, TaskStates: { t: { Events: [{ Type: "Started" }, { Type: "Restarting" }] } } };
  expect(await claims(() => restarting)).toEqual({ refusals: [], undecided: [], seconds: 0, delays: 0 });
});
