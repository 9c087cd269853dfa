// Deterministic simulation of whole servers: network, disk, clocks and checkers.
export { type Mutation, mutations } from "./mutations.js";
export { faultNames, optionNames, OPTIONS, type SimulationOptions, standardOptions } from "./options.js";
export { changesOf, optionsOf, type Run, runSeeds } from "./runs.js";
export { describeChanges, shrink, type ShrinkResult } from "./shrink.js";
export { simulate, type SimulationResult } from "./simulation.js";
