// `npm run sim -- --releases`: the releases of a Compose project on a whole cluster.
import { CHANGES, INTERRUPTIONS, releaseScriptOf, simulateReleases } from "../../packages/sim/dist/index.js";
import { seedCommands } from "./seed-commands.mjs";

export function list() {
  console.log(`Changes: ${Object.keys(CHANGES).join(", ")}\n\nInterruptions: ${INTERRUPTIONS.join(", ")}`);
}

export const { replay, runMany } = seedCommands("--releases", (seed, onTrace) =>
  simulateReleases(releaseScriptOf(seed), onTrace),
);
