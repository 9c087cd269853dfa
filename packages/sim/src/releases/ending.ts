// After its last release, the project's machines lose their power, and later the team stops it.
import { must } from "@steppe/shared";

import type { Application } from "../product/nodes/application.js";
import { PROJECT, type ProjectFile } from "./project-file.js";
import type { ReleasePromises } from "./promises.js";
import type { Ending } from "./script.js";
import type { Site } from "./site.js";

/** Shorter than the time after which a node counts as down. */
const POWER_CUT_MS = 3000;
const SETTLE_MS = 60_000;

interface Team {
  readonly site: Site;
  readonly promises: ReleasePromises;
  readonly killLeader: () => void;
}

export async function playEnding(team: Team, ending: Ending, file: ProjectFile): Promise<void> {
  const database = must(
    file.services.find(({ role }) => role === "db"),
    "every file has a database",
  ).name;
  // The copies of the last release but one stop first.
  await team.site.sleep(SETTLE_MS);
  team.promises.isMachineAway = true;
  if (ending.cutsPower) await cutPower(team, database);
  await stop(team, ending, database);
}

const needsDatabase = ({ env }: Application): boolean => env["ROLE"] === "web" || env["ROLE"] === "worker";

async function cutPower({ site, promises }: Team, database: string): Promise<void> {
  const { nodes, story } = site;
  const placed = new Set(site.processes.map(({ allocationId }) => allocationId));
  story.tell("all machines lose their power");
  for (const machine of nodes.machines) nodes.powerOff(machine);
  await site.sleep(POWER_CUT_MS);
  promises.onEachLaunch = (started) => {
    const serves = site.processes.some(({ group, isServing }) => group === database && isServing);
    if (needsDatabase(started) && placed.has(started.allocationId) && !serves)
      story.broken("a boot follows depends_on", `${started.group} starts before ${database} serves`);
  };
  for (const machine of nodes.machines) nodes.boot(machine);
  await site.sleep(SETTLE_MS);
  promises.onEachLaunch = undefined;
  if (promises.differences().length > 0) story.broken("a boot follows depends_on", promises.differences().join("; "));
}

async function stop({ site, promises, killLeader }: Team, ending: Ending, database: string): Promise<void> {
  const { story } = site;
  promises.onEachSignal = ({ group }) => {
    const dependent = group === database ? site.processes.find(needsDatabase) : undefined;
    if (dependent)
      story.broken("a stop follows depends_on", `${database} gets its signal while ${dependent.group} runs`);
  };
  promises.accept({ services: [] });
  promises.isPurged = ending.purges;
  story.tell(`$ job stop${ending.purges ? " -purge" : ""}`);
  await site.request("DELETE", `/v1/job/${PROJECT}?purge=${ending.purges}`);
  if (ending.leaderDiesAfterMs !== undefined) site.world.after(ending.leaderDiesAfterMs, killLeader);
  if (!(await site.until(() => site.processes.length === 0, SETTLE_MS)))
    story.broken("a stop follows depends_on", `${site.processes[0]?.group} still runs`);
}
