import { expect, test } from "@jest/globals";

import { composeCall, copyOf, CRASHING_WORKER, RUNNING_WEB, STARTED_AT as StartedAt } from "./answered-project.js";

test.each([
  ["stopped", "exited", "complete", { State: "dead", StartedAt }, ["Started", "Node Rebooted", "Killed"]],
  ["stopped", "exited", "complete", { State: "dead", StartedAt }, [1, "Started", "Node Rebooted", "Killed"]],
  ["restarting", "restarting", "pending", { State: "pending", StartedAt }, ["Started", "Node Rebooted"]],
  ["not started", "created", "pending", { State: "pending" }, ["Received"]],
  ["failed", "dead", "failed", { State: "dead" }, ["Driver Failure"]],
  ["exited (0)", "exited", "pending", { State: "pending", StartedAt }, ["Started", 0]],
  ["exited (1), 2 restarts", "restarting", "pending", { State: "pending", StartedAt, Restarts: 2 }, [1, "Restarting"]],
  ["node is down", "dead", "unknown", { State: "running", StartedAt }, ["Started"]],
])("a copy is shown as %s, with the state %s (%#)", async (Status, State, clientStatus, task, events) => {
  const { out } = await composeCall("ps -a -json web", [copyOf("web", clientStatus, task, ...events)]);
  expect(JSON.parse(out).at(-1)).toMatchObject({ Name: "web-1", Status, State });
});

const ENDED = copyOf("idle", "complete", { State: "dead", StartedAt }, "Started", 0);
const ps = (flags: string) => composeCall(`ps ${flags}`, [RUNNING_WEB, CRASHING_WORKER, ENDED]);

test.each([
  ["--services", "web\nworker\n"],
  ["--services -a", "idle\nweb\nworker\n"],
  ["--services --status running", "web\n"],
  ["--services --status exited --status restarting", "idle\nworker\n"],
  ["-q --status paused", ""],
])("ps %s prints %j", async (flags, out) => {
  expect(await ps(flags)).toEqual({ code: 0, out, err: "" });
});

test("--format json prints a line for each copy, and --format table is the default", async () => {
  const lines = (await ps("--format json")).out.trimEnd().split("\n");
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([
    { ID: "web-id", Name: "web-1", Project: "shop", Service: "web", State: "running", Health: "healthy", ExitCode: 0 },
    { Service: "worker", State: "restarting", Health: "", ExitCode: 3 },
  ]);
  expect(await ps("--format table")).toEqual(await ps(""));
});

test.each([
  ["--format {{.Name}}", "needs table or json (-t takes a template)"],
  ["--status up", "needs one of paused, restarting"],
])("ps %s is refused", async (flags, text) => {
  expect(await ps(flags)).toMatchObject({ code: 1, err: expect.stringContaining(text) });
});

const LOST = { ...copyOf("worker", "lost", { State: "running", StartedAt }), DesiredStatus: "stop", NodeID: "n1" };

test.each([
  ["", "down", /^worker-1 .*node is down/],
  ["-a", "down", /^worker-1 .*node is down/],
  ["", "ready", /^worker .*not running/],
])("ps %s shows a lost copy only while it may still run: its node is %s", async (flags, Status, row) => {
  const Job = { TaskGroups: [{ Name: "worker", Tasks: [{ Name: "worker" }] }] };
  const { out } = await composeCall(`ps worker ${flags}`.trim(), [LOST], {
    "/v1/node/n1": { Status },
    "/v1/allocation/worker-id": { ...LOST, Job, AllocatedResources: { Shared: {} } },
  });
  expect(out.trimEnd().split("\n").slice(1)).toEqual([expect.stringMatching(row)]);
});
