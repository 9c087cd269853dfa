// Makes each region's copy of a multiregion job, from a job file or from a copy that a client has read.
import { contentHash } from "@steppe/access";
import {
  canonicalizeJob,
  deepEqual,
  findGroup,
  type Job,
  type JobInput,
  jobSpecEqual,
  regionBlock,
  regionCopy,
  regionsOf,
  withoutRolloutCoordination,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import type { RegionClient } from "./multiregion-calls.js";

/** Marks a registration as one region's copy of a multiregion job, which must not be distributed again. */
export const COPY_PARAMETER = "multiregion_copy";

/** Server-assigned fields. They are reset before hashing, so that all regions compute the same hash. */
const SERVER_FIELDS = {
  Region: "",
  SubmitTime: 0,
  Status: "",
  StatusDescription: "",
  Stable: false,
  Stop: false,
  Version: 0,
  CreateIndex: 0,
  ModifyIndex: 0,
  JobModifyIndex: 0,
  VersionTag: null,
  NomadTokenID: "",
} as const;

export function hashOf(input: JobInput): string {
  const { Hash: _, ...multiregion } = input.Multiregion ?? {};
  const job = canonicalizeJob({ ...input, Multiregion: multiregion }, { region: "global" });
  return contentHash({ ...job, ...SERVER_FIELDS });
}

/** Whether a client has read the job from its `Region`, whose count, datacenters, pool and meta it then has. */
const isReadBack = ({ Region, CreateIndex, Multiregion }: JobInput): boolean =>
  Boolean(Region) && Boolean(CreateIndex || Multiregion?.Hash);

/** Whether the job is one that a client has read, and that neither the client nor anybody else has changed since. */
export async function isUnchangedCopy(client: RegionClient, input: JobInput): Promise<boolean> {
  const stored = isReadBack(input) ? await client.job(input.Region ?? "", input.ID ?? "") : undefined;
  if (!stored) return false;
  const job = canonicalizeJob(input, { namespace: client.namespace, existing: stored });
  return jobSpecEqual(withoutRolloutCoordination(stored), withoutRolloutCoordination(job));
}

/** @throws 400 if the job was read from one region, and the values of `region` cannot be told from that one's */
export async function copyFor(client: RegionClient, input: JobInput, region: string): Promise<JobInput> {
  const hash = hashOf(input);
  if (!isReadBack(input)) return regionCopy(input, region, hash);
  const job = canonicalizeJob(input);
  const block = regionBlock(job, job.Region);
  const [source, target] = await Promise.all([client.job(job.Region, job.ID), client.job(region, job.ID)]);
  const isKnown = (name: string): boolean => deepEqual(regionBlock(job, name), regionBlock(target, name));
  if (block && target && isKnown(job.Region) && isKnown(region)) return mergedCopy(input, source, target, hash);
  const hasOwnValues =
    !block || block.Count || block.NodePool || block.Datacenters?.length || Object.keys(block.Meta ?? {}).length;
  const wasRemoved = target?.Multiregion && !regionsOf(target).includes(job.Region);
  if (hasOwnValues || wasRemoved) throw errors.regionalCopy({ source: job.Region, region });
  return regionCopy(input, region, hash);
}

/** The target keeps its value of all that the source's block sets, and its count unless the client has changed that. */
function mergedCopy(input: JobInput, source: Job | undefined, target: Job, hash: string): JobInput {
  const [from, to] = [regionBlock(target, input.Region ?? ""), regionBlock(target, target.Region)];
  const isSource = target.Region === input.Region;
  const isRegional = ([key]: [string, unknown]): boolean => Object.hasOwn(from?.Meta ?? {}, key);
  const meta = [
    ...Object.entries(input.Meta ?? {}).filter((entry) => !isRegional(entry)),
    ...Object.entries(target.Meta ?? {}).filter(isRegional),
  ];
  const shared: JobInput = {
    ...input,
    ...(from?.Datacenters?.length ? { Datacenters: target.Datacenters } : {}),
    ...(from?.NodePool ? { NodePool: target.NodePool } : {}),
    ...(from?.Meta ? { Meta: meta.length > 0 ? Object.fromEntries(meta) : null } : {}),
  };
  const copy = regionCopy(shared, target.Region, hash);
  const TaskGroups = (copy.TaskGroups ?? []).map((group, at) => {
    const own = findGroup(target, group.Name ?? "");
    const isChanged = input.TaskGroups?.[at]?.Count !== findGroup(source, group.Name ?? "")?.Count;
    const takesChange = isChanged && (isSource || !(from?.Count || to?.Count));
    return own && !takesChange ? { ...group, Count: own.Count } : group;
  });
  return { ...copy, TaskGroups };
}
