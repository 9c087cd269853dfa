import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { Progress } from "../../../src/handlers/compose/progress.js";
import { answeredCall } from "../../answered-call.js";

const ID = "11111111-2222-3333-4444-555555555555";
const METRIC = { CoalescedFailures: 0, ConstraintFiltered: { "missing drivers": 1 } };
const EVALUATION = { ID, Status: "complete", JobID: "web", Namespace: "default", FailedTGAllocs: { g: METRIC } };
const JOB = { ID: "web", NodePool: "default", TaskGroups: [{ Name: "g", Tasks: [{ Driver: "docker" }] }] };
const STOPPED = { Detected: true, Healthy: false };
const NODE = { Name: "node-1", Status: "ready", NodePool: "default", Drivers: { docker: STOPPED } };
const ADVICE =
  "The container engine docker does not respond on node-1: start it there, as with `systemctl start docker`";

/** What a command prints of the evaluation. Without `nodes`, its token may not read them. */
async function monitor(nodes?: object[]): Promise<string> {
  const routes = { "/v1/evaluations": [EVALUATION], [`/v1/evaluation/${ID}`]: EVALUATION, "/v1/job/web": JOB };
  const agent: RequestListener = ({ url }, response) => {
    const path = url.replace(/\?.*/, "");
    const body = path === "/v1/nodes" ? nodes : (routes[path] ?? []);
    if (body === undefined) response.writeHead(403).end("Permission denied");
    else response.setHeader("Content-Type", "application/json").end(JSON.stringify(body));
  };
  const { code, out, err } = await answeredCall(agent, ["eval", "status", "-monitor", ID], 160);
  expect([code, err]).toEqual([2, ""]);
  expect(out).toContain('Constraint "missing drivers": 1 nodes excluded by filter');
  return out;
}

test("a placement failure names the node whose engine has stopped", async () => {
  expect(await monitor([NODE])).toContain(ADVICE);
});

test.each([
  ["a node that never had the engine", [{ ...NODE, Drivers: { docker: { Detected: false, Healthy: false } } }]],
  ["an engine that the group does not use", [{ ...NODE, Drivers: { podman: STOPPED } }]],
  ["a node of another pool", [{ ...NODE, NodePool: "other" }]],
  ["a node that is disconnected", [{ ...NODE, Status: "disconnected" }]],
  ["a token that may not read nodes", undefined],
])("there is no such advice for %s", async (_name, nodes) => {
  expect(await monitor(nodes)).not.toContain("container engine");
});

test("the release of a Compose project gives the advice once", async () => {
  const lines: string[] = [];
  const api = { request: (name: string) => Promise.resolve(name === "getJob" ? JOB : [NODE]) };
  const progress = new Progress({ api, out: { line: (text: string) => lines.push(text) } });
  const note = { kind: "obstacles", evaluation: EVALUATION, groups: ["g"] };
  await progress.print(note);
  await progress.print(note);
  expect(lines).toEqual([expect.stringContaining("g: no node yet"), expect.stringContaining(ADVICE)]);
});
