import { expect, test } from "@jest/globals";

import { Killed } from "../src/releases/command.js";
import { CHANGES, FIRST_FILE, withBug } from "../src/releases/project-file.js";
import { withTeam } from "./release-team.js";

test.each([
  ["after its node counted as down", true, "1"],
  ["just before that, so that its new copy may have started", false, "2"],
])("a release of web alone is not reverted for a change of db that was interrupted %s", (_name, waits, dbRelease) =>
  withTeam(async ({ site, command }) => {
    const releasesOf = (name: string) => [
      ...new Set(site.processes.filter((each) => each.group === name && each.isServing).map(({ env }) => env.RELEASE)),
    ];
    const isAway = () => [...site.view.scan("allocations")].some(({ ClientStatus }) => ClientStatus === "unknown");
    expect(await command.run(FIRST_FILE, () => undefined)).toBe(0);
    site.nodes.killAgent(site.storageMachine);
    if (waits) await site.until(isAway, 60_000);
    const interrupted = await command.run(CHANGES.database(FIRST_FILE, 0), ({ kind }, isAfter) => {
      if (kind === "register" && isAfter) throw new Killed();
    });
    expect(interrupted).toBe("killed");
    await site.until(isAway, 60_000);

    const file = { ...CHANGES.application(FIRST_FILE, 0), only: ["web"] };
    expect(await command.run(file, () => undefined)).toBe(0);
    await site.sleep(120_000);
    expect(releasesOf("web")).toContain("2");

    site.nodes.startAgent(site.storageMachine);
    await site.sleep(120_000);
    expect([releasesOf("web"), releasesOf("db")]).toEqual([["2"], [dbRelease]]);
  }),
);

test("nor if db's new copy was lost before its start", () =>
  withTeam(async ({ site, command }) => {
    const copies = (status: string) =>
      [...site.view.scan("allocations")].filter((each) => each.TaskGroup === "db" && each.ClientStatus === status);
    expect(await command.run(FIRST_FILE, () => undefined)).toBe(0);
    await command.run(CHANGES.database(FIRST_FILE, 0), ({ kind }, isAfter) => {
      if (kind === "register" && isAfter) throw new Killed();
    });
    while (copies("complete").length === 0) await site.sleep(5);
    site.nodes.killAgent(site.storageMachine);
    await site.sleep(40_000);
    expect([copies("lost").length, copies("unknown").length]).toEqual([1, 0]);
    const file = { ...CHANGES.application(FIRST_FILE, 0), only: ["web"] };
    expect(await command.run(file, () => undefined)).toBe(0);
  }));

test.each([0, 3000])("nor if the release begins %d ms after db's agent has left in db's start", (delayMs) =>
  withTeam(async ({ site, command, launches }) => {
    const starts = () => launches.filter(({ group }) => group === "db").length;
    expect(await command.run(FIRST_FILE, () => undefined)).toBe(0);
    const before = starts();
    await command.run(CHANGES.database(FIRST_FILE, 0), ({ kind }, isAfter) => {
      if (kind === "register" && isAfter) throw new Killed();
    });
    while (starts() === before) await site.sleep(5);
    await site.sleep(300);
    site.nodes.killAgent(site.storageMachine);
    await site.sleep(delayMs);
    const file = { ...CHANGES.application(FIRST_FILE, 0), only: ["web"] };
    expect(await command.run(file, () => undefined)).toBe(0);
    await site.sleep(120_000);
    const serving = site.processes.filter((each) => each.group === "web" && each.isServing);
    expect(serving.map(({ env }) => env.RELEASE)).toContain("2");
  }),
);

test.each([0, 1000, 2500, 7000])(
  "a release of db does not wait for a new service that crashes: after %d ms",
  (delayMs) =>
    withTeam(async ({ site, command }) => {
      const broken = withBug(FIRST_FILE, "web", "crash");
      expect(await command.run({ ...broken, only: ["db"] }, () => undefined)).toBe(0);
      expect(await command.run(broken, () => undefined)).toBe(1);
      await site.sleep(delayMs);
      const services = broken.services.map((each) => (each.role === "db" ? { ...each, setting: 1 } : each));
      let isRegistered = false;
      const running = command.run(
        { services, only: ["db"] },
        ({ kind }) => void (isRegistered ||= kind === "register"),
      );
      expect([await site.until(() => isRegistered, 3000), await running]).toEqual([true, 0]);
    }),
);
