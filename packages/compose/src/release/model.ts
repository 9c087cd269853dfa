// What goes into a decision of a release, and what comes out. All of it is plain data.
import type { AllocListStub, Deployment, DeploymentState, Evaluation, Job, JobListStub } from "@steppe/structs";

import type { ProjectJob, Translation } from "../translation/translate.js";
import type { Variable } from "../translation/values.js";

/** What a release refuses, unless `-allow` names it. */
export const RISKS = [
  "other-node",
  "public-port",
  "shared-data",
  "shared-domain",
  "unused-volume",
  "lost-writes",
  "new-password",
  "unknown-outcome",
  "missing-file",
] as const;
export type Risk = (typeof RISKS)[number];

export interface ReleaseOptions {
  readonly allows?: readonly Risk[];
  /** The last step is not awaited. */
  readonly detaches?: boolean;
  /** The end of a service that runs once is awaited, even if no other service needs it. */
  readonly waits?: boolean;
  /** The `JobModifyIndex` that the main job must have. */
  readonly checkIndex?: number | undefined;
  readonly preservesCounts?: boolean;
  readonly preservesResources?: boolean;
  readonly isNamedAfterDirectory?: boolean;
  /** The paths of the Compose files: from the top of their Git checkout, or absolute if they are in none. */
  readonly files?: readonly string[];
  /** The jobs are from this version of the main job, and not from a file. */
  readonly rollbackTo?: number;
}

export interface Wanted {
  readonly translation: Translation;
  readonly namespace: string;
  /** The `key` and the `nodeID` of the translation's target. */
  readonly key: string;
  readonly nodeID: string;
  readonly options: ReleaseOptions;
  /** The groups of the main job that the command does not name. */
  readonly unnamed?: readonly string[];
}

/** Stands for the project's node until its first volume has chosen one. */
export const NO_NODE = "NODE_ID";

/** What the cluster remembers of a project, also after a purge. */
export interface ProjectState {
  readonly key?: string;
  readonly node?: string;
  /** `Storage.anonymous` of the last run, as JSON. */
  readonly anonymous?: string;
  /** A `StorageRecord`, as JSON. */
  readonly storage?: string;
  /** The `files` of the last run for all services, and those that later runs have added, as JSON. */
  readonly files?: string;
}

export type DeploymentRow = Omit<Deployment, "TaskGroups"> & {
  readonly TaskGroups: Readonly<Record<string, Omit<DeploymentState, "RequireProgressBy">>>;
};

export interface ObservedJob {
  /** The current version comes first. They must be read before the other rows, which then explain them. */
  readonly versions: readonly Job[];
  readonly deployments: readonly DeploymentRow[];
  readonly allocations: readonly AllocListStub[];
  /** Those of an earlier batch job with the same ID. They may still run. */
  readonly purgedAllocations?: readonly AllocListStub[];
  readonly evaluations: readonly Evaluation[];
}

export type History = Pick<ObservedJob, "versions" | "deployments">;

/** A setting of a database's task, such as POSTGRES_PASSWORD, that differs between two versions. */
export interface PasswordChange {
  readonly group: string;
  readonly task: string;
  readonly setting: string;
  readonly before: string;
  readonly after: string;
}

export interface TriedPassword extends PasswordChange {
  readonly accepted: "old" | "new" | "both" | "unknown";
}

export interface Observed {
  /** On a monotonic clock. */
  readonly nowMs: number;
  readonly state: ProjectState;
  /** The namespace's host volumes. */
  readonly volumes: readonly {
    readonly Name: string;
    readonly NodeID: string;
    readonly State: string;
    readonly FormerNodeIDs?: readonly string[] | null | undefined;
  }[];
  /** By a database's external volume or path of the node: the IDs of the jobs that use it. */
  readonly dataUsers?: ReadonlyMap<string, readonly string[]>;
  /** The variables of the services with storage, in all kept versions. For a new password, also of the others. */
  readonly values?: readonly Variable[];
  /** What the databases said to the file's new passwords, before the run's first step. */
  readonly passwords?: readonly TriedPassword[];
  /** Empty for a token that may not read nodes. */
  readonly nodes: readonly { readonly ID: string; readonly Name: string; readonly SchedulingEligibility?: string }[];
  /** The jobs whose IDs could be those of the project. */
  readonly nearJobs: readonly (Pick<JobListStub, "ID" | "Meta"> &
    Partial<Pick<JobListStub, "ParentID" | "Periodic" | "Status" | "Stop">>)[];
  /** By ID: the main job, the file's batch jobs, those that it no longer has, and the one-off commands. */
  readonly jobs: ReadonlyMap<string, ObservedJob>;
}

export type JobToRegister = ProjectJob["job"];

/** `summary` is the step's line in a plan. */
export type Step =
  | { readonly kind: "refuse"; readonly reason: string }
  | { readonly kind: "saveState"; readonly state: ProjectState }
  /** The caller then translates the file again, with the volume and its node. */
  | { readonly kind: "createVolume"; readonly name: string; readonly summary: string }
  | { readonly kind: "dryRun"; readonly job: JobToRegister }
  | {
      readonly kind: "register";
      readonly job: JobToRegister;
      /** To be stored first. */
      readonly variables: readonly Variable[];
      /** The job must still have this `JobModifyIndex`. */
      readonly index: number;
      readonly summary: string;
    }
  /** Keeps the current version of a batch job from the garbage collector. */
  | { readonly kind: "keepRecord"; readonly jobID: string }
  | { readonly kind: "promote"; readonly deploymentID: string; readonly groups: string[] }
  | { readonly kind: "failDeployment"; readonly deploymentID: string; readonly reason: string }
  | { readonly kind: "markUnstable"; readonly jobID: string; readonly version: number }
  /** `onlyStops`: a launch of the job still runs, and needs its variables. */
  | { readonly kind: "purge"; readonly jobID: string; readonly onlyStops: boolean; readonly summary: string }
  | { readonly kind: "wait" }
  /**
   * `code` is the exit code: 1 for a failure, and 2 if a service has found no node. `unreleased` is the line to print
   * last, if steps are left.
   */
  | { readonly kind: "end"; readonly code: number; readonly unreleased?: string };

export type DeploymentStep = Extract<Step, { deploymentID: string }>;

/** The response to the step before. It is empty for the other kinds of step, and if the outcome is unknown. */
export interface Response {
  readonly dryRun?: DryRun;
  /** The `JobModifyIndex` after a registration. */
  readonly registeredIndex?: number;
  /** The servers have accepted or refused this step. */
  readonly answered?: DeploymentStep;
}

export interface DryRun {
  readonly Warnings: string;
  readonly FailedTGAllocs: Readonly<Record<string, unknown>> | null;
  readonly Annotations: { readonly DesiredTGUpdates: Readonly<Record<string, { Canary: number }>> | null } | null;
}

/** What a person is to see. The caller prints `progress`, `events` and `obstacles` only when they change. */
export type Note =
  | { readonly kind: "heading" | "line" | "warning"; readonly text: string }
  | { readonly kind: "progress"; readonly key: string; readonly text: string }
  | { readonly kind: "events" | "output"; readonly allocation: AllocListStub }
  | { readonly kind: "obstacles"; readonly evaluation: Evaluation; readonly groups: readonly string[] };

/** What one run knows besides the cluster's state. A run that begins without it still arrives at the same end. */
export interface Memory {
  /** The index of the stage that is under way. */
  stage: number;
  /** How long the run has been watching the cluster. An outage of the servers does not count. */
  watchedMs: number;
  observedMs: number | undefined;
  own: StageMemory;
}

/** Begins empty with each stage. Its times are values of `watchedMs`. */
export interface StageMemory {
  /** How many jobs the servers have checked. */
  checked?: number;
  /** The groups whose canary finds no node with its ports free. */
  withoutCanary?: string[];
  /** The groups that have no room for several canaries. */
  withOneCanary?: string[];
  /** The registration that was sent last. */
  sent?: { index: number; job: JobToRegister };
  /** The `JobModifyIndex` of the version that the stage follows. */
  followed?: number;
  /** The groups that the stage has to bring to the file's version. */
  released?: string[];
  /** See `ComposeRelease.DownBefore`. */
  downBefore?: string[];
  /** The stage releases a password. A service that does not work with it alone may work with the rest of the file. */
  goesOnAfterFault?: boolean;
  /** Older servers have ignored the request to revert the followed version. */
  needsCommand?: boolean;
  hasKeptRecord?: boolean;
  /** See `Response.answered`. A refused step is not repeated, but one that has met an outage is. */
  answered?: DeploymentStep[];
  /** The observation of canaries has delayed the stop of old copies, whose room another service may need. */
  hasObservedCanaries?: boolean;
  /** The followed version was not yet stable when this run began to judge it. */
  hasSeenUnstable?: boolean;
  /** Somebody else has stopped or changed the main job, so repeating the command would undo that. */
  isChangedByOthers?: boolean;
  /** By name: since when a condition has held. */
  sinceMs?: Record<string, number>;
  /** By allocation: its restarts when it was first seen or last healthy, and when that was. */
  seen?: Record<string, { restarts: number; sinceMs: number }>;
  /** By allocation: its restarts, whether it was healthy since the last, and how many have followed its health. */
  relapses?: Record<string, { restarts: number; wasHealthy: boolean; count: number }>;
  /** Set once the followed version has been given up. */
  failure?: { code: number; reason: string; absentNode?: string };
}

export interface Decision {
  readonly step: Step;
  /** To be printed before the step is taken. */
  readonly notes: readonly Note[];
  /** For the next decision, also if the step's outcome is unknown. */
  readonly memory: Memory;
}
