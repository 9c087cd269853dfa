import type { Job } from "../objects/jobs/job.js";
import { keepsFiles, type TaskGroup, type VolumeRequest } from "../objects/jobs/task-group.js";
import { JobType } from "../objects/status.js";
import { runsContainers } from "../rules/nodes.js";
import { ACCESS_MODES, AccessMode, writesAlone } from "../rules/volumes.js";
import { csiVolumeWarnings } from "./csi.js";

const PROPAGATION_MODES: readonly string[] = ["", "private", "host-to-task", "bidirectional"];

/** Warns about volumes and mounts that will not work as written. Nomad rejects most of them. */
export function volumeWarnings(job: Job, group: TaskGroup): string[] {
  const warnings = Object.values(group.Volumes ?? {}).flatMap((request) =>
    requestProblems(job, group, request).map((problem) => `volume "${request.Name}" ${problem}`),
  );
  if (hasCanaries(job, group) && keepsFiles(job, group))
    warnings.push(
      "a canary starts with an empty ephemeral_disk, also if that is sticky, and no copy gets what it writes: set canary = 0, or use a volume",
    );
  for (const { Name, Driver, VolumeMounts } of group.Tasks) {
    for (const { PropagationMode: mode, SELinuxLabel: label } of VolumeMounts ?? []) {
      if (!["", "z", "Z"].includes(label))
        warnings.push(`selinux_label "${label}" of task "${Name}" is unknown: use z or Z`);
      if (!PROPAGATION_MODES.includes(mode))
        warnings.push(`propagation_mode "${mode}" of task "${Name}" is unknown: the mount is private`);
      else if (mode === "bidirectional" && !runsContainers(Driver))
        warnings.push(
          `propagation_mode "bidirectional" of task "${Name}" needs a container: the mount is host-to-task`,
        );
    }
  }
  return warnings;
}

const hasCanaries = (job: Job, group: TaskGroup): boolean =>
  (group.Update?.Canary ?? 0) > 0 && job.Type === JobType.service;

function requestProblems(job: Job, group: TaskGroup, request: VolumeRequest): string[] {
  const { Type, Source, AccessMode: mode, ReadOnly, PerAlloc, Sticky } = request;
  if (Type === "csi") return [...csiVolumeWarnings(job, group, request)];
  if (Type !== "host") return [`is of type "${Type}", which no node has: write type = "host" or "csi"`];
  const problems: string[] = [];
  if (Source === "") problems.push("has no source: name the node's volume");
  if (mode !== "" && !ACCESS_MODES.includes(mode))
    problems.push(`has the unknown access mode "${mode}": use one of ${ACCESS_MODES.join(", ")}`);
  if (mode === AccessMode.readerOnly && !ReadOnly) problems.push(`is ${mode}, and needs read_only = true`);
  if (hasCanaries(job, group) && (PerAlloc || Sticky)) {
    problems.push(
      writesAlone(request)
        ? "allows one writer, so a canary waits forever for the volume of the allocation that it is to replace"
        : "is shared between a canary and the allocation that it is to replace",
    );
  }
  if (PerAlloc && (job.Type === JobType.system || job.Type === JobType.sysbatch))
    problems.push(`is per_alloc in a system job: every node needs a volume named ${Source}[0]`);
  return problems;
}
