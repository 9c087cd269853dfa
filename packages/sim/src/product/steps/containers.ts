// Releases whose nodes must pull an image, by "Old copies wait for the images" in docs/running-jobs/deployments.md.
import { MISTYPED } from "../model/job-file.js";
import { chance, checksumOf, seconds } from "./choices.js";
import { withGroups } from "./job-features.js";
import type { SimulatedJob } from "./jobs.js";
import type { Step } from "./scenario.js";

/** The same job with `docker` as its main driver. Most releases that would crash have a mistyped image instead. */
export const withContainers = (job: SimulatedJob): SimulatedJob =>
  withGroups(job, "containers", ({ Tasks: [main, ...others] }, { name, bug }) => {
    const isMistyped = bug === "crash" && checksumOf(name) % 3 !== 0;
    const Config = { ...main?.Config, image: `${isMistyped ? MISTYPED : "app"}:${name}` };
    const Env = { ...main?.Env, ...(isMistyped && { BUG: MISTYPED }) };
    return { Tasks: [{ ...main, Driver: "docker", Config, Env }, ...others] };
  });

/** The registry refuses all machines, or some of them. */
export const loseRegistry: Step = (scenario, random) => {
  const { nodes, story } = scenario.parts;
  const [downSeconds, share] = [seconds(random, 20), chance(random, 0.7) ? 1 : 0.5];
  const machines = nodes.machines.filter(({ images }) => chance(random, share) && !images.isRegistryAway);
  if (machines.length === 0) return;
  story.tell(`the registry refuses ${machines.map(({ name }) => name).join(", ")} for ${downSeconds} s`);
  for (const { images } of machines) images.isRegistryAway = true;
  scenario.later(downSeconds, () => machines.forEach(({ images }) => (images.isRegistryAway = false)));
};
