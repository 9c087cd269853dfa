export { splitCommand } from "./model/command.js";
export {
  type KeyPath,
  type LoadedProject,
  type LoadOptions,
  listedFiles,
  loadProject,
  loadProjectName,
} from "./model/load-project.js";
export type { Location, Problem } from "./model/problems.js";
export type { Project } from "./model/project.js";
export { DEFAULT_FILE_NAMES } from "./release/file-record.js";
export { groupsOf, nodeOf } from "./release/groups.js";
export { loginOf } from "./release/logins.js";
export { asRunRecord } from "./release/one-shots.js";
export {
  type Decision,
  type DeploymentStep,
  type DryRun,
  type JobToRegister,
  type Memory,
  NO_NODE,
  type Note,
  type Observed,
  type ObservedJob,
  type PasswordChange,
  type ProjectState,
  type ReleaseOptions,
  type Response,
  type Risk,
  RISKS,
  type Step,
  type TriedPassword,
  type Wanted,
} from "./release/model.js";
export { nextStep, rehearse, unreleasedAfter } from "./release/next-step.js";
export {
  ONE_OFF_META,
  oneOffJob,
  runsAlone,
  oneOffPrefix,
  type OneOffRequest,
  type OneOffSource,
  withMemoryLimit,
  withTypedWords,
} from "./release/one-off.js";
export { foreignJobReason, isReleasedJob } from "./release/refusals.js";
export {
  releaseOf,
  releasesOf,
  rollbackTargetOf,
  scheduleRevisionsOf,
  unreleasedSchedules,
} from "./release/releases.js";
export { oldValueRisks, tasksToCompare } from "./release/old-values.js";
export { passwordVerdict } from "./release/password-release.js";
export { earlierPasswords, passwordsToTry } from "./release/passwords.js";
export { planRollback, type RollbackPlan } from "./release/rollback.js";
export { selectedServices, selectServices } from "./release/selection.js";
export { isRemoved } from "./release/situation.js";
export { mayRunDatabase } from "./release/storage-places.js";
export { missingVolumes, mountedVolumes } from "./release/storage.js";
export { type Build, buildsOf, type BuiltImage, isBuilt, sharedNameOf, withBuiltImages } from "./translation/builds.js";
export { type KnownImage, type Target, taskNameOf } from "./translation/context.js";
export { PULL_TIME_NS } from "./translation/pull-time.js";
export { knownImagesOf, type PullPolicy } from "./translation/images.js";
export {
  jobsOf,
  type NamedGroup,
  type OneShot,
  type ProjectJob,
  type Storage,
  translateProject,
  type Translation,
  wholeOf,
} from "./translation/translate.js";
export { type Variable, variablePathsOf } from "./translation/values.js";
