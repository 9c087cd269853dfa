/*
 * Rows of the Controller API. A host is a node, an engine a job and a launch an allocation: those rows are in their own tables, and these
 * hold what only this API knows. Times are milliseconds since the Unix epoch, by the leader's clock; 0 is never.
 */

/** What a host is told to do: its own mode, in the API's words. */
export const HostMode = { continue: "continue", drain: "drain", pause: "pause", terminate: "terminate" } as const;
export type HostMode = (typeof HostMode)[keyof typeof HostMode];

/** What a host says of itself when it registers (`HostDetail` of the API), as it is shown again. */
export interface HostInfo {
  agentCommitID: string;
  agentLabel: string;
  agentVersionNumber: string;
  cloudProviderInstanceId: string;
  dockerHostID: string;
  dockerInfo: string;
  drainDetail: string;
  drainReason: string;
  hostID: string;
  ips: string[];
  serverTypeID: string;
  shouldExpire: boolean;
  suggestedRuntimeTTL: number;
  terminationDetail: string;
  terminationReason: string;
}

/** A host; the node of the same ID is what the scheduler sees of it. */
export interface ControllerHost {
  ID: string;
  /** SHA-256 of the token that the host shows, in hexadecimal: also the secret of its node. */
  TokenHash: string;
  Info: HostInfo;
  Mode: HostMode;
  /** Containers of the host's own (registry, database, ...), which nobody is told to terminate. */
  OwnContainerIDs: string[];
  RegisteredAtMs: number;
  /** When the host is to end; it is drained some time before. */
  ExpiresAtMs: number;
  CreateIndex: number;
  ModifyIndex: number;
}

export const EngineState = { active: "active", paused: "paused", replace: "replace" } as const;
export type EngineState = (typeof EngineState)[keyof typeof EngineState];

/** An engine: what its builds are versions of. Its instances run as the job of the same ID. */
export interface Engine {
  ID: string;
  Name: string;
  State: EngineState;
  /** Takes this engine's work while `State` is `replace`; "" otherwise. */
  ReplacementEngineID: string;
  /** Work is complete as soon as it is submitted. */
  SkipsWork: boolean;
  /** Added to the priority of new work. */
  PriorityAdjustment: number;
  /** `chunk`, `stream`, `batch` or `any`. */
  Type: string;
  Namespace: string;
  /** How many instances are to run. */
  Instances: number;
  /** The build that its job runs; "" where none may. */
  ActiveBuildID: string;
  /** The other fields of `EngineDetail`, as the client gave them. */
  Detail: Record<string, unknown>;
  CreatedAtMs: number;
  ModifiedAtMs: number;
  CreateIndex: number;
  ModifyIndex: number;
}

export const BuildState = { active: "active", paused: "paused", replaced: "replaced" } as const;
export type BuildState = (typeof BuildState)[keyof typeof BuildState];

/** A build of an engine. The newest active one runs. */
export interface EngineBuild {
  ID: string;
  EngineID: string;
  Version: number;
  State: BuildState;
  DockerImage: string;
  /** Seconds that an instance lives at most. */
  DefaultTTLSeconds: number;
  /** By the processor's 1024ths, bytes and pieces; 0 where it does not say. */
  SoftVCPULimit: number;
  SoftMemoryBytesLimit: number;
  SoftGPULimit: number;
  DiskFreeBytes: number;
  LicenseExpirationSeconds: number;
  Environment: Record<string, string>;
  /** Handed to hosts as it is: command, args and the like. */
  ContainerConfig: Record<string, unknown>;
  Detail: Record<string, unknown>;
  CreatedAtMs: number;
  ModifiedAtMs: number;
  CreateIndex: number;
  ModifyIndex: number;
}

/** A running engine that has made itself known: the identity of an allocation, where it was launched as one. */
export interface EngineInstance {
  ID: string;
  EngineID: string;
  AdditionalEngineIDs: string[];
  BuildID: string;
  HostID: string;
  /** The allocation; "" for one that nobody launched. */
  LaunchID: string;
  TokenHash: string;
  /** `active` or `terminated`. */
  Status: string;
  /** `EngineInstanceInfo` as the instance sent it. */
  Info: Record<string, unknown>;
  RegisteredAtMs: number;
  /** When it should end by itself; it is ended some time after. */
  ExpiresAtMs: number;
  EndedAtMs: number;
  EndReason: string;
  CreateIndex: number;
  ModifyIndex: number;
}

export const WorkStatus = {
  /** Waits for an instance. */
  queued: "queued",
  /** Waits for its next attempt. */
  delayed: "delayed",
  leased: "leased",
  complete: "complete",
  failed: "failed",
  aborted: "aborted",
} as const;
export type WorkStatus = (typeof WorkStatus)[keyof typeof WorkStatus];

/** Who works on an item, or did last. */
export interface WorkLease {
  InstanceID: string;
  WorkRequestID: string;
  LeasedAtMs: number;
}

/** A piece of work for an engine. It is leased to one instance at a time, and complete once. */
export interface WorkItem {
  /** `internalTaskID` of the API. */
  ID: string;
  EngineID: string;
  /** Higher ones come first. */
  Priority: number;
  /** Its place among those that were submitted together. */
  Position: number;
  /** One of `WorkStatus`. */
  Status: string;
  /** What the instance gets beside the ids: payload, inputs and outputs, and whose it is. */
  Item: Record<string, unknown>;
  /** How often it has been leased. */
  Attempts: number;
  AttemptsMax: number;
  RetryDelayMs: number;
  Lease: WorkLease | null;
  /** When it was put into the queue; missing in rows of earlier versions. */
  SubmittedAtMs?: number;
  /** When a delayed one may be leased again. */
  DueAtMs: number;
  EndedAtMs: number;
  /** Why the last attempt failed; "" where none did. */
  FailureReason: string;
  FailureDetail: string;
  Output: unknown;
  CreateIndex: number;
  ModifyIndex: number;
}
