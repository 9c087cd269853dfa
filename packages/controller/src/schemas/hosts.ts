import type { Static, TSchema } from "@sinclair/typebox";
import {
  always,
  any,
  bool,
  described,
  float,
  int,
  list,
  map,
  needed,
  omit,
  ptr,
  str,
  struct,
  word,
} from "@steppe/structs";

/** Why a host is drained or terminated. */
const REASONS = ["none", "controller", "expiration", "spot", "user", "hardware", "other"] as const;

/** The description that a host sends of itself. */
export const HostDetailSchema = struct("HostDetail", {
  agentCommitID: str(),
  agentLabel: str(),
  agentVersionNumber: str(),
  cloudProviderInstanceId: described("The machine's ID. It identifies a host that has lost its own ID.", str()),
  dockerHostID: described("The machine's ID if `cloudProviderInstanceId` is empty.", str()),
  dockerInfo: str(),
  drainDetail: str(),
  drainReason: word(REASONS, "none"),
  hostID: described("A UUID: the ID from an earlier registration, or nothing.", str()),
  ips: list(str()),
  serverTypeID: described("The kind of machine. Builds can require it, and lists can be filtered by it.", str()),
  shouldExpire: described("The host is drained and terminated when its time is over.", bool()),
  suggestedRuntimeTTL: described("The host's lifetime in seconds, if it expires.", int()),
  terminationDetail: str(),
  terminationReason: word(REASONS, "none"),
});

/** A container on a host. Memory and disk are in bytes, and CPU in percent. `logTail` is optional. */
export const HostStatusContainerSchema = struct("HostStatusContainer", {
  CPUUtilization: float(),
  diskAvailableRoot: int(),
  dockerContainerId: needed(described("The host's own name of the container.", str())),
  engineID: str(),
  engineInstanceID: str(),
  launchID: described(
    "`launchId` of the order by which it was started; without it the container is terminated.",
    str(),
  ),
  memoryAvailable: int(),
  memoryUsed: int(),
  numGPU: int(),
  logTail: str(),
});
export interface HostStatusContainer extends Static<typeof HostStatusContainerSchema> {}

/** A host's free resources and running containers. `vCPUAvailable` is idle CPU in 1024ths of a processor. */
export const HostStatusSchema = struct("HostStatus", {
  CPUUtilized: float(),
  containerStatus: described(
    "Every container that runs now. One that is missing twice has ended.",
    list(HostStatusContainerSchema),
  ),
  diskAvailableOptAiware: int(),
  diskAvailableRoot: int(),
  hostID: str(),
  memoryAvailable: int(),
  memoryUsed: int(),
  numCPU: described("Processors; at least 1 at registration.", int()),
  numContainers: int(),
  numEngineInstances: int(),
  numGPU: int(),
  vCPUAvailable: int(),
});
export interface HostStatus extends Static<typeof HostStatusSchema> {}

const OwnContainerSchema = struct("HostLaunchService", { containerId: str() });

/** A host's own services. Only their container IDs are stored, so that these containers are never terminated. */
const HostLaunchConfigSchema = struct("HostLaunchConfig", {
  controller: ptr(OwnContainerSchema),
  modes: list(str()),
  nfs: ptr(OwnContainerSchema),
  postgres: ptr(OwnContainerSchema),
  registry: ptr(OwnContainerSchema),
});

export const HostRegisterRequestSchema = struct("HostRegisterRequest", {
  info: needed(ptr(HostDetailSchema)),
  launchConfig: ptr(HostLaunchConfigSchema),
  status: needed(ptr(HostStatusSchema)),
});
export interface HostRegisterRequest extends Static<typeof HostRegisterRequestSchema> {}

/** An order to launch one container. `launchId` is the allocation's ID, so a repeated order is idempotent. */
export const HostActionLaunchSchema = struct("HostActionLaunch", {
  buildId: str(),
  containerConfig: map(any()),
  containerType: word(["engine", "service"], "engine"),
  dockerImage: str(),
  engineId: str(),
  env: list(struct("EnvKeyValue", { key: str(), value: str() })),
  launchId: str(),
  name: str(),
  runtime: str(),
  runtimeTTL: int(),
  softMinMemory: int(),
  softMinvCPU: int(),
});
export interface HostActionLaunch extends Static<typeof HostActionLaunchSchema> {}

/** The orders to a host: its mode, and the containers to launch and to terminate. */
export const HostActionSchema = struct("HostAction", {
  launchContainer: list(HostActionLaunchSchema),
  launchNodeRedContainer: list(any()),
  mode: described("The mode of the host itself.", word(["continue", "drain", "pause", "terminate"], "continue")),
  reason: omit(
    described(
      "`late` if the host has missed reports and may continue, or the reason for a drain or termination.",
      str(),
    ),
  ),
  detail: omit(str()),
  nfsServers: list(any()),
  registries: list(any()),
  terminateContainer: list(struct("HostActionTerminate", { dockerContainerId: str() })),
});
export interface HostAction extends Static<typeof HostActionSchema> {}

export const HostRegisterResponseSchema = struct("HostRegisterResponse", {
  configProperties: map(str()),
  hostID: str(),
  hostToken: str(),
  mount: list(any()),
  status: HostActionSchema,
});

/** Body of drain and terminate. */
export const HostReasonRequestSchema = struct("HostReasonRequest", { detail: str(), reason: word(REASONS) });

export const SuccessSchema = struct("AdminOperationResponse", { success: bool() });

/** A host's status. A `late` host has missed its reports, and a `terminated` one has been ordered to shut down. */
export const HOST_STATES = ["ready", "draining", "paused", "late", "terminated"] as const;

/** A host as operators see it: its own description and its status. */
export const HostStateSchema = struct("HostState", {
  ...HostDetailSchema.properties,
  mode: word(["continue", "drain", "pause", "terminate"], "continue"),
  status: word(HOST_STATES, "ready"),
  lastReportTimestamp: described(
    "The time of its last report by the leader's clock, or 0 if a new leader has received none.",
    int(),
  ),
  numContainers: int(),
  registeredTimestamp: int(),
});

/** The fields of a paginated list response. */
export const listFields = <S extends TSchema>(row: S) => ({
  result: always(list(row), []),
  total: described("How many there are on all pages.", int()),
  nextToken: omit(described("`next_token` of the next page; missing on the last one.", str())),
  success: bool(),
});

export const HostsSchema = struct("AdminHostsGetResponse", listFields(HostStateSchema));

/** Selects the hosts of a bulk mode change, by ID or by a filter expression. */
export const HostsRequestSchema = struct("HostsRequest", {
  hostIDs: list(str()),
  filter: described('An expression over the fields of the list, such as `serverTypeID == "gold"`.', str()),
  ...HostReasonRequestSchema.properties,
});

export const HostsChangedSchema = struct("HostsChanged", { result: always(list(str()), []), success: bool() });

export const LAUNCH_STATUSES = ["pending", "running", "complete", "pending_terminate"] as const;

export const HostLaunchSchema = struct("GetHostLaunchResponse", {
  result: struct("HostLaunchDetail", {
    completedTimestamp: int(),
    createdDateTime: str(),
    hostID: str(),
    launchAction: word(["launch", "terminate"], "launch"),
    launchID: str(),
    launchStatus: word(LAUNCH_STATUSES, "running"),
    launchSuccessful: bool(),
    modifiedDateTime: str(),
    serverTypeID: str(),
  }),
  success: bool(),
});
