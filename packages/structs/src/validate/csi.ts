import { CSIPluginType } from "../objects/csi/plugin.js";
import type { CSICapability } from "../objects/csi/volume.js";
import type { Job } from "../objects/jobs/job.js";
import type { TaskGroup, VolumeRequest } from "../objects/jobs/task-group.js";
import type { Task } from "../objects/jobs/task.js";
import { isReservedName } from "../objects/names.js";
import { JobType } from "../objects/status.js";
import { BLOCK_DEVICE, canShare, CSI_ACCESS_MODES, CSI_ATTACHMENT_MODES, CSIAccessMode } from "../rules/csi.js";
import { nest, quote } from "./text.js";

const NAME_BYTES_MAX = 128;

/** Why the ID of a plugin or a volume cannot be used. Node agents make directories of these IDs. */
export function csiNameProblem(name: string): string | undefined {
  if (/[/\\\p{Cc}]/u.test(name) || name === "." || name === ".." || isReservedName(name))
    return `${quote(name)} cannot be the name of a directory: choose another, without slashes`;
  return new TextEncoder().encode(name).length > NAME_BYTES_MAX ? `is longer than ${NAME_BYTES_MAX} bytes` : undefined;
}

export function* csiModeProblems({ AccessMode, AttachmentMode }: CSICapability): Generator<string> {
  if (AttachmentMode === "") yield "CSI volumes must have an attachment mode";
  else if (!CSI_ATTACHMENT_MODES.includes(AttachmentMode))
    yield `unknown attachment mode ${quote(AttachmentMode)}: use ${CSI_ATTACHMENT_MODES.join(" or ")}`;
  if (AccessMode === "") yield "CSI volumes must have an access mode";
  else if (!CSI_ACCESS_MODES.includes(AccessMode))
    yield `unknown access mode ${quote(AccessMode)}: use one of ${CSI_ACCESS_MODES.join(", ")}`;
}

/** Refuses CSI volumes and plugins that would do harm, in Nomad's words where it has the rule. */
export function validateCSI(group: TaskGroup, errors: string[]): void {
  const firstBySource = new Map<string, VolumeRequest>();
  for (const [name, request] of Object.entries(group.Volumes ?? {})) {
    if (request.Type !== "csi") continue;
    const { AccessMode: mode, ReadOnly } = request;
    const isReader = mode === CSIAccessMode.singleNodeReader || mode === CSIAccessMode.multiNodeReader;
    const problems = isReader && !ReadOnly ? [`${mode} volumes must be read-only`] : [];
    const first = firstBySource.get(request.Source) ?? request;
    firstBySource.set(request.Source, first);
    if ((["AccessMode", "AttachmentMode", "ReadOnly"] as const).some((field) => first[field] !== request[field]))
      problems.push("another volume has the same source and other modes: mount one volume twice instead");
    nest(errors, `Task group volume validation for ${name} failed`, problems);
  }
  for (const task of group.Tasks)
    if (task.CSIPluginConfig)
      nest(errors, `Task ${task.Name} validation failed`, [...pluginProblems(task.CSIPluginConfig)]);
}

function* pluginProblems(plugin: NonNullable<Task["CSIPluginConfig"]>): Generator<string> {
  const { ID, Type, MountDir, StagePublishBaseDir } = plugin;
  if (ID === "") yield "CSIPluginConfig must have a non-empty PluginID";
  const problem = csiNameProblem(ID);
  if (problem) yield `CSIPluginConfig PluginID ${problem}`;
  if (!Object.hasOwn(CSIPluginType, Type))
    yield `CSIPluginConfig PluginType must be one of 'node', 'controller', or 'monolith', got: ${quote(Type)}`;
  if (MountDir !== "" && `${StagePublishBaseDir}/`.startsWith(`${MountDir.replace(/\/$/, "")}/`))
    yield (
      "CSIPluginConfig StagePublishBaseDir must not be a subdirectory of MountDir, " +
      `got: StagePublishBaseDir=${quote(StagePublishBaseDir)} MountDir=${quote(MountDir)}`
    );
}

/** What will not work as written. Nomad refuses most of it, but no harm is done: the allocation only waits. */
export function* csiVolumeWarnings({ Type }: Job, group: TaskGroup, request: VolumeRequest): Generator<string> {
  const { Source, AttachmentMode, MountOptions, PerAlloc, Sticky } = request;
  const unusable = [...csiModeProblems(request), ...(Source === "" ? ["it has no source"] : [])];
  if (unusable.length > 0) {
    yield `keeps its group from being placed: ${unusable.join("; ")}`;
    return;
  }
  if (Sticky) yield "is sticky, which has no effect on a CSI volume: use per_alloc";
  if (AttachmentMode === BLOCK_DEVICE && MountOptions) yield "is a block device, so mount_options have no effect";
  if (PerAlloc && (Type === JobType.system || Type === JobType.sysbatch))
    yield `is per_alloc in a system job: all nodes use the volume ${Source}[0]`;
  const hasCanaries = Type === JobType.service && (group.Update?.Canary ?? 0) > 0;
  const access = { ...request, NodeID: "" };
  if (canShare(access, access)) {
    if (hasCanaries && PerAlloc) yield "is shared between a canary and the allocation that it is to replace";
    return;
  }
  if (group.Count > 1 && !PerAlloc) yield "cannot be shared, so only one allocation is placed: use per_alloc";
  if (hasCanaries) yield "cannot be shared, so a canary waits forever for the allocation that it is to replace";
  if (Type === JobType.service && group.Migrate?.StartFirst)
    yield "cannot be shared, so with start_first a drain waits for its deadline";
}
