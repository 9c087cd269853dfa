import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "@jest/globals";

import { answeredCall } from "../../answered-call.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-regions-"));
afterAll(() => rmSync(directory, { recursive: true }));

const REGIONS = ["east", "west"];
const JOB = {
  ID: "web",
  Namespace: "default",
  Type: "service",
  Version: 1,
  JobModifyIndex: 5,
  Status: "running",
  Multiregion: { Regions: REGIONS.map((Name) => ({ Name })) },
  TaskGroups: [{ Name: "g", Count: 1, Tasks: [{ Name: "t", Driver: "docker", Config: { image: "app" } }] }],
};
const OWN = { JobID: "web", Namespace: "default", JobVersion: 1, CreateIndex: 6 };
const FALLBACK = { Type: "Driver", DriverMessage: "refused. The image that the node has is used, and may be outdated" };

test.each([
  ["no region", 0],
  ["west", 1],
])("`job run` of a multiregion job that starts an older `latest` in %s exits with %i", async (outdatedIn, code) => {
  const respond = ({ pathname, searchParams }: URL): unknown => {
    const Events = searchParams.get("region") === outdatedIn ? [FALLBACK] : [];
    const copy = {
      ...OWN,
      ID: "a",
      Name: "web.g[0]",
      TaskGroup: "g",
      DesiredStatus: "run",
      ClientStatus: "running",
      DeploymentStatus: { Healthy: true },
      TaskStates: { t: { State: "running", Restarts: 0, Events } },
    };
    return {
      "/v1/jobs": { EvalID: "e", Regions: REGIONS.map((Region) => ({ Region, EvalID: "e", Error: "" })) },
      "/v1/evaluation/e": { ...OWN, ID: "e", Type: "service", Status: "complete", DeploymentID: "d" },
      "/v1/deployment/d": { ...OWN, ID: "d", Status: "successful", StatusDescription: "", TaskGroups: {} },
      "/v1/job/web": JOB,
      "/v1/job/web/allocations": [copy],
    }[pathname];
  };
  const agent: RequestListener = ({ url = "" }, response) => {
    response.writeHead(200, { "x-nomad-index": "1", "content-type": "application/json" });
    response.end(JSON.stringify(respond(new URL(url, "http://agent")) ?? []));
  };
  const file = join(directory, "web.json");
  writeFileSync(file, JSON.stringify({ Job: JOB }));
  const shown = await answeredCall(agent, ["job", "run"], 300, ["-json", file]);
  expect([shown.code, shown.err, shown.out.includes("has not got its image")]).toEqual([code, "", code === 1]);
});
