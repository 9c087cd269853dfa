import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { findNode } from "../src/handlers/compose/storage.js";
import { answeredCall } from "./answered-call.js";

const JOB = { ID: "web", Namespace: "default", Stop: true };

test.each([
  ["running complete", 0],
  ["running lost", 2],
  ["running running lost", 2],
  ["running unknown", 2],
  ["lost", 0],
])("job stop of a copy that is %s exits with %d", async (all, code) => {
  const statuses = all.split(" ");
  const nextStatus = () => (statuses.length > 1 ? statuses.shift() : statuses[0]);
  const respond = (method: string, path: string): unknown => {
    if (method === "DELETE") return { EvalID: "e" };
    if (path === "/v1/job/web/allocations")
      return [{ ID: "a", Name: "web.g[0]", DesiredStatus: "stop", ClientStatus: nextStatus() }];
    return { "/v1/jobs": [JOB], "/v1/job/web": JOB, "/v1/evaluation/e": { ID: "e", Status: "complete" } }[path] ?? [];
  };
  const agent: RequestListener = ({ method, url }, response) => {
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(respond(method, url.replace(/\?.*/, ""))));
  };
  const result = await answeredCall(agent, ["job", "stop", "web"], 160);
  expect([result.code, result.err, result.out.includes("web.g[0] may still run")]).toEqual([code, "", code === 2]);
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
