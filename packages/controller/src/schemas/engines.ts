import type { Static } from "@sinclair/typebox";
import { any, bool, described, int, list, map, needed, omit, str, struct, word } from "@steppe/structs";

import { LAUNCH_STATUSES, listFields } from "./hosts.js";

/** `instances` (how many run) and `namespace` (of the engine's job) are Steppe's extensions. */
export const EngineDetailSchema = struct("EngineDetail", {
  applicationIDsJSON: omit(str()),
  child_priority_adjustment_on_complete: omit(int()),
  createdDateTime: omit(str()),
  dependencyJSON: omit(str()),
  dontrunComplete: omit(bool()),
  edge_version: omit(int()),
  engineCategoryID: omit(str()),
  engineID: omit(str()),
  engineName: omit(str()),
  engineOutputType: omit(str()),
  engineState: omit(word(["active", "paused", "replace"])),
  engineType: omit(word(["chunk", "stream", "batch", "any"])),
  fieldsJSON: omit(str()),
  internalOrganizationID: omit(str()),
  jwtRightsJSON: omit(str()),
  modifiedDateTime: omit(str()),
  parallelProcessing: omit(bool()),
  parentCompleteBeforeStart: omit(bool()),
  priority_adjustment: omit(int()),
  replacementEngineID: omit(str()),
  validationJSON: omit(str()),
  instances: omit(int()),
  namespace: omit(str()),
});
export type EngineDetail = Static<typeof EngineDetailSchema>;

/** `env` and `containerConfig` are Steppe's extensions. The host receives them with each launch. */
export const BuildDetailSchema = struct("BuildDetail", {
  buildDefaultTTL: omit(int()),
  buildID: omit(str()),
  buildState: omit(word(["active", "paused", "replaced"])),
  createdDateTime: omit(str()),
  diskFreeBytes: omit(int()),
  dockerImage: omit(str()),
  engineID: omit(str()),
  licenseExpirationTimestamp: omit(int()),
  manifestClusterSize: omit(str()),
  manifestCustomProfile: omit(str()),
  manifestEngineMode: omit(str()),
  manifestEngineName: omit(str()),
  manifestGPUSupported: omit(str()),
  manifestRequireEC2: omit(bool()),
  modifiedDateTime: omit(str()),
  softGPULimit: omit(int()),
  softMemoryBytesLimit: omit(int()),
  softVCPULimit: omit(int()),
  version: omit(int()),
  env: omit(map(str())),
  containerConfig: omit(map(any())),
});
export type BuildDetail = Static<typeof BuildDetailSchema>;

export const EnginesSchema = struct("EnginesResponse", listFields(EngineDetailSchema));
export const BuildsSchema = struct("BuildsResponse", listFields(BuildDetailSchema));

export const EngineReplaceSchema = struct("EngineReplaceRequest", { replacementEngineID: str() });
export const BuildReplaceSchema = struct("BuildReplaceRequest", { replacementBuildID: str() });

const ReportedErrorSchema = struct("Error", { errorId: str(), errorDescription: str(), errorDetail: str() });

export const EngineInstanceInfoSchema = struct("EngineInstanceInfo", {
  additionalEngineIDs: list(str()),
  buildID: str(),
  dockerContainerID: described("Identifies an instance that repeats its registration.", str()),
  engineID: needed(described("`ENGINE_ID` of the environment.", str())),
  engineInstanceID: described("An optional UUID that the instance chooses.", str()),
  engineToolkitVersion: str(),
  errors: list(ReportedErrorSchema),
  hostID: str(),
  launchEnvVariables: map(any()),
  launchID: described("`LAUNCH_ID` of the environment.", str()),
  launchStatus: described("`complete` if a host reports that a launch has finished.", word(LAUNCH_STATUSES)),
  launchStatusInfo: str(),
  licenseExpirationSeconds: int(),
  runtimeExpirationSeconds: int(),
  startupTimestamp: int(),
  status: word(["active", "terminated"]),
  warnings: list(ReportedErrorSchema),
});
export interface EngineInstanceInfo extends Static<typeof EngineInstanceInfoSchema> {}

/** An instance as operators see it. */
export const InstancesSchema = struct(
  "EngineInstances",
  listFields(
    struct("EngineInstanceState", {
      ...EngineInstanceInfoSchema.properties,
      mode: described("Whether it has work now.", word(["idle", "processing"], "idle")),
    }),
  ),
);

/** A launch is one container on a host: pending, running or finished. */
export const LaunchesSchema = struct(
  "Launches",
  listFields(
    struct("Launch", {
      launchID: str(),
      engineID: str(),
      buildID: str(),
      hostID: str(),
      launchStatus: word(LAUNCH_STATUSES, "pending"),
      launchSuccessful: described("False once it has failed or was lost.", bool()),
      launchStatusInfo: str(),
      createdDateTime: str(),
      modifiedDateTime: str(),
    }),
  ),
);

export const RegistrationInfoSchema = struct("EngineInstanceRegistrationInfo", {
  action: word(["launch", "terminate"], "launch"),
  engineInstanceID: str(),
  engineInstanceToken: str(),
  runtimeExpirationSeconds: int(),
});
