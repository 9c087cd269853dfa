import { describe, expect, test } from "@jest/globals";

import { releasesOf } from "../../src/release/releases.js";
import { followRevert, revertOf } from "../../src/release/revert.js";
import { Situation } from "../../src/release/situation.js";
import { clusterWith, wantedOf, web } from "./projects.js";

/** The notes of one look at the version that has taken the place of a failed one. */
function notesOfRevert(change: (main) => void) {
  const observed = clusterWith([[web()], [web("web", 2)], [web()]], { isStable: false });
  const main = observed.jobs.get("shop")!;
  change(main);
  const memory = { watchedMs: 0, own: { failure: { code: 1, reason: "web keeps crashing" } } };
  const situation = new Situation(wantedOf([web("web", 2)]), observed, memory, {});
  expect(followRevert(situation, main.versions[1], () => ({ kind: "end" }))).toEqual({ kind: "wait" });
  return situation.notes;
}

test("a revert names the container engine that a copy waits for", () => {
  const TaskStates = { web: { State: "pending", Events: [{ Type: "Waiting For Engine" }] } };
  const notes = notesOfRevert(({ allocations }) =>
    Object.assign(allocations[0], { ClientStatus: "pending", NodeName: "server-2", TaskStates }),
  );
  expect(notes.map(({ text }) => text).join("\n")).toMatch(/^web: The container engine .*not respond on server-2/m);
});

test("a revert shows why a service finds no node", () => {
  const evaluation = { Status: "blocked", FailedTGAllocs: { web: { ConstraintFiltered: { "missing drivers": 1 } } } };
  const notes = notesOfRevert((main) => Object.assign(main, { allocations: [], evaluations: [evaluation] }));
  expect(notes).toContainEqual({ kind: "obstacles", evaluation, groups: ["web"] });
});

test.each([
  ["ends at once if it was so before the release", ["db", "web"], 1, "end"],
  ["waits if it was healthy before", ["db"], 1, "wait"],
  ["waits if it has a new copy", ["db", "web"], 101, "wait"],
])("a revert in which a service is unhealthy beside its dependency %s", (_name, DownBefore, CreateIndex, kind) => {
  const file = (tag: number) => ["db: { image: app }", `web: { image: "app:${tag}", depends_on: [db] }`];
  const observed = clusterWith([file(1), file(2), file(1)], { isStable: false });
  const main = observed.jobs.get("shop")!;
  Object.assign(main.versions[1], { Stable: false, ComposeRelease: { DownBefore } });
  const TaskStates = { any: { Health: "unhealthy", StartedAt: "2026-01-01T00:00:00Z" } };
  for (const copy of main.allocations) Object.assign(copy, { CreateIndex, TaskStates });
  const situation = new Situation(wantedOf(file(2)), observed, { watchedMs: 0, own: { failure: { code: 1 } } }, {});
  expect(followRevert(situation, main.versions[1], () => ({ kind: "register" })).kind).toBe(kind);
  expect(situation.notes.at(-1).text).toMatch(kind === "end" ? /before it runs, except for db, web/ : /^Returning/);
});

describe("the revert of a release that has changed a password", () => {
  const file = (login: string, apiLogin = login) => [
    `api: { image: app, environment: { LOGIN: ${apiLogin} }, healthcheck: { test: login } }`,
    `web: { image: app, environment: { LOGIN: ${login} }, healthcheck: { test: login } }`,
    `worker: { image: app, environment: { LOGIN: ${login} } }`,
  ];
  const [OLD, NEW, MIXED] = [file("old"), file("new"), file("new", "old")];
  const UNHEALTHY = { TaskStates: { web: { Health: "unhealthy", StartedAt: "2026-01-01T00:00:00Z" } } };

  /** Version 1 has failed, and `later` have followed it. `web` has fields for that service's present copy. */
  function look({
    later = [OLD],
    web = {},
    hasWebPassed = true,
    watchedMs = 121_000,
    own = {},
    sinceMs = {},
    Status = "running",
    prepare = (_main) => {},
  }) {
    const observed = clusterWith([...later, NEW, OLD], { isStable: false });
    const main = observed.jobs.get("shop")!;
    main.versions[0].SubmitTime = Date.parse("2026-01-01T00:10:00Z") * 1e6;
    Object.assign(main.allocations[1], web);
    main.deployments.push({ JobVersion: later.length + 1, JobCreateIndex: main.versions[0].CreateIndex, Status });
    for (const TaskGroup of ["api", "web", "worker"]) {
      const DeploymentStatus = TaskGroup === "web" && hasWebPassed ? { Healthy: true } : null;
      const TaskStates = { [TaskGroup]: { StartedAt: "2026-01-01T00:00:00Z", Restarts: 0 } };
      main.allocations.push({ TaskGroup, JobVersion: 1, DesiredStatus: "stop", DeploymentStatus, TaskStates });
    }
    prepare(main);
    Object.assign(own, { failure: { code: 1 }, sinceMs: { "revert 2": 0, ...sinceMs } });
    const situation = new Situation(wantedOf(NEW), observed, { watchedMs, own }, {});
    const step = followRevert(situation, main.versions.at(-2), (groups) => ({ kind: "register", groups }));
    return { step, own, text: situation.notes.map(({ text }) => text).join("\n") };
  }

  test("gives it back to the services that were healthy, once the old one has failed", () => {
    expect(look({ web: UNHEALTHY, watchedMs: 60_000 }).step).toEqual({ kind: "wait" });
    const { step, own } = look({ web: UNHEALTHY });
    expect(step.groups).toEqual(clusterWith([MIXED]).jobs.get("shop")!.versions[0].TaskGroups);
    const later = [MIXED, OLD];
    expect(look({ later, own, web: UNHEALTHY }).step).toEqual({ kind: "wait" });
    expect(look({ later, own, Status: "successful" })).toMatchObject({
      step: { kind: "end", code: 1 },
      text: expect.stringContaining("a mix of its web, worker and the version before it runs"),
    });
    expect(look({ later, own, web: UNHEALTHY, Status: "failed" }).text).toContain("is not healthy");
    expect(look({ later: [file("other"), OLD], own }).text).toContain("changed by somebody else");
  });

  test.each([
    ["the new one has not worked either", { web: UNHEALTHY, hasWebPassed: false }],
    ["the old copy's node is away", { web: { ...UNHEALTHY, ClientStatus: "unknown" } }],
    ["the old copy has not started", { web: { ClientStatus: "pending", TaskStates: {} } }],
  ])("stays if %s", (_name, state) => {
    expect(look(state).step).toEqual({ kind: "end", code: 1 });
  });

  test("names every service that has the old one again, with or without a check", () => {
    expect(look({ Status: "successful" }).text).toMatch(/^The old values are back for api, web, worker\./);
  });

  test("does not ask for a database's password that it has kept", () => {
    const prepare = ({ versions }) => (versions.at(-1).ComposeRelease = { IsPasswordChange: true });
    expect(look({ Status: "successful", prepare }).text).toContain("worker, apart from the database's new password.");
  });

  test.each([
    ["spares what works if the old copy fails", UNHEALTHY, false, MIXED],
    ["is whole if the old copy works", {}, false, OLD],
    ["is whole if the old copy's node is away", { ...UNHEALTHY, ClientStatus: "unknown" }, false, OLD],
    ["is whole if no service has failed", UNHEALTHY, true, OLD],
  ])("%s", (_name, old, isApiHealthy, expected) => {
    const observed = clusterWith([NEW, OLD], { isStable: false });
    const main = observed.jobs.get("shop")!;
    for (const copy of main.allocations) {
      copy.TaskStates[copy.TaskGroup].StartedAt = "2026-01-01T00:00:00Z";
      copy.DeploymentStatus = { Healthy: copy.TaskGroup !== "api" || isApiHealthy, Canary: copy.TaskGroup === "web" };
    }
    main.allocations.push({ ...main.allocations[1], JobVersion: 0, DeploymentStatus: { Healthy: true }, ...old });
    const situation = new Situation(wantedOf(NEW), observed, { watchedMs: 0, own: {} }, {});
    expect(revertOf(situation, main.versions[0])).toEqual({
      groups: clusterWith([expected]).jobs.get("shop")!.versions[0].TaskGroups,
      proven: expected === MIXED ? ["web"] : [],
    });
  });

  test.each([
    ["web", "before", NEW],
    ["web", "after", NEW],
    ["api", "before", NEW],
    ["api", "after", MIXED],
  ])("goes forward if web's old copy fails, and the new %s has crashed %s it was healthy", (name, when, expected) => {
    const prepare = ({ allocations }) => {
      for (const copy of allocations.filter(({ JobVersion, TaskGroup }) => JobVersion === 1 && TaskGroup !== "worker"))
        copy.DeploymentStatus = { Healthy: true, Timestamp: "2026-01-01T00:00:20Z" };
      const copy = allocations.findLast(({ TaskGroup }) => TaskGroup === name);
      copy.CrashingUntil = 1;
      Object.assign(copy.TaskStates[name], {
        Restarts: 3,
        LastRestart: `2026-01-01T00:00:${when === "before" ? 10 : 30}Z`,
      });
    };
    const { groups } = look({ web: UNHEALTHY, prepare }).step;
    expect(groups).toEqual(clusterWith([expected]).jobs.get("shop")!.versions[0].TaskGroups);
  });

  const startedAt = (seconds: number) => ({
    TaskStates: { web: { StartedAt: new Date(seconds * 1000).toISOString(), Restarts: 0 } },
  });

  test.each([
    ["had not finished its start", {}, {}, "register"],
    ["has waited long for its image", { CreateTime: 0 }, {}, "register"],
    ["has had its time to start", startedAt(0), {}, "end"],
    ["has crashed", { CrashingUntil: 1 }, {}, "end"],
    ["could not start", { ClientStatus: "failed" }, {}, "end"],
    ["had not finished its start, but misses another service now", {}, { DependsOn: [{ Group: "api" }] }, "end"],
  ])("if the new copy %s", (_name, copy, oldGroup, kind) => {
    const prepare = ({ versions: [revert], allocations }) => {
      revert.SubmitTime = 100e9;
      Object.assign(revert.TaskGroups[1], oldGroup);
      Object.assign(allocations[0], UNHEALTHY);
      Object.assign(allocations.at(-3), { DeploymentStatus: { Healthy: false } });
      Object.assign(allocations.at(-2), { CreateTime: 70e9 }, startedAt(70), copy);
    };
    expect(look({ web: UNHEALTHY, hasWebPassed: false, prepare }).step.kind).toBe(kind);
  });

  test.each([
    ["a quick start", 5, {}, 30, "register"],
    ["a quick start", 5, {}, 20, "wait"],
    ["a slow start", 40, {}, 90, "wait"],
    ["a slow start", 40, {}, 115, "register"],
    ["a quick start, beside a service that it may need and that restarts", 5, { ClientStatus: "pending" }, 115, "wait"],
  ])("after %s of %d s and %j, %d s of failing lead to %s", (_name, startSeconds, worker, seconds, kind) => {
    const prepare = ({ versions: [revert], allocations }) => {
      revert.TaskGroups[1].Services[0].Checks[0].Interval = 5e9;
      allocations.at(-2).DeploymentStatus.Timestamp = `2026-01-01T00:00:${String(startSeconds).padStart(2, "0")}Z`;
      Object.assign(allocations[2], worker);
    };
    const state = { web: UNHEALTHY, prepare, watchedMs: seconds * 1000, sinceMs: { "forward 2": 0 } };
    expect(look(state).step.kind).toBe(kind);
  });

  test.each([
    [["web"], "register"],
    [[], "wait"],
  ])("a start that was cut short is tried again sooner if %j failed before the release: %s", (DownBefore, kind) => {
    const prepare = ({ versions: [revert, failed] }) => {
      revert.SubmitTime = Date.parse("2026-01-01T00:00:05Z") * 1e6;
      failed.ComposeRelease = { DownBefore };
    };
    const state = { web: UNHEALTHY, hasWebPassed: false, prepare, watchedMs: 20_000, sinceMs: { "forward 2": 0 } };
    expect(look(state).step.kind).toBe(kind);
  });

  test("takes an untried version back that fails too, and follows that", () => {
    const state = { later: [MIXED, OLD], web: UNHEALTHY, hasWebPassed: false, sinceMs: { "back 3": 0 } };
    expect(look({ ...state, watchedMs: 60_000 }).step).toEqual({ kind: "wait" });
    const { step, text } = look(state);
    const returned = [...OLD.slice(0, 2), MIXED[2]];
    expect(step.groups).toEqual(clusterWith([returned]).jobs.get("shop")!.versions[0].TaskGroups);
    expect(text).toBe("The new version does not work either for web");
    expect(look({ later: [returned, MIXED, OLD], Status: "successful" }).text).toContain("a mix of its worker and");
  });

  test("goes forward once more for a service whose old version fails later than the others, but never twice", () => {
    const ONLY_WORKER = [...OLD.slice(0, 2), NEW[2]];
    const prepare = ({ versions }) => (versions.at(-3).SubmitTime = Date.parse("2026-01-01T00:00:05Z") * 1e6);
    const sinceMs = { "forward 3": 0, "forward 4": 0 };
    const state = { web: UNHEALTHY, hasWebPassed: false, prepare, sinceMs };
    const { step } = look({ ...state, later: [ONLY_WORKER, OLD] });
    expect(step.groups).toEqual(clusterWith([MIXED]).jobs.get("shop")!.versions[0].TaskGroups);
    expect(look({ later: [MIXED, ONLY_WORKER, OLD] }).text).toBe(
      "Going forward again with what had not failed: web, worker",
    );
    expect(look({ ...state, later: [ONLY_WORKER, MIXED, OLD] }).step).toEqual({ kind: "wait" });
  });

  test("takes no image back that may have changed its data, even if the proof of its health was collected", () => {
    const prepare = ({ versions: [resumed, , failed] }) => {
      for (const { TaskGroups } of [resumed, failed])
        Object.assign(TaskGroups[1].Tasks[0].Config, { image: "app:2", volumes: ["/srv/files:/files"] });
    };
    const state = { later: [MIXED, OLD], web: UNHEALTHY, hasWebPassed: false, sinceMs: { "back 3": 0 }, prepare };
    expect(look(state).step).toEqual({ kind: "wait" });
  });

  test("promotes the canaries that keep their version before it goes forward", () => {
    const prepare = ({ allocations }) => Object.assign(allocations[0], { DeploymentStatus: { Canary: true } });
    const withID = (main) => prepare(main) && Object.assign(main.deployments[0], { ID: "d" });
    const state = { web: UNHEALTHY, prepare: withID };
    const { step, own } = look(state);
    expect(step).toEqual({ kind: "promote", deploymentID: "d", groups: ["api"] });
    // The request has met an outage.
    expect(look({ ...state, own }).step).toEqual(step);
    expect(look({ ...state, own: { ...own, answered: [step] } }).step.kind).toBe("register");
  });

  test("is listed with the services that have kept the new values", () => {
    const { versions } = clusterWith([MIXED, OLD, NEW, OLD]).jobs.get("shop")!;
    Object.assign(versions[2], { ComposeRelease: {}, Stable: false });
    expect(releasesOf(versions).map(({ revertOf, notReverted }) => [revertOf, notReverted])).toEqual([
      [1, ["web", "worker"]],
      [1, []],
      [undefined, []],
      [undefined, []],
    ]);
  });

  test("is followed if the servers have gone forward first", () => {
    expect(look({ later: [MIXED, OLD], web: UNHEALTHY })).toMatchObject({
      step: { kind: "wait" },
      text: "Going forward again with what had not failed: web, worker",
    });
  });

  test("names the services that it has spared", () => {
    expect(look({ later: [MIXED], Status: "successful" }).text).toContain("a mix of its web, worker and the version");
  });
});

describe("the revert of a release that has changed only images", () => {
  const file = (webTag: number, workerTag = webTag) => [
    `web: { image: "app:${webTag}", healthcheck: { test: check } }`,
    `worker: { image: "app:${workerTag}" }`,
  ];
  const groupsOf = (services) => clusterWith([services]).jobs.get("shop")!.versions[0].TaskGroups;
  const StartedAt = "2026-01-01T00:00:00Z";

  test.each([
    ["keeps one whose old copies had all failed before it", ["web"], [undefined], file(2, 1)],
    ["keeps one whose old copies had all failed when they were replaced", [], ["unhealthy", "unhealthy"], file(2, 1)],
    ["is whole if one of them still worked", [], ["unhealthy", undefined], file(1)],
  ])("%s", (_name, downBefore, oldHealths, expected) => {
    const observed = clusterWith([file(2), file(1)], { isStable: false });
    const main = observed.jobs.get("shop")!;
    for (const copy of main.allocations) {
      copy.TaskStates[copy.TaskGroup].StartedAt = StartedAt;
      copy.DeploymentStatus = { Healthy: copy.TaskGroup === "web" };
    }
    const stopped = { TaskGroup: "web", JobVersion: 0, ModifyIndex: 101, DesiredStatus: "stop" };
    for (const Health of oldHealths) main.allocations.push({ ...stopped, TaskStates: { web: { Health } } });
    const situation = new Situation(wantedOf(file(2)), observed, { watchedMs: 0, own: { downBefore } }, {});
    expect(revertOf(situation, main.versions[0])!.groups).toEqual(groupsOf(expected));
  });

  test("goes forward again with one that was healthy, once the old one has failed", () => {
    const observed = clusterWith([file(1), file(2), file(1)], { isStable: false });
    const main = observed.jobs.get("shop")!;
    main.allocations[0].TaskStates.web = { Health: "unhealthy", StartedAt };
    for (const TaskGroup of ["web", "worker"]) {
      const [DeploymentStatus, TaskStates] = [{ Healthy: TaskGroup === "web" }, { [TaskGroup]: { StartedAt } }];
      main.allocations.push({ TaskGroup, JobVersion: 1, DesiredStatus: "stop", DeploymentStatus, TaskStates });
    }
    const own = { failure: { code: 1 }, sinceMs: { "forward 2": 0 } };
    const situation = new Situation(wantedOf(file(2)), observed, { watchedMs: 60_000, own }, {});
    const step = followRevert(situation, main.versions[1], (groups) => ({ kind: "register", groups }));
    expect(step.groups).toEqual(groupsOf(file(2, 1)));
  });
});
