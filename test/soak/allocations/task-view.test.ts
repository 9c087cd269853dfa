// Runs one probe under every driver and network mode, on Steppe and on the Nomad on the PATH, and compares the two.
// No other Nomad may run on the machine: all of them write to the same cpuset.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import type { Target } from "../../support/peers/target.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { type Cell, DIFFERENCES, topicOf } from "../../support/task-view/differences.js";
import { missingForSite, Site } from "../../support/task-view/site.js";
import { probe, settingsOf, type View } from "../../support/task-view/view.js";

const DRIVERS = ["raw_exec", "exec", "java", "docker", "podman"];
const TIMEOUT_MS = 40 * 60_000;

/** Nomad has no built-in driver for Podman, so its Docker containers are the measure. */
const onNomad = (driver: string): string => (driver === "podman" ? "docker" : driver);

async function viewsOf(site: Site, target: Target, drivers: readonly string[]): Promise<Map<string, View>> {
  const views = new Map<string, View>();
  try {
    for (const driver of drivers)
      for (const setting of settingsOf(driver))
        views.set(`${driver} ${setting}`, await probe(site, target, driver, setting));
  } finally {
    await target.stop();
  }
  return views;
}

function cellsOf(driver: string, setting: string, nomad: View = {}, steppe: View = {}): Cell[] {
  const start = (view: View): string => ("failure" in view ? "fails" : "works");
  const first = { driver, setting, name: "start", nomad: start(nomad), steppe: start(steppe) };
  if (first.nomad === "fails" || first.steppe === "fails") return [first];
  const names = Object.keys({ ...nomad, ...steppe });
  return [
    first,
    ...names.map((name) => ({ driver, setting, name, nomad: nomad[name] ?? "-", steppe: steppe[name] ?? "-" })),
  ];
}

unlessMissing(missingForSite || missingPrograms("nomad")).describe("what a task sees", () => {
  let site: Site;
  beforeAll(() => (site = new Site()).start());
  afterAll(() => site.stop());

  test(
    "is what it sees on Nomad, apart from the listed differences",
    async () => {
      const nomad = await viewsOf(site, await site.startNomad(), [...new Set(DRIVERS.map(onNomad))]);
      const steppe = await viewsOf(site, (await site.startSteppe()).target, DRIVERS);
      const cells = DRIVERS.flatMap((driver) =>
        settingsOf(driver).flatMap((setting) =>
          cellsOf(driver, setting, nomad.get(`${onNomad(driver)} ${setting}`), steppe.get(`${driver} ${setting}`)),
        ),
      );
      const different = cells.filter((cell) => cell.nomad !== cell.steppe);
      for (const driver of [...DRIVERS, "all"]) {
        const count = (list: Cell[]): number => list.filter((cell) => [cell.driver, "all"].includes(driver)).length;
        const [compared, differing] = [count(cells), count(different)];
        process.stderr.write(
          `${driver}: ${compared} compared, ${compared - differing} equal, ${differing} different\n`,
        );
      }
      expect(different.filter((cell) => topicOf(cell) === undefined)).toEqual([]);
      expect([...new Set(different.map(topicOf))].sort()).toEqual(Object.keys(DIFFERENCES).sort());
    },
    TIMEOUT_MS,
  );
});
