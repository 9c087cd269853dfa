import type { Static } from "@sinclair/typebox";
import {
  always,
  bool,
  extension,
  type Input,
  int,
  list,
  map,
  nanos,
  omit,
  ptr,
  secret,
  str,
  struct,
  uint,
} from "../../schema/builders.js";
import { AffinitySchema, ConstraintSchema, SpreadSchema } from "../constraint.js";
import { DependencySchema } from "./dependency.js";
import { MigrateStrategySchema, ReschedulePolicySchema, UpdateStrategySchema } from "./policies.js";
import { TaskGroupSchema } from "./task-group.js";

export const PeriodicConfigSchema = struct("PeriodicConfig", {
  Enabled: bool(true),
  Spec: str(),
  Specs: always(list(str()), []),
  SpecType: str("cron"),
  ProhibitOverlap: bool(),
  TimeZone: str("UTC"),
  MaxRunning: extension(int()),
});
export interface PeriodicConfig extends Static<typeof PeriodicConfigSchema> {}

export const ParameterizedJobConfigSchema = struct("ParameterizedJobConfig", {
  Payload: str("optional"),
  MetaRequired: list(str()),
  MetaOptional: list(str()),
  MaxRunning: extension(int()),
});
export interface ParameterizedJobConfig extends Static<typeof ParameterizedJobConfigSchema> {}

export const MultiregionSchema = struct("Multiregion", {
  Strategy: ptr(struct("MultiregionStrategy", { MaxParallel: int(), OnFailure: str() })),
  Regions: list(
    struct("MultiregionRegion", {
      Name: str(),
      Count: int(),
      Datacenters: list(str()),
      NodePool: str(),
      Meta: map(str()),
    }),
  ),
  /** The hash of the job that was sent to all regions. It is set on registration. */
  Hash: omit(str()),
});
export interface Multiregion extends Static<typeof MultiregionSchema> {}

export const JobUISchema = struct("JobUIConfig", {
  Description: str(),
  Links: list(struct("JobUILink", { Label: str(), URL: str() })),
});
export const JobVersionTagSchema = struct("JobVersionTag", { Name: str(), Description: str(), TaggedTime: nanos() });
export interface JobVersionTag extends Static<typeof JobVersionTagSchema> {}

export const COMPOSE_RELEASE_LOG_VERSION = 8;

/** From this log version on, a registration can give an unchanged job a new version. */
export const RELEASE_RETRY_LOG_VERSION = 9;

/** From this log version on, a registration can require that its job or Compose project has not been stopped. */
export const STOP_CONDITION_LOG_VERSION = 9;

/** Asks the servers to judge a version of a Compose project, and to revert it service by service. It lists groups. */
const ComposeReleaseSchema = struct("ComposeRelease", {
  /** Those that the version releases. It only holds the others. */
  Released: list(str()),
  /** Those that ran before, and that the file no longer has. */
  Leaving: list(str()),
  /** Before the version: the unchanged ones that lacked a copy, and the changed ones whose copies all failed. */
  DownBefore: list(str()),
  /** Those whose failure reverts nothing. */
  PauseOnFailure: list(str()),
  /** Those that return to their old image after their own failure, although they have storage. */
  RollBackOnFailure: list(str()),
  /** The version is a step on the way, such as the database before its migration. */
  IsPartial: omit(bool()),
  /** The version is the one before it with the password that a database now demands. It is never reverted. */
  IsPasswordChange: omit(bool()),
  /** The revisions of the periodic jobs that belong to this version, by their IDs. */
  Schedules: omit(map(str())),
  IsRollback: omit(bool()),
  /** The version that a rollback has returned to. A stored job omits 0. */
  RollbackTo: omit(uint()),
});
export interface ComposeRelease extends Static<typeof ComposeReleaseSchema> {}

/** What nodes allow the databases of a Compose project. It is outside the groups, so that a change replaces no task. */
const ComposeDatabasesSchema = struct("ComposeDatabases", {
  /** They may leave the directory that has their data. */
  MayMove: bool(),
  /** They may run outside their volumes. */
  MayLose: bool(),
  /** The groups that may do so without `MayLose`, because a run has allowed it before. */
  Unkept: list(str()),
});

/**
 * A job as it is stored and returned. `SubmitTime` is in nanoseconds, and `Payload` is base64. `Reschedule` and
 * `Migrate` are defaults for the groups and are not stored.
 */
export const JobSchema = struct("Job", {
  Stop: bool(),
  Region: str("global"),
  Namespace: str("default"),
  ID: str(),
  ParentID: str(),
  Name: str(),
  Type: str("service"),
  Priority: int(),
  AllAtOnce: bool(),
  Datacenters: list(str()),
  NodePool: str(),
  Constraints: list(ConstraintSchema),
  Affinities: list(AffinitySchema),
  Spreads: list(SpreadSchema),
  TaskGroups: always(list(TaskGroupSchema), []),
  Update: UpdateStrategySchema,
  Multiregion: ptr(MultiregionSchema),
  Periodic: ptr(PeriodicConfigSchema),
  ParameterizedJob: ptr(ParameterizedJobConfigSchema),
  Dispatched: bool(),
  DispatchIdempotencyToken: secret(str()),
  Payload: secret(ptr(str())),
  Meta: map(str()),
  ConsulNamespace: str(),
  VaultNamespace: str(),
  NomadTokenID: str(),
  Status: str(),
  StatusDescription: str(),
  Stable: bool(),
  Version: uint(),
  SubmitTime: nanos(),
  CreateIndex: uint(),
  ModifyIndex: uint(),
  JobModifyIndex: uint(),
  UI: ptr(JobUISchema),
  VersionTag: ptr(JobVersionTagSchema),
  DependsOn: omit(list(DependencySchema)),
  Reschedule: omit(ptr(ReschedulePolicySchema)),
  Migrate: omit(ptr(MigrateStrategySchema)),
  /** Set by the servers: services of Nomad's provider whose names another namespace owns in Consul's catalog. */
  UnlistedServices: extension(list(str())),
  /** Set by the servers: nodes quote the data in templates with `env = true`, so that it arrives whole. */
  QuotesEnvValues: extension(bool()),
  ComposeRelease: extension(ptr(ComposeReleaseSchema)),
  ComposeDatabases: extension(ptr(ComposeDatabasesSchema)),
});
export interface Job extends Static<typeof JobSchema> {}

/** A job as a client sends it: every key may be missing or null. */
export type JobInput = Input<Job>;

/** The source text that a job was submitted with. */
export const JobSubmissionSchema = struct("JobSubmission", {
  Source: secret(str(), { near: "Format" }),
  Format: str(),
  VariableFlags: secret(map(str())),
  Variables: secret(str(), { near: "Format" }),
  Namespace: str(),
  JobID: str(),
  Version: uint(),
  JobModifyIndex: uint(),
});
export interface JobSubmission extends Static<typeof JobSubmissionSchema> {}
