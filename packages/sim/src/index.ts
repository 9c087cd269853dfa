// Deterministic simulation of whole servers: network, disk, clocks and checkers.
export { mutations } from "./mutations.js";
export { faultNames, optionNames, OPTIONS, standardOptions } from "./options.js";
export { changesOf, optionsOf, runSeeds } from "./runs.js";
export { describeChanges, shrink } from "./shrink.js";
export { simulate } from "./simulation.js";
export { contentsOf, simulateProduct } from "./product/run.js";
export { replayCommand, scriptOf, shrinkScript } from "./product/shrink.js";
export { productMutations } from "./product/mutations.js";
export { JOB_KINDS } from "./product/steps/jobs.js";
export { type Script, STEPS } from "./product/steps/script.js";
export { releaseMutations } from "./releases/mutations.js";
export { CHANGES } from "./releases/project-file.js";
export { simulateReleases } from "./releases/run.js";
export { INTERRUPTIONS, type ReleaseScript, releaseScriptOf, type ScriptedRelease } from "./releases/script.js";
export { BACKUP_SCRIPTS, simulateBackup } from "./backup/run.js";
export { regionMutations } from "./regions/mutations.js";
export { simulateRegions } from "./regions/run.js";
export { REGION_FAULTS, REGION_STEPS, regionScriptOf } from "./regions/script.js";
