import { must } from "@steppe/shared";

import { QUOTA } from "../model/job-file.js";
import { chance } from "./choices.js";
import * as commands from "./commands.js";
import { HOST_VOLUME } from "../nodes/node-row.js";
import { DISK, type SimulatedJob } from "./jobs.js";
import type { Command, Scenario } from "./scenario.js";

/** The commands that create what is missing of a job's namespace and volumes. */
export function missingPrerequisites({ view, parts }: Scenario, job: SimulatedJob): Command[] {
  if (job.namespace === QUOTA.namespace && !view.get("namespaces", QUOTA.namespace))
    return commands.createNamespace(QUOTA.namespace);
  if (job.id === "db" && ![...view.scan("csiVolumes")].some(({ ID }) => ID === DISK))
    return [commands.addDisk(DISK, parts.nodes.storage)];
  if (job.id !== "cache") return [];
  const has = (nodeID: string): boolean =>
    view.byIndex("hostVolumes", "byNode", nodeID).some(({ Name }) => Name === HOST_VOLUME);
  const lacking = parts.nodes.machines.filter(({ settings }) => !has(settings.id));
  return lacking.map((machine) => commands.createHostVolume(HOST_VOLUME, machine));
}

/** Submits a job for the first time. Older servers refuse some features, so any command may fail. */
export async function submitFirstRelease(scenario: Scenario, job: SimulatedJob): Promise<void> {
  const random = scenario.parts.world.randomFor(`first release of ${job.id}`);
  for (const command of missingPrerequisites(scenario, job)) await scenario.send(command);
  if (scenario.parts.model.rules.get(job.id)?.needsLicence && chance(random, 0.8))
    commands.setLicence(scenario, must(scenario.parts.nodes.machines[0], "there are nodes"));
  if (job.hasTemplate) await scenario.send(commands.putVariable(job, commands.valueOf("v0")));
  const bug = job.mayCrash && chance(random, 0.5) ? "crash" : undefined;
  for (const one of job.needs ? [job.needs, job] : [job])
    await scenario.send(commands.runJob(scenario, one, { name: "r0", bug }));
  // A database that is late, for example: the copies miss their deadline, and serve afterwards.
  if (job.id !== "web" || !chance(random, 1 / 6)) return;
  await scenario.sleep(500);
  for (const machine of scenario.parts.nodes.machines)
    for (const application of machine.running) if (application.jobID === job.id) machine.sicken(application, 9000);
}
