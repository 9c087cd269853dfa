// Like hunt-product.mjs, for a job in several regions.
import { regionScriptOf, simulateRegions } from "@steppe/sim";
import { huntSeeds } from "./hunt-seeds.mjs";

await huntSeeds((seed) => simulateRegions(regionScriptOf(seed)));
