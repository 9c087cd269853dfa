import { expect, test } from "@jest/globals";

import { failureReason, restartOrder, restartStage, RUN_LIMIT_DESCRIPTION, runOutcome } from "../src/index.js";

const JOB = { Type: "batch", TaskGroups: [{ Count: 1 }, { Count: 1 }] };
const work = (Name: string, fields = {}) => ({ Name, DesiredStatus: "run", ClientStatus: "complete", ...fields });

test.each([
  ["complete", "all of its work is done", [work("dump"), work("upload")]],
  ["complete", "a retry has succeeded", [work("dump", { ClientStatus: "failed" }), work("dump"), work("upload")]],
  ["stopped", "a group never found a node", [work("dump")]],
  ["failed", "a group ran out of time", [work("dump"), work("upload", { ClientDescription: RUN_LIMIT_DESCRIPTION })]],
])("a run is %s if %s", (status, _, allocations) => {
  expect(runOutcome(JOB, allocations).status).toBe(status);
});

const ended = (...types: string[]) => ({ StartedAt: "1", Events: types.map((Type) => ({ Type })) });

test.each([
  ["failed", "was killed", { t: ended("Started", "Killing", "Terminated", "Killed") }],
  ["failed", "waited for its restart", { t: ended("Started", "Terminated", "Restarting") }],
  ["failed", "had not started", { t: { ...ended("Received"), StartedAt: null } }],
  ["complete", "has finished", { t: ended("Started", "Terminated", "Restarting", "Started", "Terminated") }],
  ["complete", "has outlived its sidecar's use", { t: ended("Terminated"), s: ended("Main Tasks Dead", "Killed") }],
  ["complete", "has led the others", { t: ended("Terminated"), s: ended("Leader Task Dead", "Killed") }],
])("work that a restore makes the servers want again is %s if its task %s", (status, _, TaskStates) => {
  expect(runOutcome(JOB, [work("dump"), work("upload", { TaskStates })]).status).toBe(status);
});

const copy = (task: object) => ({
  DesiredStatus: "run",
  ClientStatus: "running",
  TaskStates: { t: { State: "running", StartedAt: "1", Restarts: 0, Health: "healthy", ...task } },
});

test.each([
  ["unseen", {}],
  ["stopping", { Events: [{ Time: 1 }] }],
  ["starting", { StartedAt: "2", Health: "unknown" }],
  ["starting", { StartedAt: "2", Health: "starting" }],
  ["done", { StartedAt: "2" }],
])("on a node that ignores `Rolling`, a restart is %s with %j", (stage, task) => {
  expect(restartStage(copy({}), copy(task))).toBe(stage);
});

test("work that was preempted and not replaced has failed for that reason, whatever its exit code", () => {
  const TaskStates = {
    t: { State: "dead", Events: [{ Type: "Killing" }, { Type: "Terminated" }, { Type: "Killed" }] },
  };
  const preempted = work("upload", { DesiredStatus: "evict", NodeName: "m1", TaskStates });
  expect(runOutcome(JOB, [work("dump"), preempted]).status).toBe("failed");
  expect(failureReason(preempted)).toBe("it was preempted on m1");
});

test("a restart takes a group after those that it depends on, and otherwise first the copies that do not serve", () => {
  const needs = (Group: string, Job = "shop") => ({ Namespace: "default", Job, Group });
  const TaskGroups = [
    { Name: "proxy", DependsOn: [needs("db"), needs("web")] },
    { Name: "web", DependsOn: [needs("db")] },
    { Name: "db", DependsOn: [needs("proxy", "other")] },
  ];
  const copies = [
    { ...copy({}), ID: "proxy", TaskGroup: "proxy" },
    { ...copy({}), ID: "web", TaskGroup: "web" },
    { ...copy({ Health: "unhealthy" }), ID: "broken web", TaskGroup: "web" },
    { ...copy({}), ID: "db", TaskGroup: "db" },
  ];
  const order = restartOrder({ Namespace: "default", ID: "shop", TaskGroups }, copies);
  expect(order.map(({ ID }) => ID)).toEqual(["db", "broken web", "web", "proxy"]);
});
