import { expect, test } from "@jest/globals";

import { followRevert } from "../../src/release/revert.js";
import { judgeVersion } from "../../src/release/rollout.js";
import { Situation } from "../../src/release/situation.js";
import { clusterWith, DB, wantedOf, web } from "./projects.js";

/** Returns a function that judges a release of `web` at a time, when its copy has this health and these restarts. */
function startRelease(isStable: boolean) {
  const observed = clusterWith([[web("web", 2)], [web()]], { isStable });
  const main = observed.jobs.get("shop")!;
  const own = { released: ["web"] };
  Object.assign(main.versions[0], { ComposeRelease: { Released: ["web"] } });
  const look = (seconds: number, Health: string, Restarts: number, LastRestart?: string, fields = {}) => {
    const Events = Restarts > 0 ? [{ Type: "Terminated", ExitCode: 1 }] : [];
    const TaskStates = { web: { Health, Restarts, LastRestart, Events, StartedAt: "2026-01-01T00:00:00Z", ...fields } };
    Object.assign(main.allocations[0], { ID: "a", CreateIndex: 101, TaskStates });
    const situation = new Situation(wantedOf([web("web", 2)]), observed, { watchedMs: seconds * 1000, own }, {});
    const verdict = judgeVersion(situation, main.versions[0]);
    return { verdict: verdict.kind ?? verdict, text: situation.notes.map(({ text }) => text).join("\n") };
  };
  const revert = () =>
    followRevert(
      new Situation(wantedOf([web("web", 2)]), observed, { watchedMs: 0, own }, {}),
      main.versions[0],
      (groups) => ({ kind: "register", image: groups[0].Tasks[0].Config.image }),
    );
  return Object.assign(look, {
    version: main.versions[0],
    copy: main.allocations[0],
    allocations: main.allocations,
    revert,
  });
}

test("a copy that has crashed only while it started needs no more time", () => {
  const look = startRelease(false);
  look(0, "starting", 0);
  look(5, "unhealthy", 1);
  expect(look(20, "healthy", 1).verdict).toBe("healthy");
});

test("a copy that crashes after it was healthy must stay healthy for longer", () => {
  const look = startRelease(false);
  look(10, "healthy", 0);
  look(12, "unhealthy", 1);
  expect(look(25, "healthy", 1)).toMatchObject({ verdict: "wait", text: expect.stringContaining("for 30 s") });
  expect([look(54, "healthy", 1).verdict, look(55, "healthy", 1).verdict]).toEqual(["wait", "healthy"]);
});

test.each([
  ["after", "2026-01-01T00:00:10.5Z", "wait"],
  ["before", "2026-01-01T00:00:09.5Z", "healthy"],
])("a crash just %s the copy's verdict is told apart, although one look sees both", (_, crashedAt, verdict) => {
  const look = startRelease(false);
  look.copy.DeploymentStatus = null;
  look(9, "starting", 0);
  look.copy.DeploymentStatus = { Healthy: true, Timestamp: "2026-01-01T00:00:10Z" };
  expect(look(11, "healthy", 1, crashedAt).verdict).toBe(verdict);
});

test.each([
  [false, "failed", /web keeps crashing/],
  [true, "end", /web keeps crashing[^]*`steppe compose rollback`/],
])("a second such crash fails a release that was stable at the first look: %s", (isStable, verdict, text) => {
  const look = startRelease(isStable);
  look(10, "healthy", 0);
  look(12, "unhealthy", 1);
  look(25, "healthy", 1);
  expect(look(27, "unhealthy", 2)).toEqual({ verdict, text: expect.stringMatching(text) });
});

test("a release that the run still waits for is reverted, although its deployment has succeeded", () => {
  const look = startRelease(false);
  look(10, "healthy", 0);
  look(12, "unhealthy", 1);
  look.version.Stable = true;
  look(25, "healthy", 1);
  expect(look(27, "unhealthy", 2).verdict).toBe("failed");
  expect(look.revert()).toEqual({ kind: "markUnstable", jobID: "shop", version: 1 });
  look.version.Stable = false;
  expect(look.revert()).toEqual({ kind: "register", image: "app:1" });
});

test("a check that begins to fail after the deployment's success gets 20 seconds, and not the time of a start", () => {
  const look = startRelease(false);
  Object.assign(look.version.TaskGroups[0].Update, { Canary: 1 });
  look.copy.DeploymentStatus = { Healthy: true };
  look(10, "healthy", 0);
  look.version.Stable = true;
  expect([look(11, "unhealthy", 0).verdict, look(30, "unhealthy", 0).verdict]).toEqual(["wait", "wait"]);
  expect(look(32, "unhealthy", 0)).toEqual({ verdict: "failed", text: expect.stringContaining("fails or hangs") });
});

test.each([
  [0, /raise `start_period`/],
  [2, /^web keeps crashing$/m],
])("a copy that is not healthy in time, after %d crashes, gets the right reason", (crashes, text) => {
  const look = startRelease(false);
  look(0, "starting", 0);
  expect(look(300, "starting", crashes)).toEqual({ verdict: "failed", text: expect.stringMatching(text) });
});

test("a copy that has never started gets the driver's reason", () => {
  const look = startRelease(false);
  const Events = [{ Type: "Driver Failure", DriverError: "no image", DisplayMessage: "Failed to pull `app:2`" }];
  look.copy.ClientStatus = "failed";
  expect(look(0, "starting", 0, undefined, { Events, StartedAt: null }).text).toMatch(
    /^web cannot start: Failed to pull `app:2`$/m,
  );
});

test("a copy whose database is on a node that is down blames neither its check nor the file", () => {
  const observed = clusterWith(
    [
      [DB, web("web", 2)],
      [DB, web()],
    ],
    { isStable: false },
  );
  const main = observed.jobs.get("shop")!;
  Object.assign(main.versions[0], { ComposeRelease: { Released: ["web"] } });
  const copyOf = (name: string) => main.allocations.find(({ TaskGroup }) => TaskGroup === name);
  Object.assign(copyOf("db"), { ID: "d", ClientStatus: "unknown", NodeName: "server-2" });
  const TaskStates = { web: { Health: "starting", Restarts: 0, StartedAt: "2026-01-01T00:00:00Z" } };
  Object.assign(copyOf("web"), { ID: "w", CreateIndex: 101, TaskStates });
  const own = { released: ["web"] };
  const at = (watchedMs: number) => new Situation(wantedOf([DB, web("web", 2)]), observed, { watchedMs, own }, {});
  judgeVersion(at(0), main.versions[0]);
  expect(judgeVersion(at(300_000), main.versions[0])).toBe("failed");
  expect(own).toMatchObject({
    failure: {
      reason: "web does not become healthy. It may need db, whose node server-2 is down",
      absentNode: "server-2",
    },
  });
});

test.each([
  ["a crash meanwhile counts", 1, "wait"],
  ["a slow stop is not awaited", 0, "healthy"],
])("a release is judged while its old copy stops, and %s", (_, restarts, verdict) => {
  const look = startRelease(false);
  look.allocations.push({ ...look.copy, ID: "old", JobVersion: 0, DesiredStatus: "stop" });
  expect(look(10, "healthy", 0).verdict).toBe("wait");
  look.version.Stable = true;
  expect(look(17, "healthy", restarts).verdict).toBe("wait");
  expect(look(26, "healthy", restarts).verdict).toBe(verdict);
});
