import { describe, expect, test } from "@jest/globals";
import type { Evaluation } from "@steppe/structs";
import { makeEvaluation, makeJob, TestState } from "./fixtures.js";

const TASK = { Name: "t", Driver: "raw_exec", Config: { command: "/bin/true" }, KillTimeout: 10e9 };
const CHAIN = { db: [], api: ["db"], worker: ["api"], docs: [] };

/** A job whose groups all run, each with the groups that it depends on. */
function running(needs: Record<string, string[]> = CHAIN, type = "service") {
  const state = new TestState();
  const nodes = [state.addNode()];
  const TaskGroups = Object.entries(needs).map(([Name, groups]) => ({
    Name,
    Tasks: [TASK],
    DependsOn: groups.map((Group) => ({ Group, Condition: "started" })),
  }));
  const job = makeJob({ type, job: { TaskGroups } });
  state.settle(state.register(job));
  for (const _ of TaskGroups) {
    for (const alloc of state.liveAllocs(job)) state.report(alloc, "running", true);
    state.settle(state.evaluation(job));
  }
  const of = (group: string) => state.allocs(job).find(({ TaskGroup }) => TaskGroup === group)!;
  const live = () =>
    state
      .liveAllocs(job)
      .map(({ TaskGroup }) => TaskGroup)
      .sort();
  const timers = (): Evaluation[] => [...state.store.scan("evaluations")].filter(({ Status }) => Status === "pending");
  expect(live()).toHaveLength(TaskGroups.length);
  return {
    state,
    job,
    nodes,
    of,
    live,
    timers,
    stop(purge = false) {
      const evaluation = { ...makeEvaluation(state.random, job), TriggeredBy: "job-deregister" };
      const submitTimeNs = state.nowMs * 1e6;
      state.apply("jobDeregister", { namespace: "default", jobID: job.ID, purge, evaluation, submitTimeNs });
      state.settle(state.store.get("evaluations", evaluation.ID)!);
    },
    /** Runs the one evaluation that is planned, at its time. */
    next() {
      expect(timers()).toHaveLength(1);
      state.nowMs = Date.parse(timers()[0].WaitUntil!);
      state.settle(timers()[0]);
    },
  };
}

describe.each([
  ["service", false],
  ["service", true],
  ["system", false],
])("the stop of a %s job, purge: %s", (type, purge) => {
  test("stops each group when those that need it have exited", () => {
    const { state, of, live, timers, stop, next } = running(CHAIN, type);
    stop(purge);
    expect(live()).toEqual(["api", "db"]);
    next();
    expect(live()).toEqual(["api", "db"]);
    state.report(of("worker"), "complete");
    next();
    expect(live()).toEqual(["db"]);
    state.report(of("api"), "complete");
    next();
    expect([live(), timers()]).toEqual([[], []]);
  });

  test("ends although a task never exits, after the timeouts of all groups", () => {
    const { state, live, timers, stop, next } = running(CHAIN, type);
    const startMs = state.nowMs;
    stop(purge);
    let evaluations = 0;
    for (; live().length > 0; evaluations++) next();
    expect((state.nowMs - startMs) / 1000).toBeGreaterThanOrEqual(100);
    expect((state.nowMs - startMs) / 1000).toBeLessThan(125);
    expect(evaluations).toBeLessThan(40);
    expect(timers()).toEqual([]);
  });
});

test("a group is needed also through one that has no copy left", () => {
  const { state, of, live, stop } = running();
  state.report(of("api"), "failed");
  stop();
  expect(live()).toEqual(["db"]);
});

test("a job without dependencies stops in one evaluation", () => {
  const { live, timers, stop } = running({ a: [], b: [] });
  stop();
  expect([live(), timers()]).toEqual([[], []]);
});

test("nothing waits for a node that is down", () => {
  const { state, nodes, live, timers, stop, next } = running();
  stop();
  state.apply("nodeStatusUpdate", { nodeID: nodes[0].ID, status: "down", nowMs: state.nowMs, evaluations: [] });
  next();
  expect([live(), timers()]).toEqual([[], []]);
});

test("`alloc stop` does not wait", () => {
  const { state, of, live, stop, next } = running();
  stop();
  state.apply("allocDesiredTransition", { allocs: { [of("db").ID]: { Migrate: true } }, evaluations: [] });
  next();
  expect(live()).toEqual(["api"]);
});

test("a start during the wait keeps the groups that still run, and replaces the others", () => {
  const { state, job, of, live, timers, stop } = running();
  const db = of("db").ID;
  stop();
  const [timer] = timers();
  state.report(of("worker"), "complete");
  state.settle(state.register(job));
  state.settle(timer);
  expect(live()).toEqual(["api", "db", "docs", "worker"]);
  expect(state.liveAllocs(job).map(({ ID }) => ID)).toContain(db);
});
