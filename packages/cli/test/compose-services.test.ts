import { expect, test } from "@jest/globals";

import { healthPatienceMs } from "../src/handlers/jobs/job-restart.js";
import { composeCall, CRASHING_WORKER, RUNNING_WEB } from "./answered-project.js";

test.each([
  ["worker", /no running allocation of worker to restart\n.*has crashed.*`steppe job logs -task worker shop`/],
  ["idle", /no running allocation of idle to restart\n.*`steppe job scale shop idle 1`/],
])("the restart of %s, which does not run, names the service and what to do", async (service, text) => {
  const { code, out } = await composeCall(`restart ${service}`, [RUNNING_WEB, CRASHING_WORKER]);
  expect([code, out]).toEqual([1, expect.stringMatching(text)]);
});

test("a restart does not blame a crash from before the task's last start", async () => {
  const { worker } = CRASHING_WORKER.TaskStates;
  const TaskStates = { worker: { ...worker, Events: [...worker.Events, { Type: "Started" }] } };
  const { code, out } = await composeCall("restart worker", [RUNNING_WEB, { ...CRASHING_WORKER, TaskStates }]);
  expect([code, out]).toEqual([1, expect.stringMatching(/of worker to restart\n.*`steppe job why shop`/)]);
});

test.each([
  [2, 300_000, 300_000],
  [3, 300_000, 45_000],
  [3, 10_000, 10_000],
])("after %d crashes, a restart with a deadline of %d ms waits for %d ms", (crashes, deadlineMs, expectedMs) => {
  const withRestarts = (Restarts: number) => ({ TaskStates: { web: { Restarts } } });
  expect(healthPatienceMs(withRestarts(7), withRestarts(8 + crashes), deadlineMs)).toBe(expectedMs);
});

test("a restart that ends at one service names those that it has left out", async () => {
  const { code, err } = await composeCall("restart worker web", [RUNNING_WEB, CRASHING_WORKER]);
  expect([code, err]).toEqual([1, "Not restarted either: web\n"]);
});

test.each([
  ["logs", 0],
  ["logs report", 1],
])("%s names the service that has no logs", async (line, code) => {
  expect(await composeCall(line, [])).toMatchObject({
    code,
    err: "The service report has no logs: it has not run yet\n",
  });
});
