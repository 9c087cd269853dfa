import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { answeredCall } from "./answered-call.js";

const ID = "11111111-2222-3333-4444-555555555555";
const canary = (DesiredStatus: string, Healthy: boolean | null) => ({
  TaskGroup: "web",
  DesiredStatus,
  ClientStatus: "running",
  DeploymentStatus: { Canary: true, Healthy },
});

test("a canary that a drain has stopped does not count as ready for a promotion", async () => {
  const web = { DesiredCanaries: 1, DesiredTotal: 2, PlacedAllocs: 2, HealthyAllocs: 1, UnhealthyAllocs: 0 };
  const deployment = { ID, JobID: "site", Namespace: "default", Status: "running", TaskGroups: { web } };
  let [index, reads] = [0, 0];
  const agent: RequestListener = ({ url = "" }, response) => {
    const isList = url.startsWith("/v1/deployment/allocations/");
    const rows = isList ? [canary("stop", true), canary("run", ++reads >= 3 || null)] : [deployment];
    response.setHeader("Content-Type", "application/json").setHeader("X-Nomad-Index", ++index);
    response.end(JSON.stringify(url.startsWith(`/v1/deployment/${ID}`) ? deployment : rows));
  };
  const { code, out } = await answeredCall(agent, ["deployment", "status", "-monitor", ID]);
  expect([code, out, reads]).toEqual([0, expect.stringContaining("Canaries are healthy"), 3]);
});
