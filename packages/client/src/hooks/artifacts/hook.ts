import { mkdir, stat, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { chownTree } from "@steppe/linux";
import type { Artifact } from "@steppe/structs";

import * as events from "../../tasks/task-events.js";
import type { HookProvider, TaskContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { fetchArtifact } from "./fetch-artifact.js";
import { type ArtifactSettings, artifactSettings } from "./settings.js";

/** Downloads a task's artifacts, once for each allocation. */
export function artifactsHook(node: NodeContext): HookProvider {
  const settings = artifactSettings(node.config);
  return {
    forTask: (context) => ({
      name: "artifacts",
      get needsDirectory() {
        return (context.task.Artifacts ?? []).length > 0;
      },
      failureEvent: events.artifactFailure,
      prepare: () => fetchAll(context, settings),
    }),
  };
}

async function fetchAll(context: TaskContext, settings: ArtifactSettings): Promise<void> {
  const artifacts = context.task.Artifacts ?? [];
  if (artifacts.length === 0) return;
  const { task, directory, directories, environment } = context;
  // This file records the download across restarts of the task and of the agent.
  const marker = `${directory.stateDirectory(task.Name)}.artifacts`;
  if (await stat(marker).catch(() => undefined)) return;
  context.emit(events.downloadingArtifacts());
  const owner = await context.owner();
  for (const artifact of artifacts)
    await fetchArtifact(environment.interpolateValue(artifact) as Artifact, directories.task, settings, owner);
  if (owner) await chownTree(owner, directories.local);
  await mkdir(path.dirname(marker), { recursive: true, mode: 0o700 });
  await writeFile(marker, "");
}
