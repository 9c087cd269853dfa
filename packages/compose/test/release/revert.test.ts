import { describe, expect, test } from "@jest/globals";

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
    Status = "running",
    prepare = (_main) => {},
  }) {
    const observed = clusterWith([...later, NEW, OLD], { isStable: false });
    const main = observed.jobs.get("shop")!;
    Object.assign(main.allocations[1], web);
    main.deployments.push({ JobVersion: later.length + 1, JobCreateIndex: main.versions[0].CreateIndex, Status });
    for (const TaskGroup of ["api", "web", "worker"]) {
      const DeploymentStatus = TaskGroup === "web" && hasWebPassed ? { Healthy: true } : null;
      const TaskStates = { [TaskGroup]: { StartedAt: "2026-01-01T00:00:00Z", Restarts: 0 } };
      main.allocations.push({ TaskGroup, JobVersion: 1, DesiredStatus: "stop", DeploymentStatus, TaskStates });
    }
    prepare(main);
    Object.assign(own, { failure: { code: 1 }, sinceMs: { "revert 2": 0 } });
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
    ["had not finished its start", {}, {}, "register"],
    ["has had its time to start", { CreateTime: 0 }, {}, "end"],
    ["has crashed", { CrashingUntil: 1 }, {}, "end"],
    ["could not start", { ClientStatus: "failed" }, {}, "end"],
    ["had not finished its start, but misses another service now", {}, { DependsOn: [{ Group: "api" }] }, "end"],
  ])("if the new copy %s", (_name, copy, oldGroup, kind) => {
    const prepare = ({ versions: [revert], allocations }) => {
      revert.SubmitTime = 100e9;
      Object.assign(revert.TaskGroups[1], oldGroup);
      Object.assign(allocations[0], UNHEALTHY);
      Object.assign(allocations.at(-3), { DeploymentStatus: { Healthy: false } });
      Object.assign(allocations.at(-2), { CreateTime: 70e9 }, copy);
    };
    expect(look({ web: UNHEALTHY, hasWebPassed: false, prepare }).step.kind).toBe(kind);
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
