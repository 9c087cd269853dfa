// Like hunt-product.mjs, for alerts.
import { simulateAlerts } from "@steppe/sim";
import { huntSeeds } from "./hunt-seeds.mjs";

await huntSeeds(simulateAlerts);
