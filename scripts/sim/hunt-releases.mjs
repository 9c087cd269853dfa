// Like hunt-product.mjs, for the releases of a Compose project.
import { releaseScriptOf, simulateReleases } from "@steppe/sim";
import { huntSeeds } from "./hunt-seeds.mjs";

await huntSeeds((seed) => simulateReleases(releaseScriptOf(seed)));
