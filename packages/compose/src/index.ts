export { type KeyPath, type LoadedProject, type LoadOptions, loadProject } from "./model/load-project.js";
export type { Location, Problem } from "./model/problems.js";
export type { Project } from "./model/project.js";
