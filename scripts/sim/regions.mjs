// `npm run sim -- --regions`: a job in two or three regions.
import { REGION_STEPS, REGION_FAULTS, regionScriptOf, simulateRegions } from "../../packages/sim/dist/index.js";
import { seedCommands } from "./seed-commands.mjs";

export function list() {
  console.log(`Steps: ${REGION_STEPS.join(", ")}\n\nFaults: ${REGION_FAULTS.join(", ")}`);
}

export const { replay, runMany } = seedCommands("--regions", (seed, onTrace) =>
  simulateRegions(regionScriptOf(seed), onTrace),
);
