// A migration or a launch takes long, and its node's agent is away meanwhile. The team tries to get on.
import { must } from "@steppe/shared";

import type { Application } from "../product/nodes/application.js";
import type { ReleaseCommand } from "./command.js";
import { CHANGES, PROJECT, type ProjectFile, SCHEDULE } from "./project-file.js";
import type { ReleasePromises } from "./promises.js";
import type { Absence } from "./script.js";
import type { Site } from "./site.js";

/** For how long the work goes on after its node has returned. */
const REST_SECONDS = 150;
const RETURN_MS = 60_000;

interface Team {
  readonly site: Site;
  readonly command: ReleaseCommand;
  readonly promises: ReleasePromises;
}

/** Resolves with the file that the team releases afterwards. */
export async function playAbsence(team: Team, absence: Absence, last: ProjectFile): Promise<ProjectFile> {
  const { site, command, promises } = team;
  const { work, cause, afterMs, seconds, reaction } = absence;
  const upgraded = (file: ProjectFile): ProjectFile => ({
    ...file,
    ...CHANGES.application(file, 0),
    schedule: (file.schedule ?? 0) + 100,
  });
  const release = async (file: ProjectFile): Promise<void> => {
    site.story.tell("$ job run");
    promises.accept(file);
    site.story.tell(`  the command ends: ${await command.run(file, () => undefined)}`);
  };
  const force = (): Promise<unknown> => attempt(site, "PUT", `/v1/job/${SCHEDULE}/periodic/force`);

  let file = upgraded(last);
  let slow: Application | undefined;
  promises.onceLaunched(work, (application) => {
    slow = application;
    site.world.after(afterMs, () => setAway(team, application, cause, true));
  });
  await release({ ...file, slowWork: { name: work, seconds: seconds + REST_SECONDS } });
  if (work === "report") await force();
  await site.until(() => slow !== undefined, RETURN_MS);
  const first = must(slow, "the slow work has started");
  await site.sleep(RETURN_MS);

  if (reaction === "stop" || reaction === "purge")
    for (const id of new Set([first.jobID, work === "report" ? SCHEDULE : `${PROJECT}-${work}`]))
      await attempt(site, "DELETE", `/v1/job/${encodeURIComponent(id)}?purge=${reaction === "purge"}`);
  if (reaction === "change") file = upgraded(file);
  await site.sleep(Math.max(0, first.startedMs + seconds * 1000 - site.world.nowMs));
  // The services cannot be released without the node, but the schedule can.
  if (work === "migrate") await release(file);
  else await command.registerSchedule(file).then(force);
  await site.sleep(RETURN_MS / 2);

  setAway(team, first, cause, false);
  await site.sleep(RETURN_MS);
  await site.until(() => !first.isRunning, REST_SECONDS * 1000);
  promises.isMachineAway = false;
  return file;
}

/** The servers may refuse the request. */
function attempt(site: Site, method: "PUT" | "DELETE", path: string): Promise<unknown> {
  site.story.tell(`$ ${method} ${path}`);
  return site.request(method, path).catch(() => site.story.tell("  refused"));
}

function setAway({ site, promises }: Team, { nodeID }: Application, cause: Absence["cause"], isAway: boolean): void {
  const machine = must(site.nodes.machineOf(nodeID), "no disk is erased");
  site.story.tell(`${machine.name} ${isAway ? `is away: ${cause}` : "is back"}`);
  promises.isMachineAway = true;
  if (cause === "cut off") machine.isCutOff = isAway;
  else if (isAway) site.nodes.killAgent(machine);
  else site.nodes.startAgent(machine);
}
