// `npm run sim -- --alerts`: problems that come and go, and their alerts.
import { ALERT_FAULTS, simulateAlerts } from "../../packages/sim/dist/index.js";
import { seedCommands } from "./seed-commands.mjs";

export function list() {
  console.log(`Faults: ${Object.keys(ALERT_FAULTS).join(", ")}`);
}

export const { replay, runMany } = seedCommands("--alerts", simulateAlerts);
