import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "@jest/globals";

import { answeredCall } from "./answered-call.js";

const ID = "11111111-2222-3333-4444-555555555555";
const directory = mkdtempSync(join(tmpdir(), "steppe-job-region-"));
const asked: string[] = [];

afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** An agent whose evaluations are done at once. */
const agent: RequestListener = (request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? "", "http://localhost");
  asked.push(`${pathname} ${searchParams.get("region")} ${searchParams.get("namespace")}`);
  const evaluation = { ID, EvalID: ID, Status: "complete", TriggeredBy: "job-register", JobID: "web", Warnings: "" };
  response.setHeader("content-type", "application/json");
  const job = { Namespace: "shop", Type: "service", TaskGroups: [] };
  response.end(JSON.stringify(pathname.endsWith("/allocations") ? [] : { ...job, ...evaluation }));
};

test("a job is followed in the region and the namespace that its file names", async () => {
  const file = join(directory, "web.json");
  writeFileSync(file, JSON.stringify({ ID: "web", Region: "eu", Namespace: "shop" }));
  const { code, err } = await answeredCall(agent, ["job", "run", file]);
  expect([code, err]).toEqual([0, ""]);
  expect(asked).toContain(`/v1/evaluation/${ID} eu shop`);
  expect(asked.filter((one) => !one.endsWith(" eu shop"))).toEqual([]);
});
