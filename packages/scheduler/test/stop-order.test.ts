import { describe, expect, test } from "@jest/globals";
import type { Evaluation } from "@steppe/structs";
import { makeEvaluation, makeJob, TestState } from "./fixtures.js";

const TASK = { Name: "t", Driver: "raw_exec", Config: { command: "/bin/true" }, KillTimeout: 10e9 };
const CHAIN = { db: [], api: ["db"], worker: ["api"], docs: [] };

/** A job whose groups all run, each with the groups that it depends on. */
function running(needs: Record<string, string[]> = CHAIN, type = "service", Meta = {}) {
  const state = new TestState();
  const nodes = [state.addNode()];
  const TaskGroups = Object.entries(needs).map(([Name, groups]) => ({
    Name,
    Tasks: [TASK],
    DependsOn: groups.map((Group) => ({ Group, Condition: "started" })),
  }));
  const job = makeJob({ type, job: { TaskGroups, Meta } });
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
    stop(purge = false, stopped = job) {
      const evaluation = { ...makeEvaluation(state.random, stopped), TriggeredBy: "job-deregister" };
      const submitTimeNs = state.nowMs * 1e6;
      state.apply("jobDeregister", { namespace: "default", jobID: stopped.ID, purge, evaluation, submitTimeNs });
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

test("a purge keeps its order, and still ends, if its evaluation is collected", () => {
  const { state, live, stop, next } = running();
  stop(true);
  const evals = [...state.store.scan("evaluations")].filter(({ Status }) => Status !== "pending").map(({ ID }) => ID);
  state.apply("evalDelete", { evalIDs: evals, allocIDs: [] });
  expect(state.store.count("evaluations")).toBe(1);
  next();
  expect(live()).toEqual(["api", "db"]);
  for (let look = 0; look < 40 && live().length > 0; look++) next();
  expect(live()).toEqual([]);
});

describe("the services of a Compose project", () => {
  function withCommand(project = "web") {
    const site = running({ app: [], db: [] }, "service", { compose_project: "web" });
    const command = makeJob({ id: "web~run-1", type: "batch", job: { Meta: { compose_project: project } } });
    site.state.settle(site.state.register(command));
    site.state.report(site.state.allocs(command)[0], "running");
    return { ...site, command };
  }

  test.each([false, true])("run until its stopped command has exited, purge: %s", (purge) => {
    const { state, command, live, stop, next } = withCommand();
    stop(purge, command);
    stop(purge);
    next();
    expect(live()).toEqual(["app", "db"]);
    state.report(state.allocs(command)[0], "complete");
    next();
    expect(live()).toEqual([]);
  });

  test("do not wait for a command that nobody has stopped", () => {
    const { live, stop } = withCommand();
    stop();
    expect(live()).toEqual([]);
  });

  test("do not wait for another project's command", () => {
    const { command, live, stop } = withCommand("web~");
    stop(false, command);
    stop();
    expect(live()).toEqual([]);
  });
});
