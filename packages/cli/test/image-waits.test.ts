// What a release without a deployment reports while its old copies stay for the images.
import type { RequestListener } from "node:http";

import { expect, test } from "@jest/globals";

import { answeredCall } from "./answered-call.js";

const JOB = {
  ID: "web",
  Namespace: "default",
  Type: "system",
  Version: 1,
  JobModifyIndex: 10,
  TaskGroups: [{ Name: "g", Count: 1, Tasks: [] }],
};
const COPY = { ID: "a", TaskGroup: "g", JobVersion: 0, DesiredStatus: "run", ClientStatus: "running" };
const PULLING = { TaskGroup: "g", NodeID: "99999999-2222", IsPulling: true, Failure: "" };
const FAILED = { ...PULLING, IsPulling: false, Failure: "the node cannot get app:2: denied" };

const EVALUATION = { ID: "e", Status: "complete", JobID: "web", Namespace: "default", Type: "system", CreateIndex: 10 };

const evaluationWith = (SnapshotIndex: number, wait?: object) => ({
  ...EVALUATION,
  SnapshotIndex,
  AwaitedImages: wait && [wait],
});

/** The scheduler records each of `waits` in turn, one for each read of the job's evaluations. */
async function run(waits: (object | undefined)[], job = JOB): Promise<{ code: number; text: string }> {
  const evaluations = [evaluationWith(10, PULLING)];
  const routes: Record<string, () => unknown> = {
    "/v1/jobs": () => [JOB],
    "/v1/job/web": () => job,
    "/v1/job/web/evaluate": () => ({ EvalID: "e" }),
    "/v1/job/web/deployment": () => null,
    "/v1/job/web/allocations": () => [COPY],
    "/v1/evaluation/e": () => evaluations[0],
    "/v1/job/web/evaluations": () => {
      if (waits.length > 0) evaluations.push(evaluationWith(10 + evaluations.length, waits.shift()));
      return evaluations;
    },
  };
  const agent: RequestListener = ({ url = "" }, response) => {
    response.writeHead(200, { "Content-Type": "application/json" });
    response.end(JSON.stringify((routes[url.replace(/\?.*/, "")] ?? (() => []))()));
  };
  const { code, out, err } = await answeredCall(agent, ["job", "eval", "-force-reschedule", "web"], 160);
  return { code, text: out + err };
}

test("a failed pull is a failure, although the old copies serve", async () => {
  const { code, text } = await run([PULLING, FAILED]);
  expect(text).toContain('Version 1 of job "web" was not released on every node: group g on node 99999999 keeps');
  expect(text).toContain(FAILED.Failure);
  expect(code).toBe(1);
});

test("an earlier failure does not end the wait for a retry", async () => {
  const waits = [{ ...FAILED, IsPulling: true }, undefined];
  expect([(await run(waits)).code, waits]).toEqual([0, []]);
});

test("another version that ends the wait is not this command's success", async () => {
  const { code, text } = await run([undefined], { ...JOB, Version: 2, JobModifyIndex: 11 });
  expect([code, text]).toEqual([1, expect.stringContaining("was stopped or changed")]);
});
