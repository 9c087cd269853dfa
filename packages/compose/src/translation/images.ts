// What a release has found out about each image is kept in the task, so that a revert brings it back too.
import type { Job } from "@steppe/structs";

import { printable } from "../model/problems.js";
import type { KnownImage, Subject, TaskInput } from "./context.js";

/** The key in a task's `meta` with the image's volumes, program and check. */
export const IMAGE_META = "compose_image";

export type PullPolicy = "missing" | "always" | "never";

/** The images of these jobs, by task. A task that 0.2.0 has released has none. */
export function knownImagesOf(jobs: readonly Pick<Job, "TaskGroups">[]): Map<string, KnownImage> {
  const tasks = jobs.flatMap(({ TaskGroups }) => TaskGroups).flatMap(({ Tasks }) => Tasks);
  return new Map(
    tasks.flatMap(({ Name, Config, Meta }) => {
      const text = Meta?.[IMAGE_META];
      if (text === undefined) return [];
      const digests = (Config?.["image_digests"] ?? []) as string[];
      return [[Name, { ...(JSON.parse(text) as KnownImage), name: String(Config?.["image"]), digests }] as const];
    }),
  );
}

/**
 * The task's `meta`, and the fields of its `config`, that depend on a known image. Without one they are those that
 * 0.2.0 wrote, so that running an unchanged file replaces nothing, and older nodes can take the task.
 */
export function imageFields(subject: Subject, runsOnce: boolean): Required<Pick<TaskInput, "Meta" | "Config">> {
  const { image, service } = subject;
  if (image === undefined) return { Meta: {}, Config: { warn_of_image_volumes: runsOnce ? undefined : true } };
  const { name, digests, Volumes, Program, DataDirectory, Healthcheck } = image;
  return {
    Meta: { [IMAGE_META]: JSON.stringify({ Volumes, Program, DataDirectory, Healthcheck }) },
    // A plan pulls nothing, and so has only what is known of the image before.
    Config: { like_compose: true, image_digests: name === service.image ? digests : undefined },
  };
}

export function pullPolicyOf(subject: Subject): PullPolicy {
  const { pull_policy: policy = "missing" } = subject.service;
  if (policy === "missing" || policy === "always") return policy;
  if (policy === "never" || policy === "build") return "never";
  subject.warn(["pull_policy"], `\`pull_policy: ${printable(policy)}\` looks for a newer image at every run.`);
  return "always";
}
