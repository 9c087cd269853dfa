// Deterministic simulation of whole servers: network, disk, clocks and checkers.
export { type Mutation, mutations } from "./mutations.js";
export { faultNames, optionNames, OPTIONS, type SimulationOptions, standardOptions } from "./options.js";
export { changesOf, optionsOf, type Run, runSeeds } from "./runs.js";
export { describeChanges, shrink, type ShrinkResult } from "./shrink.js";
export { simulate, type SimulationResult } from "./simulation.js";
export { type ProductResult, simulateProduct } from "./product/run.js";
export { replayCommand, type ScriptChanges, scriptOf, shrinkScript } from "./product/shrink.js";
export { productMutations } from "./product/mutations.js";
export { JOB_KINDS } from "./product/steps/jobs.js";
export { type Script, STEPS } from "./product/steps/script.js";
