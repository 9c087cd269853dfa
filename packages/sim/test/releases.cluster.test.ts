import { describe, expect, test } from "@jest/globals";

import { releaseScriptOf, type ScriptedRelease } from "../src/index.js";
import { runReleases, runScript } from "./release-runs.js";

const FIRST: ScriptedRelease = { change: "nothing" };
const crash = (role) => ({ role, bug: "crash" }) as const;

describe("a Compose project on a simulated cluster", () => {
  test("keeps its site after a first run with a crashing worker, and through a failed migration", async () => {
    const { outcomes, story } = await runReleases(
      [
        { change: "nothing", failure: crash("worker") },
        { change: "database and application", failure: crash("migrate") },
      ],
      15,
    );
    expect(story).toContain("The deployment has failed");
    expect(story).toContain("Not released: migrate, web, worker. The servers do not finish this release");
    expect(outcomes).toEqual([
      { end: 1, serving: ["db:1", "web:1"] },
      { end: 1, serving: ["db:2", "web:1"] },
    ]);
  });

  test.each([undefined, { kind: "killed", registration: 1 } as const])(
    "keeps a new database when the web service crashes, with the interruption %j",
    async (interruption) => {
      const release: ScriptedRelease = { change: "database and web", failure: crash("web"), interruption };
      const { outcomes } = await runReleases([FIRST, release], 15);
      expect(outcomes[1].serving).toEqual(["db:2", "web:1", "worker:1"]);
    },
  );

  test.each([
    ["no-image", ["db:1", "web:1", "worker:1"], "the version before it runs"],
    ["crash", ["web:1", "worker:1"], "db keeps postgres:15.2, because it may have changed its data"],
  ] as const)("takes a database back only if it has not started: %s", async (bug, serving, text) => {
    const { outcomes, story } = await runReleases([FIRST, { change: "database", failure: { role: "db", bug } }]);
    expect(outcomes[1]).toEqual({ end: 1, serving });
    expect(story).toContain(text);
  });

  // The worker stops first. With the real five minutes for a pull, no deadline ends these deployments.
  test.each([
    [
      "added service",
      "worker",
      "crash",
      "detached",
      ["added1:1", "db:1", "web:1", "worker:1"],
      "worker keeps crashing",
    ],
    ["database and application", "worker", "crash", "detached", ["db:2", "web:1", "worker:1"], "worker keeps crashing"],
    ["renamed worker", "worker", "crash", "killed before an election", ["db:1", "web:1", "worker:1"], "worker1 keeps"],
    ["database", "db", "no-room", "killed", ["db:1", "web:1", "worker:1"], "db has found no node"],
  ] as const)("is reverted by the servers: %s, %s has %s, %s", async (change, role, bug, kind, serving, reason) => {
    const release = { change, failure: { role, bug }, interruption: { kind, registration: 1 } };
    const { outcomes, story } = await runReleases([FIRST, release], 300);
    expect(outcomes[1]).toEqual({ end: kind.split(" ")[0], serving });
    expect(story).toContain(`Failed because ${reason}`);
  });

  test.each([undefined, "detached", "killed before an election"] as const)(
    "keeps the old web service if the new one crashes just after it is healthy, with the interruption %s",
    async (kind) => {
      const interruption = kind && { kind, registration: 1 };
      const release = { change: "web's setting", failure: crash("web"), crashesLate: true, interruption } as const;
      const { outcomes, story } = await runReleases([FIRST, release]);
      expect(story).toContain("web keeps crashing");
      expect(outcomes[1].serving).toEqual(["db:1", "web:1", "worker:1"]);
      expect(story.slice(0, story.indexOf("the corrected file")).match(/web starts on .*1\)/g)).toHaveLength(2);
    },
  );

  test("releases another service while the node with the storage is down", async () => {
    const interruption = { kind: "node down", registration: 1 } as const;
    const { outcomes, story } = await runReleases(
      [FIRST, { change: "added service" }, { change: "added service's setting", interruption }],
      15,
    );
    expect(outcomes[2].end).toBe(0);
    expect(story).toContain("is healthy, except for db");
  });

  test("serves its domain through a rename that fails, and one that succeeds", async () => {
    const { outcomes } = await runReleases([
      FIRST,
      { change: "renamed web", failure: crash("web") },
      { change: "renamed web" },
    ]);
    expect(outcomes.slice(1)).toEqual([
      { end: 1, serving: ["db:1", "web:1", "worker:1"] },
      { end: 0, serving: ["db:1", "web12:1", "worker:1"] },
    ]);
  });

  test("gives up an unhealthy successor for its domain before the deployment's deadline", async () => {
    const { story } = await runReleases([FIRST, { change: "renamed web", failure: { role: "web", bug: "unhealthy" } }]);
    expect(story).toContain("web1 does not become healthy");
  });

  test("moves the domain to a sound service beside one whose canaries have never worked", async () => {
    const { story } = await runReleases([
      { change: "nothing", failure: crash("web") },
      { change: "application", failure: crash("web") },
      { change: "moved domain", failure: crash("added") },
    ]);
    expect(story.slice(story.indexOf("with the corrected file"))).toContain("is healthy, except for web");
  });

  test("keeps the canary of a web service that has no working version to return to", async () => {
    const { outcomes } = await runReleases([
      { change: "added service", failure: { role: "web", bug: "no-image" } },
      { change: "application", failure: crash("added") },
    ]);
    expect(outcomes[1]).toMatchObject({ end: 1, serving: expect.arrayContaining(["web:3"]) });
  });

  test.each(
    (["at once", "at its next start"] as const).flatMap((when) =>
      ([undefined, "detached", "killed in the revert"] as const).map((kind) => [when, kind] as const),
    ),
  )("keeps the new web service if the old one fails %s, and the worker crashes: %s", async (breaksWeb, kind) => {
    const interruption = kind && { kind, registration: 2 };
    const release = { change: "application", failure: crash("worker"), breaksWeb, interruption } as const;
    const { outcomes } = await runReleases([FIRST, release]);
    expect(outcomes[1].serving).toEqual(["db:1", "web:2", "worker:1"]);
  });

  test.each([
    ["application", "migrate", undefined],
    ["application", "worker", undefined],
    ["application", "worker", "detached"],
    ["application", "web", "killed"],
    ["application", "web", "killed and repeated"],
    ["renamed worker", "worker", undefined],
  ] as const)("keeps a new password in the release of: %s, if %s crashes: %s", async (change, role, kind) => {
    const interruption = kind && { kind, registration: 1 };
    const release = { change, failure: crash(role), changesPassword: true, hasSchedule: true, interruption };
    const { outcomes, story } = await runReleases([{ ...FIRST, hasSchedule: true }, release]);
    expect(outcomes[1].serving).toEqual(["db:1", "web:1", "worker:1"]);
    expect(story).not.toContain("no longer works");
  });

  test.each(["election", "lost response"] as const)("migrates once, and succeeds, after: %s", async (kind) => {
    const interruption = { kind, registration: 1 };
    const { outcomes, story } = await runReleases([FIRST, { change: "application", interruption }]);
    expect(story).toContain("retrying");
    expect(story.match(/migrate starts on .* \(version 2\)/g)).toHaveLength(1);
    expect(outcomes[1]).toEqual({ end: 0, serving: ["db:1", "web:2", "worker:2"] });
  });

  test("rolls back with its schedule, also when the command is killed, and refuses once that is removed", async () => {
    const rollback = { interruption: { kind: "killed and repeated", registration: 1 } } as const;
    const { rollbacks } = await runReleases([
      { ...FIRST, hasSchedule: true },
      { change: "database and application", hasSchedule: true, rollback },
      { change: "nothing", hasSchedule: true },
      { change: "web's setting", rollback },
    ]);
    expect(rollbacks).toEqual([0, "refused"]);
  });

  test("keeps a schedule that a detached release would have removed, if that release fails", async () => {
    const interruption = { kind: "detached", registration: 1 } as const;
    const release: ScriptedRelease = { change: "web's setting", failure: crash("web"), interruption };
    expect((await runReleases([{ ...FIRST, hasSchedule: true }, release])).outcomes[1].end).toBe(1);
  });

  test.each([6, 10, 33])("keeps the promises with seed %i", async (seed) => {
    expect((await runScript(releaseScriptOf(seed))).outcomes.length).toBeGreaterThan(1);
  });
});
