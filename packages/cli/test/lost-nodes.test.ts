import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { findNode } from "../src/handlers/compose/storage.js";
import { answeredCall } from "./answered-call.js";

const JOB = { ID: "web", Namespace: "default", Stop: true };
const COPY = { ID: "a", Name: "web.g[0]", NodeID: "n", TaskGroup: "g", DesiredStatus: "stop" };
const DOWN = { Status: "down", StatusUpdatedAt: Date.now() / 1000 - 600 };

/** Runs `job stop web` against an agent with these responses. A function is called, and a number is a status. */
function stop(responses: Record<string, unknown>) {
  const all = {
    "/v1/jobs": [JOB],
    "/v1/job/web": JOB,
    "/v1/evaluation/e": { ID: "e", Status: "complete" },
    "/v1/job/web/allocations": [{ ...COPY, ClientStatus: "lost" }],
    "/v1/allocation/a": lostCopy(),
    "/v1/node/n": DOWN,
    ...responses,
  };
  const agent: RequestListener = ({ method, url }, response) => {
    const found = method === "DELETE" ? { EvalID: "e" } : (all[url.replace(/\?.*/, "")] ?? []);
    if (typeof found === "number") response.statusCode = found;
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(typeof found === "function" ? found() : found));
  };
  return answeredCall(agent, ["job", "stop", "web"], 160);
}

function lostCopy(StopOnClientAfter: number | null = null) {
  const Job = { TaskGroups: [{ Name: "g", Disconnect: { StopOnClientAfter } }] };
  return { ...COPY, ClientStatus: "lost", ModifyTime: DOWN.StatusUpdatedAt * 1e9, Job };
}

test.each([
  ["running complete", 0],
  ["running lost", 2],
  ["running running lost", 2],
  ["running unknown", 2],
  ["lost", 2],
])("job stop of a copy that is %s exits with %d", async (all, code) => {
  const statuses = all.split(" ");
  const nextStatus = () => (statuses.length > 1 ? statuses.shift() : statuses[0]);
  const result = await stop({ "/v1/job/web/allocations": () => [{ ...COPY, ClientStatus: nextStatus() }] });
  expect([result.code, result.err, result.out.includes("web.g[0] may still run")]).toEqual([code, "", code === 2]);
});

test.each([
  ["its node is disconnected", 2, { "/v1/node/n": { ...DOWN, Status: "disconnected" } }],
  ["its node has returned", 0, { "/v1/node/n": { ...DOWN, Status: "ready" } }],
  ["its node was removed", 0, { "/v1/node/n": 404 }],
  ["the token cannot read its node", 2, { "/v1/node/n": 403 }],
  ["stop_on_client_after has passed", 0, { "/v1/allocation/a": lostCopy(60e9) }],
  ["stop_on_client_after has not passed", 2, { "/v1/allocation/a": lostCopy(3600e9) }],
  ["stop_on_client_after is 0, which means never", 2, { "/v1/allocation/a": lostCopy(0) }],
])("job stop of a lost copy, if %s, exits with %d", async (_name, code, responses) => {
  const { code: actual, out } = await stop(responses);
  expect([actual, out.includes("web.g[0] may still run")]).toEqual([code, code === 2]);
});

test.each([
  ["removed", 0, false],
  ["ready", 0, false],
  ["down", 2, false],
  [undefined, 2, true],
])(
  "job stop without node read, if the servers report the node as %s, exits with %d",
  async (NodeStatus, code, warns) => {
    const result = await stop({ "/v1/node/n": 403, "/v1/allocation/a": { ...lostCopy(), NodeStatus } });
    expect([result.code, result.err.includes("the token cannot read nodes")]).toEqual([code, warns]);
  },
);

test("job stop of a project counts the lost copy of a batch job that is dead already", async () => {
  const Meta = { compose_project: "web" };
  const { code, out } = await stop({
    "/v1/jobs": [JOB, { ...JOB, ID: "web-migrate", Status: "dead" }].map((job) => ({ ...job, Meta })),
    "/v1/job/web/allocations": [],
    "/v1/job/web-migrate/allocations": [lostCopy()],
  });
  expect([code, out]).toEqual([2, expect.stringContaining("may still run")]);
});

test.each([
  [[{ ID: "other" }], [expect.stringMatching(/backup restore.*volume delete -type host v1/)]],
  [[{ ID: "own" }], []],
  [[], []],
])("a release says what to do only if its volume's node is known to be gone: %j", async (nodes, expected) => {
  const notes: string[] = [];
  const invocation = { flags: { text: () => undefined }, note: (text: string) => notes.push(text) };
  const project = { invocation, state: {}, volumes: [{ ID: "v1", Name: "data", NodeID: "own" }] };
  await findNode(project, { services: ["db"], volumes: ["data"], externalVolumes: [] }, nodes);
  expect(notes).toEqual(expected);
});

test.each([
  ["own", "steppe volume move"],
  ["other", "steppe backup restore"],
])("-node for a volume on another node, in a cluster with the node %s, advises %s", async (ID, advice) => {
  const invocation = { flags: { text: () => "99999999-2222-3333-4444-555555555555" }, note: () => undefined };
  const project = { invocation, state: {}, volumes: [{ ID: "v1", Name: "data", NodeID: "own" }] };
  const storage = { services: ["db"], volumes: ["data"], externalVolumes: [] };
  await expect(findNode(project, storage, [{ ID }])).rejects.toThrow(advice);
});
