import { mkdtempSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { answeredCall } from "./answered-call.js";

type Reply = (response: ServerResponse) => unknown;

const json =
  (body: object): Reply =>
  (response) =>
    response.writeHead(200, { "x-nomad-index": "1", "content-type": "application/json" }).end(JSON.stringify(body));
const hangUp: Reply = (response) => response.destroy();
const status =
  (code: number, text: string): Reply =>
  (response) =>
    response.writeHead(code).end(text);

const JOB = { ID: "once", Type: "batch", Version: 0, JobModifyIndex: 1, Status: "dead", TaskGroups: [{ Count: 1 }] };
const DONE = { ID: "a", Name: "once.g[0]", JobVersion: 0, DesiredStatus: "run", ClientStatus: "complete" };
const EVALUATED = [json({ Status: "complete", JobID: "once", Namespace: "default" }), json([])];

/** Runs `job run -wait`. The agent accepts the job, and answers the further requests in this order. */
function runAndWait(replies: Reply[]) {
  const file = join(mkdtempSync(join(tmpdir(), "job-")), "once.json");
  writeFileSync(file, JSON.stringify({ Job: JOB }));
  const left = [json({ EvalID: "e", JobModifyIndex: 1, Warnings: "" }), ...replies];
  return answeredCall((_, response) => void (left.shift() ?? json({}))(response), ["job", "run", "-wait", file]);
}

test("a restart of the server and an election do not fail a job that succeeds", async () => {
  const election = status(500, "No cluster leader");
  const { code, out, err } = await runAndWait([hangUp, ...EVALUATED, election, json(JOB), json([DONE])]);
  expect([code, out]).toEqual([0, expect.stringContaining('Job "once" is complete')]);
  expect(err).toMatch(/^Retrying.*socket hang up.*\nRetrying.*No cluster leader/);
});

test("a purge is reported, and not retried", async () => {
  const { code, out, err } = await runAndWait([...EVALUATED, status(404, "job not found")]);
  expect([code, err, out]).toEqual([1, "", expect.stringContaining("was stopped or changed before it finished")]);
});

test("work that ran out of time fails with that reason", async () => {
  const ClientDescription = "Allocation exceeded max_run_duration";
  const { code, out } = await runAndWait([...EVALUATED, json(JOB), json([{ ...DONE, ClientDescription }])]);
  expect([code, out]).toEqual([1, expect.stringContaining("exceeded max_run_duration")]);
});
