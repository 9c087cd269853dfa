// Releases whose image the servers store, by docs/running-jobs/images.md.
import { createHash } from "node:crypto";

import { imageReference } from "@steppe/structs";

import type { Release, SimulatedJob } from "./jobs.js";
import type { Command } from "./scenario.js";

const NAME = "app";

/** All jobs of a namespace share the image of a release. */
const configOf = ({ name }: Release): Buffer => Buffer.from(JSON.stringify({ name, rootfs: { diff_ids: [] } }));

/** The same job, and the one that it needs, with a stored image for each release. */
export function withStoredImages(job: SimulatedJob): SimulatedJob {
  const specification = (release: Release): object => {
    const Digest = `sha256:${createHash("sha256").update(configOf(release)).digest("hex")}`;
    const image = imageReference({ Name: NAME, Digest });
    const { TaskGroups, ...rest } = job.specification(release) as { TaskGroups: { Tasks: { Config: object }[] }[] };
    const groups = TaskGroups.map((group) => ({
      ...group,
      Tasks: group.Tasks.map((task) => ({ ...task, Config: { ...task.Config, image } })),
    }));
    return { ...rest, TaskGroups: groups };
  };
  const needs = job.needs && { needs: withStoredImages(job.needs) };
  return { ...job, ...needs, hasStoredImages: true, summary: `${job.summary}, stored images`, specification };
}

export const pushImage = ({ id, namespace }: SimulatedJob, release: Release): Command => ({
  text: `image push ${NAME} (release ${release.name})`,
  path: `/v1/images/push?namespace=${namespace}`,
  body: { Name: NAME, Config: configOf(release).toString("base64"), LayerBytes: [] },
  job: id,
});
