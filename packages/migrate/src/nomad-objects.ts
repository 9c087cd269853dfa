import {
  type AclToken,
  declaredServiceNames,
  type DynamicHostVolume,
  type Job,
  type JobSubmission,
  type VariableMetadata,
} from "@steppe/structs";
import { StatusError } from "@steppe/shared";

import { type ClusterApi, jobPath, keyOf, mapConcurrently, type NamespacedId } from "./clusters.js";
import { listCSIVolumes } from "./csi.js";
import { errors } from "./errors.js";
import type { NomadFeatures } from "./nomad-version.js";
import {
  hasExpired,
  hashRevision,
  type Indexed,
  indexRevision,
  listed,
  type ObjectKind,
  omit,
  type Original,
  readFrom,
} from "./originals.js";

/** The ID of the job that lists this cluster's service instances in Nomad. */
export const STAND_IN_JOB = "steppe-mirror";

type Named = Indexed & { readonly Name: string };
type Identified = Indexed & { readonly ID: string; readonly Name?: string };

export interface JobStub extends NamespacedId {
  readonly ParentID: string;
  readonly Type: string;
  readonly Stop: boolean;
  readonly Status: string;
  readonly StatusDescription: string;
  readonly Periodic: boolean;
  readonly ParameterizedJob: boolean;
  readonly JobSummary: {
    readonly Summary: Readonly<Record<string, { Running: number; Starting: number }>> | null;
  } | null;
}

/** The caller's own token, or undefined if ACLs are off. @throws unless it is a management token */
export async function managementToken(api: ClusterApi, setting: string): Promise<AclToken | undefined> {
  const token = await api.get<AclToken>("/v1/acl/token/self").catch((error: unknown) => {
    if (error instanceof StatusError && /ACL support disabled/.test(error.message)) return undefined;
    throw error;
  });
  if (token === undefined || token.AccessorID === "acls-disabled") return undefined;
  // Lists hide what a token may not read, and the copy would take that for deletions.
  if (token.Type !== "management")
    throw errors.invalid({ reason: `set ${setting} to a management token of ${api.name}, so that nothing is hidden` });
  return token;
}

const byName = (path: string, single: string) => async (api: ClusterApi) =>
  (await api.list<Named>(path)).map((row) => readFrom(api, `${single}/${encodeURIComponent(row.Name)}`, row.Name, row));

const byID = (path: string, single: string) => async (api: ClusterApi) =>
  (await api.list<Identified>(path)).map((row) => ({
    ...readFrom(api, `${single}/${row.ID}`, row.ID, row),
    name: row.Name ?? row.ID,
  }));

/** Nomad's objects, each after those that it refers to. `ownToken` is the caller's token in the new cluster. */
export function nomadKinds(has: NomadFeatures, hasAcls: boolean, ownToken: AclToken | undefined): ObjectKind[] {
  const acls: ObjectKind[] = [
    { kind: "policy", title: "policies", list: byName("/v1/acl/policies", "/v1/acl/policy") },
    { kind: "role", title: "roles", list: byID("/v1/acl/roles", "/v1/acl/role") },
    { kind: "token", title: "tokens", list: (api) => listTokens(api, has, ownToken) },
    { kind: "authMethod", title: "auth methods", list: byName("/v1/acl/auth-methods", "/v1/acl/auth-method") },
    { kind: "bindingRule", title: "binding rules", list: byID("/v1/acl/binding-rules", "/v1/acl/binding-rule") },
  ];
  const kinds: ObjectKind[] = [
    { kind: "pool", title: "node pools", list: listPools },
    {
      kind: "namespace",
      title: "namespaces",
      list: async (api) => (await api.list<Named>("/v1/namespaces")).map((row) => listed(row.Name, row)),
    },
    { kind: "scheduler", title: "scheduler settings", list: listScheduler },
    ...(hasAcls ? acls : []),
    { kind: "variable", title: "variables", list: listVariables },
    { kind: "volume", title: "volumes", list: listVolumes },
    { kind: "csiVolume", title: "CSI volumes", list: listCSIVolumes },
    { kind: "job", title: "jobs", list: listJobs },
  ];
  return kinds.map((kind) => (has(kind.kind) ? kind : { ...kind, list: () => Promise.resolve([]) }));
}

async function listPools(api: ClusterApi): Promise<Original[]> {
  const pools = await api.list<Named>("/v1/node/pools");
  return pools.filter(({ Name }) => Name !== "all" && Name !== "default").map((row) => listed(row.Name, row));
}

async function listScheduler(api: ClusterApi): Promise<Original[]> {
  const { SchedulerConfig } = await api.get<{ SchedulerConfig: Indexed }>("/v1/operator/scheduler/configuration");
  return [listed("configuration", SchedulerConfig)];
}

async function listTokens(api: ClusterApi, has: NomadFeatures, ownToken: AclToken | undefined): Promise<Original[]> {
  const stubs = (await api.list<AclToken>("/v1/acl/tokens")).filter((stub) => !hasExpired(stub.ExpirationTime));
  const roles = new Set((has("role") ? await api.list<Identified>("/v1/acl/roles") : []).map(({ ID }) => ID));
  return mapConcurrently(stubs, async (stub) => {
    const { AccessorID, Name, Type, Policies, Roles } = stub;
    const path = `/v1/acl/token/${AccessorID}`;
    const original = { ...readFrom(api, path, AccessorID, stub), name: `${AccessorID} (${Name})` };
    if (Type === "management")
      return isOwnSecret(await api.find<AclToken>(path), ownToken) ? omit(original, "warning", SAME_SECRET) : original;
    const hasLinks = Boolean(Policies?.length) || Roles?.some(({ ID }) => roles.has(ID));
    return hasLinks ? original : omit(original, "warning", "it is not copied, because its roles were deleted");
  });
}

export const SAME_SECRET = "it is not copied, because your management token here has the same secret";

/** Whether the new cluster was bootstrapped with this token's secret. */
export const isOwnSecret = (token: Pick<AclToken, "AccessorID" | "SecretID"> | undefined, own: AclToken | undefined) =>
  token !== undefined && token.SecretID === own?.SecretID && token.AccessorID !== own.AccessorID;

export async function listVariables(api: ClusterApi, namespace = "*", prefix = ""): Promise<Original[]> {
  const path = `/v1/vars?namespace=${encodeURIComponent(namespace)}&prefix=${encodeURIComponent(prefix)}`;
  return (await api.list<VariableMetadata>(path)).map((stub) => ({
    key: `${stub.Namespace}/${stub.Path}`,
    revision: `${indexRevision(stub)}.${stub.ModifyTime}`,
    load: () => api.find(`/v1/var/${stub.Path}?namespace=${encodeURIComponent(stub.Namespace)}`),
  }));
}

async function listVolumes(api: ClusterApi): Promise<Original[]> {
  const hosts = await api.list<DynamicHostVolume>("/v1/volumes?type=host&namespace=*");
  const nodes = hosts.length === 0 ? [] : await api.list<{ ID: string; Name: string }>("/v1/nodes");
  const originalOf = (stub: DynamicHostVolume): Original => ({
    key: stub.ID,
    name: `${stub.Namespace}/${stub.Name}`,
    revision: indexRevision(stub),
    load: async () => {
      const Volume = await api.find(`/v1/volume/host/${stub.ID}?namespace=${encodeURIComponent(stub.Namespace)}`);
      return Volume && { Volume, NodeName: nodes.find(({ ID }) => ID === stub.NodeID)?.Name ?? "" };
    },
  });
  return hosts.map(originalOf);
}

/** All jobs but the mirror's. */
export async function listJobStubs(api: ClusterApi, namespace = "*"): Promise<JobStub[]> {
  const stubs = await api.list<JobStub>(`/v1/jobs?namespace=${encodeURIComponent(namespace)}`);
  return stubs.filter(({ ID }) => ID !== STAND_IN_JOB);
}

/** Whether a user has registered the job. The others were launched or dispatched. */
export const isRegistered = ({ ParentID }: JobStub): boolean => ParentID === "";

/** A job's versions, newest first. Empty if there is no such job. */
export async function readVersions(api: ClusterApi, name: NamespacedId): Promise<Job[]> {
  const versions = (await api.find<{ Versions: Job[] | null }>(jobPath(name, "/versions")))?.Versions ?? [];
  return versions.sort((a, b) => b.Version - a.Version);
}

/** The file that a version was submitted with, if the cluster has it. */
export async function readSubmission(api: ClusterApi, job: Job): Promise<JobSubmission | undefined> {
  // Versions of Nomad without this endpoint take its path for a job's ID, and also respond with 404.
  const file = await api.find<JobSubmission>(`${jobPath(job, "/submission")}&version=${job.Version}`);
  return file && { ...file, Version: job.Version };
}

/** Tags do not change a job's index in the list, so the versions of every job are read. */
async function listJobs(api: ClusterApi): Promise<Original[]> {
  const stubs = (await listJobStubs(api)).filter(isRegistered);
  const histories = await mapConcurrently(stubs, (stub) => readVersions(api, stub));
  const collisionsOf = serviceCollisions(histories.flatMap((versions) => versions.slice(0, 1)));
  return histories.flatMap((versions) => {
    const original = jobOriginal(api, versions);
    return original && versions[0] ? { ...original, decisions: collisionsOf(versions[0]) } : [];
  });
}

/** Returns a function that describes the service names that a job shares with other namespaces. */
function serviceCollisions(jobs: readonly Job[]): (job: Job) => string[] {
  const users = new Map<string, Set<string>>();
  for (const job of jobs)
    for (const name of declaredServiceNames(job).keys())
      users.set(name, (users.get(name) ?? new Set<string>()).add(job.Namespace));
  return (job) =>
    [...declaredServiceNames(job).keys()].flatMap((name) => {
      const others = [...(users.get(name) ?? [])].filter((namespace) => namespace !== job.Namespace);
      if (others.length === 0) return [];
      return (
        `the service name "${name}" is also used in ${others.join(", ")}: ` +
        "choose who answers to it in Consul's API and DNS with capabilities { service_names } of a namespace"
      );
    });
}

export function jobOriginal(api: ClusterApi, versions: readonly Job[]): Original | undefined {
  const [current] = versions;
  if (current === undefined) return undefined;
  return {
    key: keyOf(current),
    revision: hashRevision(versions.map((job) => [job.Version, job.SubmitTime, job.Stop, job.Stable, job.VersionTag])),
    versions,
    load: async () => {
      const Submissions: JobSubmission[] = [];
      for (const job of versions) {
        const file = await readSubmission(api, job);
        if (file) Submissions.push(file);
      }
      return { Versions: versions, Submissions };
    },
  };
}
