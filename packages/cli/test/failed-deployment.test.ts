import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { retryAdvice } from "../src/waiting/jobs.js";
import { answeredCall } from "./answered-call.js";

const ID = "11111111-2222-3333-4444-555555555555";

test.each([
  ["rolling back to job version 0", true],
  ["not rolling back to stable job version 0 as current job has same specification", false],
  ["no stable job version to auto revert to", false],
])("after `%s`, a failed deployment announces a revert: %s", async (outcome, isAnnounced) => {
  const StatusDescription = `Failed due to progress deadline - ${outcome}`;
  const deployment = { ID, JobID: "web", Namespace: "default", JobVersion: 1, Status: "failed", TaskGroups: {} };
  const row = { ...deployment, StatusDescription };
  const respond: RequestListener = ({ url = "" }, response) =>
    response
      .setHeader("Content-Type", "application/json")
      .end(JSON.stringify(url.startsWith(`/v1/deployment/${ID}`) ? row : []));
  const { code, out, err } = await answeredCall(respond, ["deployment", "status", "-monitor", ID]);
  expect([code, out + err]).toEqual([1, expect.stringContaining('Version 1 of job "web" has failed')]);
  expect((out + err).includes("The version before it returns")).toBe(isAnnounced);
});

test("a failed pull is the cause, and not a copy of another group that is still starting", async () => {
  const StatusDescription = "Failed before it replaced an old copy of group api: the new node cannot get api:typo";
  const own = { JobID: "web", Namespace: "default", JobVersion: 1 };
  const row = { ...own, ID, Status: "failed", StatusDescription, TaskGroups: {} };
  const copy = { ...own, ID: "a", Name: "web.web[0]", DesiredStatus: "run", ClientStatus: "pending" };
  const respond: RequestListener = ({ url = "" }, response) =>
    response
      .setHeader("Content-Type", "application/json")
      .end(JSON.stringify(url.includes("/allocations") ? [copy] : url.includes(ID) ? row : []));
  const { out, err } = await answeredCall(respond, ["deployment", "status", "-monitor", ID], 200);
  expect(out + err).toContain(`has failed: ${StatusDescription}`);
});

test("a failed deployment names the counts that its revert changes", async () => {
  const StatusDescription = "db keeps crashing - rolling back to the services that ran before";
  const row = { ID, JobID: "web", Namespace: "default", JobVersion: 1, Status: "failed", TaskGroups: {} };
  const version = (Version: number, Count: number) => ({
    Version,
    TaskGroups: [
      { Name: "db", Count },
      { Name: "web", Count: 2 },
    ],
  });
  const responses = {
    [`/v1/deployment/${ID}`]: { ...row, StatusDescription },
    "/v1/job/web/versions": { Versions: [version(2, 0), version(1, 1), version(0, 0)] },
  };
  const respond: RequestListener = ({ url = "" }, response) =>
    response.setHeader("Content-Type", "application/json").end(JSON.stringify(responses[url.split("?")[0]] ?? []));
  const { out, err } = await answeredCall(respond, ["deployment", "status", "-monitor", ID], 200);
  expect(out + err).toContain("The version before it returns, with a count of 0 for db:");
});

test.each([
  ["running", false],
  ["failed", false],
  ["running", true],
  ["failed", true],
])("the advice replaces the only copy, which is %s (several regions: %s)", async (ClientStatus, IsMultiregion) => {
  const own = { JobID: "web", Namespace: "shop", JobVersion: 1 };
  const row = { ...own, ID, Status: "failed", StatusDescription: "", IsMultiregion, TaskGroups: {} };
  const copy = { ...own, ID: "a", DesiredStatus: "run", ClientStatus, DeploymentStatus: { Healthy: false } };
  const responseTo = (url: string) => (url.includes("/allocations") ? [copy] : url.includes(ID) ? row : []);
  const respond: RequestListener = ({ url = "" }, response) =>
    response.setHeader("Content-Type", "application/json").end(JSON.stringify(responseTo(url)));
  const { out, err } = await answeredCall(respond, ["deployment", "status", "-monitor", ID], 200);
  expect(out + err).toContain("the same file to try again");
});

test.each([
  ["running", "`steppe alloc stop -namespace=shop a`"],
  ["pending", "`steppe alloc stop -namespace=shop a`"],
  ["failed", "`steppe job eval -force-reschedule -namespace=shop web`"],
])("where older servers try no release again, the advice replaces a copy that is %s", (ClientStatus, advice) => {
  const copy = { ID: "a", JobVersion: 1, DesiredStatus: "run", ClientStatus };
  expect(retryAdvice({ ID: "web", Namespace: "shop" }, 1, [copy], false, copy)).toContain(advice);
});
