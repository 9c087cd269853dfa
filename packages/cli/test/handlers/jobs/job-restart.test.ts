import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { answeredCall } from "../../answered-call.js";

const JOB = { ID: "web", Namespace: "default", TaskGroups: [] };

const allocation = (ClientStatus: string, prestart: string, main: object) => ({
  ID: "11111111-2222-3333-4444-555555555555",
  DesiredStatus: "run",
  ClientStatus,
  TaskStates: { prestart: { State: prestart }, main },
});

test("a restart of all tasks waits until the main task runs again, not only its prestart task", async () => {
  const states = [
    allocation("running", "dead", { State: "running", StartedAt: "2026-01-01T00:00:00Z" }),
    allocation("running", "running", { State: "pending", StartedAt: null }),
    allocation("pending", "dead", { State: "pending", StartedAt: null }),
    allocation("running", "dead", { State: "running", StartedAt: "2026-01-01T00:01:00Z" }),
  ];
  const bodyOf = (path: string) => {
    if (path.startsWith("/v1/allocation/")) return states.shift();
    if (path === "/v1/job/web/allocations") return [states[0]];
    return path === "/v1/jobs" ? [JOB] : JOB;
  };
  const agent: RequestListener = (request, response) => {
    response.writeHead(200, { "x-nomad-index": "1", "content-type": "application/json" });
    response.end(JSON.stringify(bodyOf(request.url!.split("?")[0]!)));
  };
  const { code, err } = await answeredCall(agent, ["job", "restart", "-yes", "-all-tasks", "web"]);
  expect([code, err]).toEqual([0, ""]);
  expect(states).toEqual([]);
});
