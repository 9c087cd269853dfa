import { describe, expect, test } from "@jest/globals";

import { groupsOf, rehearse, selectServices } from "../../src/index.js";
import { judgeVersion } from "../../src/release/rollout.js";
import { Situation } from "../../src/release/situation.js";
import { clusterWith, database, wantedOf, web } from "./projects.js";

const CHECK = "healthcheck: { test: check, start_period: 90s, interval: 1s, retries: 1 }";
const DATABASE = (tag: number) => database("db", "data", `environment: { TAG: ${tag} }, ${CHECK}`);
const CACHE = (tag: number) => `db: { image: "app:${tag}", ${CHECK} }`;

/** Returns a function that judges a release of `db` and `web` at a time, when `web` has crashed so often. */
function startRelease(file: (tag: number) => string[], downBefore: string[] = [], oldHealth?: string) {
  const observed = clusterWith([file(2), file(1)], { isStable: false });
  const main = observed.jobs.get("shop")!;
  const own = { released: ["db", "web"], downBefore, failure: undefined };
  const copies = [...main.allocations];
  const oldState = { Health: oldHealth, StartedAt: "2026-01-01T00:00:00Z" };
  if (oldHealth) main.allocations.push({ ...copies[0], ID: "old", JobVersion: 0, TaskStates: { db: oldState } });
  return (seconds: number, dbHealth: string, crashes: number) => {
    const Events = [{ Type: "Terminated", ExitCode: 1 }];
    const states = [
      { Health: dbHealth, Restarts: 0 },
      { Health: "unhealthy", Restarts: crashes, Events },
    ];
    for (const [at, copy] of copies.entries()) {
      const TaskStates = { [copy.TaskGroup]: { ...states[at], StartedAt: "2026-01-01T00:00:00Z" } };
      Object.assign(copy, { ID: copy.TaskGroup, CreateIndex: 101, TaskStates });
    }
    judgeVersion(new Situation(wantedOf(file(2)), observed, { watchedMs: seconds * 1000, own }, {}), main.versions[0]);
    return own.failure?.reason;
  };
}

test.each([
  ["has storage", (tag) => [DATABASE(tag), web("web", tag)]],
  ["it depends on", (tag) => [CACHE(tag), `web: { image: "app:${tag}", depends_on: [db] }`]],
])("a service's crashes count only after the start of one that %s", (_name, file) => {
  const look = startRelease(file);
  expect([look(0, "starting", 0), look(80, "starting", 20), look(85, "healthy", 21)]).toEqual(Array(3).fill(undefined));
  expect(look(100, "healthy", 24)).toBe("web keeps crashing");
});

test("the start of any other service is no excuse", () => {
  const look = startRelease((tag) => [CACHE(tag), web("web", tag)]);
  expect([look(0, "starting", 0), look(15, "starting", 3)]).toEqual([undefined, "web keeps crashing"]);
});

test.each([
  ["was down before the release", ["db"], undefined],
  ["has an old copy that fails", [], "unhealthy"],
])("no other service's failure cuts short the start of one that %s", (_name, downBefore, oldHealth) => {
  const look = startRelease((tag) => [CACHE(tag), web("web", tag)], downBefore, oldHealth);
  expect([look(0, "starting", 0), look(40, "starting", 9)]).toEqual([undefined, undefined]);
  expect(look(41, "healthy", 9)).toBe("web keeps crashing");
});

describe("the correction of a service that is down, whose new copy has not started", () => {
  /** When the crashes of the worker fail the release. */
  function failureSeconds(awaited: string, startsAtSeconds: number) {
    const file = (tag: number) => [
      CACHE(1),
      `web: { image: "app:${tag}", depends_on: [${awaited}], ${CHECK} }`,
      `worker: { image: "app:${tag}" }`,
    ];
    const observed = clusterWith([file(2), file(1)], { isStable: false });
    const main = observed.jobs.get("shop")!;
    const own = { released: ["db", "web", "worker"], downBefore: ["web"], failure: undefined };
    const StartedAt = "2026-01-01T00:00:00Z";
    for (const copy of main.allocations) copy.ID = copy.TaskGroup;
    for (let seconds = 0; seconds < 200; seconds += 5) {
      const Health = seconds < startsAtSeconds + 20 ? "starting" : "healthy";
      const web = seconds < startsAtSeconds ? { JobVersion: 0, Health: "unhealthy" } : { JobVersion: 1, Health };
      Object.assign(main.allocations[0].TaskStates.db, { StartedAt });
      Object.assign(main.allocations[1], { ...web, TaskStates: { web: { Health: web.Health, StartedAt } } });
      main.allocations[2].TaskStates = { worker: { Health: "unhealthy", Restarts: seconds, StartedAt } };
      const situation = new Situation(wantedOf(file(2)), observed, { watchedMs: seconds * 1000, own }, {});
      if (judgeVersion(situation, main.versions[0]) === "failed") return seconds;
    }
    return undefined;
  }

  test.each([
    ["is awaited", "db", 30, 50],
    ["is awaited only as long as a placement", "db", Infinity, 55],
    ["is not awaited if it waits for the service that fails", "worker", Infinity, 15],
  ])("%s", (_name, awaited, startsAtSeconds, expected) => {
    expect(failureSeconds(awaited, startsAtSeconds)).toBe(expected);
  });
});

test("a database that never becomes healthy is named as the fault", () => {
  const look = startRelease((tag) => [DATABASE(tag), web("web", tag)]);
  look(0, "starting", 0);
  look(90, "starting", 20);
  expect(look(120, "starting", 25)).toMatch(/^db does not become healthy/);
});

test("a release of the database alone names a service that is between two crashes, beside one that is down", () => {
  const file = (tag: number) => [DATABASE(tag), web(), "worker: { image: app }"];
  const observed = clusterWith([file(2), file(1)], { isStable: false });
  const main = observed.jobs.get("shop")!;
  main.allocations[1].ClientStatus = "pending";
  Object.assign(main.allocations[2], { CrashingUntil: 1, TaskStates: { worker: { Health: "starting" } } });
  const situation = new Situation(wantedOf(file(2)), observed, { watchedMs: 0, own: { released: ["db"] } }, {});
  expect(judgeVersion(situation, main.versions[0])).toBe("healthyInPart");
  expect(situation.notes.at(-1).text).toMatch(/is healthy, except for web, worker$/);
});

test.each([
  [["db"], "web waits for db, which was not healthy before this release"],
  [[], expect.stringMatching(/^db does not become healthy/)],
])(
  "a release whose change waits for an unchanged service that fails names it, if %j was down before",
  (downBefore, reason) => {
    const file = (tag: number) => [CACHE(1), `web: { image: "app:${tag}", depends_on: [db] }`];
    const observed = clusterWith([file(2), file(1)], { isStable: false });
    const main = observed.jobs.get("shop")!;
    main.allocations[0].TaskStates.db = { Health: "unhealthy", StartedAt: "2026-01-01T00:00:00Z" };
    main.allocations[1].JobVersion = 0;
    main.evaluations.push({ Status: "blocked", AwaitedJobs: [{ TaskGroup: "web", Group: "db" }] });
    const own = { released: ["db", "web"], downBefore, failure: undefined };
    const reasons = [0, 60_000, 120_000].map((watchedMs) => {
      judgeVersion(new Situation(wantedOf(file(2)), observed, { watchedMs, own }, {}), main.versions[0]);
      return own.failure?.reason;
    });
    expect(reasons).toEqual([undefined, undefined, reason]);
  },
);

test.each([
  ["waits for a dependency that is healthy", ["web"], { TaskStates: { db: { Health: "healthy" } } }, true],
  ["leaves out one that fails", ["web"], { TaskStates: { db: { Health: "unhealthy" } } }, false],
  ["leaves out one whose node is down", ["web"], { ClientStatus: "unknown" }, false],
  ["waits for one that it names", ["web", "db"], { TaskStates: { db: { Health: "unhealthy" } } }, true],
])("a release of some services %s", async (_name, services, state, waits) => {
  const file = (tag: number) => [CACHE(1), `web: { image: "app:${tag}", depends_on: [db] }`];
  const observed = clusterWith([file(1)]);
  Object.assign(observed.jobs.get("shop")!.allocations[0], state);
  const whole = wantedOf(file(2));
  const wanted = { ...whole, translation: selectServices(whole.translation, services) };
  const { steps, notes } = await rehearse(wanted, observed, async () => ({ Warnings: "" }));
  const [, { DependsOn }] = groupsOf(steps.find(({ kind }) => kind === "register").job);
  expect((DependsOn ?? []).map(({ Group }) => Group)).toEqual(waits ? ["db"] : []);
  expect(notes.some(({ text }) => text?.startsWith("db is down, so web does not depend on it"))).toBe(!waits);
});

test("a release that waits for a dependency on an absent node names the way past it", () => {
  const file = (tag: number) => [CACHE(1), `web: { image: "app:${tag}", depends_on: [db] }`];
  const observed = clusterWith([file(2), file(1)], { isStable: false });
  const main = observed.jobs.get("shop")!;
  Object.assign(main.allocations[0], { ClientStatus: "unknown", NodeName: "m3" });
  main.allocations.pop();
  main.evaluations.push({ Status: "blocked", ModifyIndex: 900, AwaitedJobs: [{ TaskGroup: "web", Group: "db" }] });
  const situation = new Situation(wantedOf(file(2)), observed, { watchedMs: 0, own: { released: ["db", "web"] } }, {});
  judgeVersion(situation, main.versions[0]);
  expect(situation.notes.map(({ text }) => text)).toContainEqual(expect.stringContaining("up --no-deps web"));
});
