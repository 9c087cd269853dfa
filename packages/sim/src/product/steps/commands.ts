// The commands that both random steps and the fixed parts of a run use.
import { NS_PER_SECOND } from "@steppe/shared";
import { jobKey, versionKey } from "@steppe/state";
import { DEFAULT_SCHEDULER_CONFIG, type Deployment } from "@steppe/structs";

import { type JobFile, MISTYPED, MEMORY_MB, QUOTA, versionOf } from "../model/job-file.js";
import type { Intent } from "../model/model.js";
import { BAD_VALUE } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import { CSI_PLUGIN, type StorageSystem } from "../nodes/storage-system.js";
import { pushImage } from "./images.js";
import { MAIN_GROUP, type Release, type SimulatedJob } from "./jobs.js";
import type { Command, Scenario } from "./scenario.js";

const CAPABILITIES = [{ AccessMode: "single-node-writer", AttachmentMode: "file-system" }];

export const jobPath = ({ id, namespace }: Pick<SimulatedJob, "id" | "namespace">, rest = "", query = ""): string =>
  `/v1/job/${encodeURIComponent(id)}${rest}?namespace=${namespace}${query}`;

const BUG_TEXTS: Readonly<Record<string, string>> = {
  crash: "which crashes",
  unhealthy: "which fails its check",
  [MISTYPED]: "whose image is mistyped",
};

export function runJob(scenario: Scenario, job: SimulatedJob, release: Release): Command {
  const isFirst = !scenario.releases.has(job.id);
  scenario.releases.set(job.id, release);
  const { tag, count = job.count } = release;
  const file = job.specification(release) as JobFile;
  const notes = [
    `release ${versionOf(file, MAIN_GROUP).release}`,
    BUG_TEXTS[file.TaskGroups[0]?.Tasks[0]?.Env?.["BUG"] ?? ""],
    tag && `service tag ${tag}`,
    job.type === "service" && `count = ${count}`,
    isFirst && job.summary,
  ];
  const text = `job run ${job.id} (${notes.filter(Boolean).join(", ")})`;
  const [intent, preparation] = [submission(scenario, file), job.hasStoredImages ? pushImage(job, release) : undefined];
  return { text, path: jobPath(job), body: { Job: file }, job: job.id, intent, preparation };
}

/** Older servers do not record a group's approved version. */
export const submission = ({ parts }: Scenario, file: JobFile): Intent => ({
  kind: "run",
  job: file.ID,
  file,
  keepsApproved: !parts.hasOlderServers,
});

/** The intent of a command that names a deployment. */
export function onDeployment(
  { view }: Scenario,
  kind: "promote" | "pause" | "resume",
  deployment: Deployment,
): Intent | undefined {
  const { Namespace, JobID: job, JobVersion } = deployment;
  const current = view.get("jobs", jobKey(Namespace, job));
  const file =
    current?.Version === JobVersion ? current : view.get("jobVersions", versionKey(Namespace, job, JobVersion));
  return file && { kind, job, file };
}

export function configureScheduler({ parts: { hasPreemption } }: Scenario, SchedulerAlgorithm: string): Command {
  const PreemptionConfig = {
    SystemSchedulerEnabled: true,
    SysBatchSchedulerEnabled: hasPreemption,
    BatchSchedulerEnabled: hasPreemption,
    ServiceSchedulerEnabled: hasPreemption,
  };
  return {
    text: `operator scheduler set-config (${SchedulerAlgorithm}${hasPreemption ? ", all jobs preempt" : ""})`,
    path: "/v1/operator/scheduler/configuration",
    body: { ...DEFAULT_SCHEDULER_CONFIG, SchedulerAlgorithm, PreemptionConfig },
  };
}

/** With this value, the template cannot be rendered. */
export const MALFORMED_CONFIG = '{"value": "stray comma",}';

export function putVariable({ id, namespace }: SimulatedJob, config: string): Command {
  const path = `/v1/var/nomad/jobs/${id}?namespace=${namespace}`;
  const intent: Intent = {
    kind: "putVariable",
    job: id,
    isGood: config !== valueOf(BAD_VALUE) && config !== MALFORMED_CONFIG,
  };
  return { text: `var put nomad/jobs/${id} config='${config}'`, path, body: { Items: { config } }, job: id, intent };
}

export const valueOf = (value: string): string => JSON.stringify({ value });

/** A deadline of 0 is none, and a negative one forces the drain. */
export function drain({ name, settings }: Machine, deadlineSeconds: number): Command {
  const flag =
    deadlineSeconds < 0 ? "-force" : deadlineSeconds === 0 ? "-no-deadline" : `-deadline ${deadlineSeconds}s`;
  const body = { DrainSpec: { Deadline: deadlineSeconds * NS_PER_SECOND } };
  const intent: Intent = { kind: "setNode", nodeID: settings.id, to: deadlineSeconds === 0 ? "drained" : "emptied" };
  return { text: `node drain -enable ${flag} ${name}`, path: `/v1/node/${settings.id}/drain`, body, intent };
}

/** It has no deadline either. */
export function drainExceptSystemJobs(machine: Machine): Command {
  const command = drain(machine, 0);
  return { ...command, text: `${command.text} -ignore-system`, body: { DrainSpec: { IgnoreSystemJobs: true } } };
}

export const purgeNode = (name: string, id: string): Command => ({
  text: `node purge ${name}`,
  path: `/v1/node/${id}/purge`,
  intent: { kind: "note", incident: "purgeNode", subject: id },
});

export function cancelDrain({ name, settings }: Machine): Command {
  const body = { DrainSpec: null, MarkEligible: true };
  const intent: Intent = { kind: "setNode", nodeID: settings.id, to: "eligible" };
  return { text: `node drain -disable ${name}`, path: `/v1/node/${settings.id}/drain`, body, intent };
}

/** Without a controller, the disk has to exist already. */
export function addDisk(id: string, { hasController }: StorageSystem): Command {
  const volume = { ID: id, Name: id, PluginID: CSI_PLUGIN, RequestedCapabilities: CAPABILITIES };
  const path = `/v1/volume/csi/${id}`;
  if (hasController)
    return { text: `volume create ${id} (CSI)`, path: `${path}/create`, body: { Volumes: [volume] }, job: "db" };
  const body = { Volumes: [{ ...volume, ExternalID: id }] };
  return { text: `volume register ${id} (CSI, no controller)`, path, body, job: "db" };
}

export function removeDisk(id: string, { hasController }: StorageSystem): Command {
  const [verb, rest] = hasController ? ["delete", "/delete"] : ["deregister", ""];
  return { text: `volume ${verb} ${id}`, method: "DELETE", path: `/v1/volume/csi/${id}${rest}`, job: "db" };
}

export function detachDisk(id: string, nodeID: string, nodeName: string): Command {
  const path = `/v1/volume/csi/${id}/detach?node=${nodeID}`;
  return { text: `volume detach ${id} ${nodeName}`, method: "DELETE", path, job: "db" };
}

export function createHostVolume(Name: string, { name, settings }: Machine): Command {
  const body = { Volume: { Name, NodeID: settings.id, PluginID: "mkdir", RequestedCapabilities: CAPABILITIES } };
  return { text: `volume create ${Name} (on ${name})`, path: "/v1/volume/host/create", body, job: "cache" };
}

export function deleteVolumeClaim(id: string): Command {
  return {
    text: "volume claim delete",
    method: "DELETE",
    path: `/v1/volumes/claim/${id}`,
    job: "cache",
    intent: { kind: "deleteClaim", job: "cache" },
  };
}

/** A namespace with a quota. */
export function createNamespace(Name: string): Command[] {
  const Limits = [{ Region: "global", RegionLimit: { MemoryMB: QUOTA.copies * MEMORY_MB } }];
  return [
    { text: `quota apply ${Name}`, path: "/v1/quota", body: { Name, Limits }, job: "billing" },
    {
      text: `namespace apply -quota ${Name} ${Name}`,
      path: "/v1/namespace",
      body: { Name, Quota: Name },
      job: "billing",
    },
  ];
}

/** Takes every service of the other namespaces out of the catalog, until this namespace is deleted. */
export const reserveServiceNames = (Name: string): Command => ({
  text: `namespace apply ${Name} (service_names = ["*"])`,
  path: "/v1/namespace",
  body: { Name, Quota: Name, Capabilities: { ServiceNames: ["*"] } },
  job: "billing",
});

export const releaseServiceNames = (Name: string): Command => ({
  text: `namespace apply ${Name} (no service_names)`,
  path: "/v1/namespace",
  body: { Name },
  job: "billing",
});

export function promote(scenario: Scenario, deployment: Deployment): Command {
  const { ID, JobID: job } = deployment;
  const intent = onDeployment(scenario, "promote", deployment);
  return {
    text: `job promote ${job}`,
    path: `/v1/deployment/promote/${ID}`,
    body: { DeploymentID: ID, All: true },
    job,
    intent,
  };
}

/** `node meta apply` goes to the node's agent, and through no log. */
export function setLicence({ parts: { nodes, story } }: Scenario, machine: Machine): void {
  if (machine.settings.meta["unique.licence"] !== undefined) return;
  story.tell(`$ node meta apply unique.licence=1 on ${machine.name}`);
  machine.settings.meta = { "unique.licence": "1" };
  nodes.agentOn(machine)?.fingerprintAgain();
}
