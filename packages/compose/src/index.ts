export { type KeyPath, type LoadedProject, type LoadOptions, loadProject } from "./model/load-project.js";
export type { Location, Problem } from "./model/problems.js";
export type { Project } from "./model/project.js";
export type { Target } from "./translation/context.js";
export { PULL_TIME_NS } from "./translation/group.js";
export {
  type NamedGroup,
  type OneShot,
  type ProjectJob,
  REVISION_META,
  type Storage,
  translateProject,
  type Translation,
} from "./translation/translate.js";
export type { Variable } from "./translation/values.js";
