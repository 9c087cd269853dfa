// The commands that both random steps and the fixed parts of a run use.
import { NS_PER_SECOND } from "@steppe/shared";

import type { Machine } from "../nodes/machine.js";
import { CSI_PLUGIN, type StorageSystem } from "../nodes/storage-system.js";
import { MEMORY_MB, type Release, type SimulatedJob } from "./jobs.js";
import type { Command, Scenario } from "./scenario.js";

const CAPABILITIES = [{ AccessMode: "single-node-writer", AttachmentMode: "file-system" }];

export const jobPath = ({ id, namespace }: Pick<SimulatedJob, "id" | "namespace">, rest = "", query = ""): string =>
  `/v1/job/${encodeURIComponent(id)}${rest}?namespace=${namespace}${query}`;

export function runJob(scenario: Scenario, job: SimulatedJob, release: Release): Command {
  const isFirst = !scenario.releases.has(job.id);
  scenario.releases.set(job.id, release);
  const { name, bug, tag, count = job.count } = release;
  const notes = [
    `release ${name}`,
    bug === "crash" ? "which crashes" : bug && "which fails its check",
    tag && `service tag ${tag}`,
    job.type === "service" && `count = ${count}`,
    isFirst && job.summary,
  ];
  const text = `job run ${job.id} (${notes.filter(Boolean).join(", ")})`;
  return { text, path: jobPath(job), body: { Job: job.specification(release) }, job: job.id };
}

/** `config` is JSON, unless it is to break the template. */
export function putVariable({ id, namespace }: SimulatedJob, config: string): Command {
  const path = `/v1/var/nomad/jobs/${id}?namespace=${namespace}`;
  return { text: `var put nomad/jobs/${id} config='${config}'`, path, body: { Items: { config } }, job: id };
}

export const valueOf = (value: string): string => JSON.stringify({ value });

/** A deadline of 0 is none, and a negative one forces the drain. */
export function drain({ name, settings }: Machine, deadlineSeconds: number): Command {
  const flag =
    deadlineSeconds < 0 ? "-force" : deadlineSeconds === 0 ? "-no-deadline" : `-deadline ${deadlineSeconds}s`;
  const body = { DrainSpec: { Deadline: deadlineSeconds * NS_PER_SECOND } };
  return { text: `node drain -enable ${flag} ${name}`, path: `/v1/node/${settings.id}/drain`, body };
}

export function cancelDrain({ name, settings }: Machine): Command {
  const body = { DrainSpec: null, MarkEligible: true };
  return { text: `node drain -disable ${name}`, path: `/v1/node/${settings.id}/drain`, body };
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
  return { text: "volume claim delete", method: "DELETE", path: `/v1/volumes/claim/${id}`, job: "cache" };
}

/** A namespace with a quota for two copies. */
export function createNamespace(Name: string): Command[] {
  const Limits = [{ Region: "global", RegionLimit: { MemoryMB: 2 * MEMORY_MB } }];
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

export function promote(deploymentID: string, job: string): Command {
  const body = { DeploymentID: deploymentID, All: true };
  return { text: `job promote ${job}`, path: `/v1/deployment/promote/${deploymentID}`, body, job };
}

/** `node meta apply` goes to the node's agent, and through no log. */
export function setLicence({ parts: { nodes, story } }: Scenario, machine: Machine): void {
  if (machine.settings.meta["unique.licence"] !== undefined) return;
  story.tell(`$ node meta apply unique.licence=1 on ${machine.name}`, "licensed");
  machine.settings.meta = { "unique.licence": "1" };
  nodes.agentOn(machine)?.fingerprintAgain();
}
