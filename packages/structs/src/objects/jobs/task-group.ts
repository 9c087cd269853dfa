import type { Static } from "@sinclair/typebox";
import { always, bool, duration, int, list, map, omit, ptr, str, struct } from "../../schema/builders.js";
import { AffinitySchema, ConstraintSchema, SpreadSchema } from "../constraint.js";
import { CSIMountOptionsSchema } from "../csi/volume.js";
import { NetworkResourceSchema } from "../network.js";
import { DependencySchema } from "./dependency.js";
import {
  DisconnectStrategySchema,
  type EphemeralDisk,
  EphemeralDiskSchema,
  MigrateStrategySchema,
  ReschedulePolicySchema,
  RestartPolicySchema,
  UpdateStrategySchema,
} from "./policies.js";
import { ScalingPolicySchema } from "./scaling.js";
import { ServiceSchema } from "./service.js";
import { ConsulSchema } from "./task-parts.js";
import { TaskSchema } from "./task.js";

export const VolumeRequestSchema = struct("VolumeRequest", {
  Name: str(),
  Type: str(),
  Source: str(),
  ReadOnly: bool(),
  Sticky: bool(),
  AccessMode: str(),
  AttachmentMode: str(),
  MountOptions: ptr(CSIMountOptionsSchema),
  PerAlloc: bool(),
});
export interface VolumeRequest extends Static<typeof VolumeRequestSchema> {}

/** Whether a replacement allocation inherits the previous one's data. `Migrate` implies `Sticky`. */
export const keepsDisk = ({ EphemeralDisk }: { readonly EphemeralDisk: EphemeralDisk }): boolean =>
  EphemeralDisk.Sticky || EphemeralDisk.Migrate;

/** The key of a job's `Meta` that names the Compose project from which the job was made. */
export const PROJECT_META = "compose_project";

/** Whether a group's disk has files to lose. A Compose service is sticky only so that it stays on its node. */
export const keepsFiles = (
  job: { readonly Meta: Readonly<Record<string, string>> | null },
  group: { readonly EphemeralDisk: EphemeralDisk },
): boolean => keepsDisk(group) && job.Meta?.[PROJECT_META] === undefined;

/** Tasks that are placed together on one node, `Count` times. */
export const TaskGroupSchema = struct("TaskGroup", {
  Name: str(),
  Count: int(1),
  Update: ptr(UpdateStrategySchema),
  Migrate: ptr(MigrateStrategySchema),
  Constraints: list(ConstraintSchema),
  Scaling: ptr(ScalingPolicySchema),
  RestartPolicy: RestartPolicySchema,
  Disconnect: ptr(DisconnectStrategySchema),
  Tasks: always(list(TaskSchema), []),
  EphemeralDisk: EphemeralDiskSchema,
  Meta: map(str()),
  ReschedulePolicy: ptr(ReschedulePolicySchema),
  Affinities: list(AffinitySchema),
  Spreads: list(SpreadSchema),
  Networks: list(NetworkResourceSchema),
  Consul: ptr(ConsulSchema),
  Services: list(ServiceSchema),
  Volumes: map(VolumeRequestSchema),
  ShutdownDelay: ptr(duration()),
  MaxRunDuration: ptr(duration()),
  StopAfterClientDisconnect: ptr(duration()),
  MaxClientDisconnect: ptr(duration()),
  PreventRescheduleOnLost: bool(),
  DependsOn: omit(list(DependencySchema)),
});
export interface TaskGroup extends Static<typeof TaskGroupSchema> {}
