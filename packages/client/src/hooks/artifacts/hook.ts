import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import { chownTree, isWithin } from "@steppe/linux";
import { writeDurably } from "@steppe/shared/small-file";
import type { Artifact, Task } from "@steppe/structs";

import { exists } from "../../directory/allocation-directory.js";
import { resolveJobPath } from "../../directory/job-path.js";
import { destinationRuleOf } from "../../network/confinement.js";
import * as events from "../../tasks/task-events.js";
import type { HookProvider, TaskContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { ArchiveDownloads } from "./archive-downloads.js";
import { fetchArtifact } from "./fetch-artifact.js";
import { type ArtifactSettings, artifactSettings } from "./settings.js";

/** Downloads a task's artifacts, once for each allocation. */
export function artifactsHook(node: NodeContext): HookProvider {
  const settings = artifactSettings(node.config);
  const archives = new ArchiveDownloads(node);
  return {
    sweep: () => archives.sweep(),
    withArchive: (pull, archive, signal, load) => archives.run(pull, archive, signal, load),
    forTask: (context) =>
      context.task.Artifacts?.length
        ? {
            name: "artifacts",
            needsDirectory: true,
            failureEvent: events.artifactFailure,
            ensure: () => fetchAll(context, settings),
          }
        : undefined,
    preview: (_, { task, environment }) =>
      Promise.resolve({ artifacts: environment.interpolateValue(task.Artifacts) as Task["Artifacts"] }),
  };
}

async function fetchAll(context: TaskContext, settings: ArtifactSettings): Promise<void> {
  const { task, directory, directories, environment } = context;
  // The record lasts as long as the secrets directory, and the marker as long as the task's other files.
  const fetched = context.record<true>("artifacts");
  if (fetched.value || context.running) return fetched.set(true);
  const marker = `${directory.stateDirectory(task.Name)}.artifacts`;
  const isFirst = !(await exists(marker));
  const artifacts = (environment.interpolateValue(task.Artifacts) as Artifact[]).filter(
    ({ RelativeDest }) => isFirst || isWithin(directories.secrets, resolveJobPath(context, RelativeDest)),
  );
  if (artifacts.length > 0) context.emit(events.downloadingArtifacts());
  const owner = await context.owner();
  const limited = { ...settings, destinationRule: destinationRuleOf(context.allocation) };
  for (const artifact of artifacts) await fetchArtifact(artifact, context, limited, owner);
  if (!isFirst) return fetched.set(true);
  if (owner) await chownTree(owner, directories.local);
  await directory.sync();
  await mkdir(path.dirname(marker), { recursive: true, mode: 0o700 });
  await writeDurably(marker, "");
  fetched.set(true);
}
