// CSI plugins have no table. They are derived from the jobs that run them and from what nodes report, so there is no
// copy that could be out of date, and nothing to collect.
import {
  controllerPluginOf,
  type CSIInfo,
  type CSIPlugin,
  CSIPluginType,
  type CSITopology,
  type CSIVolume,
  isInTopology,
  type Job,
  JobType,
  type Node,
  nodePluginOf,
  NodeStatus,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";
import type { ReadView } from "../../schema/read-view.js";
import { CSI_INDEX_VALUE, jobKey, storageKey } from "../../schema/rows.js";

type Rows = Pick<ReadView, "byIndex">;

export interface CSIController {
  readonly node: Node;
  readonly info: CSIInfo;
}

/** Where the storage is that a call concerns, or where it is to be created. */
export interface CSIPlace {
  readonly required?: readonly CSITopology[] | null;
  readonly preferred?: readonly CSITopology[] | null;
}

/** The controllers of a plugin that can be called, in the order of their nodes' IDs. */
export function healthyControllers(view: Rows, pluginID: string): CSIController[] {
  return view.byIndex("nodes", "withCSIController", CSI_INDEX_VALUE).flatMap((node) => {
    const info = controllerPluginOf(node, pluginID);
    return info?.Healthy && node.Status === NodeStatus.ready ? [{ node, info }] : [];
  });
}

/**
 * Whether a node reports a controller of the plugin, or a job is to run one. A node plugin's `RequiresControllerPlugin`
 * alone says nothing: most drivers list their controller service in every role, and mount shares without it.
 */
export function needsController(view: Rows, pluginID: string): boolean {
  if (view.byIndex("nodes", "withCSIController", CSI_INDEX_VALUE).some((node) => controllerPluginOf(node, pluginID)))
    return true;
  const types = view
    .byIndex("jobs", "withCSIPlugin", CSI_INDEX_VALUE)
    .flatMap(({ TaskGroups }) => TaskGroups.flatMap(({ Tasks }) => Tasks))
    .flatMap(({ CSIPluginConfig: config }) => (config?.ID === pluginID ? config.Type : []));
  if (types.includes(CSIPluginType.controller)) return true;
  return (
    types.includes(CSIPluginType.monolith) &&
    view
      .byIndex("nodes", "withCSINodePlugin", CSI_INDEX_VALUE)
      .some((node) => nodePluginOf(node, pluginID)?.RequiresControllerPlugin)
  );
}

/**
 * Whether a new claim on the volume has to go through a controller. An existing attachment proves that it does, even
 * while the controller's job is stopped.
 */
export const needsAttachment = (view: Rows, volume: Pick<CSIVolume, "PluginID" | "ExternalID">): boolean =>
  needsController(view, volume.PluginID) ||
  view.byIndex("csiClaims", "byStorage", storageKey(volume)).some(({ ExternalNodeID }) => ExternalNodeID !== "");

/**
 * The healthy controllers that may be called about storage in the `required` topologies, the nearest first. A driver
 * for the disks of single nodes acts on its own node whatever a request says, and runs as a monolith. So if a monolith
 * is known in those topologies, no controller outside them stands in for it.
 */
export function controllersFor(view: Rows, pluginID: string, { required, preferred }: CSIPlace): CSIController[] {
  const isIn = (node: Node, topologies: readonly CSITopology[]): boolean =>
    isInTopology(nodePluginOf(node, pluginID)?.NodeInfo?.AccessibleTopology, topologies);
  const isMonolith = (node: Node): boolean => {
    const controller = controllerPluginOf(node, pluginID);
    return controller !== undefined && controller.AllocID === nodePluginOf(node, pluginID)?.AllocID;
  };
  const healthy = healthyControllers(view, pluginID);
  const inside = healthy.filter(({ node }) => isIn(node, required ?? []));
  const first = (preferred ?? []).flatMap((topology) => inside.filter(({ node }) => isIn(node, [topology])));
  const isBound = view
    .byIndex("nodes", "withCSIController", CSI_INDEX_VALUE)
    .some((node) => isMonolith(node) && isIn(node, required ?? []));
  return [...new Set([...first, ...inside, ...(isBound ? [] : healthy)])];
}

/** The IDs of the plugins that a job runs. */
export const pluginIDsOfJob = ({ TaskGroups }: Job): string[] => [
  ...new Set(TaskGroups.flatMap(({ Tasks }) => Tasks.flatMap(({ CSIPluginConfig }) => CSIPluginConfig?.ID ?? []))),
];

/** The namespaces whose jobs run the plugin. */
export function pluginOwners(view: Rows, pluginID: string): string[] {
  const jobs = view.byIndex("jobs", "withCSIPlugin", CSI_INDEX_VALUE);
  return [...new Set(jobs.filter((job) => pluginIDsOfJob(job).includes(pluginID)).map(({ Namespace }) => Namespace))];
}

/** The index of the last change to anything that plugins are derived from. */
export const csiPluginsIndex = (view: ReadView): number =>
  Math.max(
    view.valueIndex("nodes", "withCSIController", CSI_INDEX_VALUE),
    view.valueIndex("nodes", "withCSINodePlugin", CSI_INDEX_VALUE),
    view.valueIndex("jobs", "withCSIPlugin", CSI_INDEX_VALUE),
  );

/** All plugins by ID, without their allocations. */
export function csiPlugins(view: Rows): Map<string, CSIPlugin> {
  const plugins = new Map<string, CSIPlugin>();
  const pluginFor = (id: string, source: Job | Node): CSIPlugin => {
    const plugin = plugins.get(id) ?? emptyPlugin(id, source.CreateIndex);
    plugins.set(id, plugin);
    plugin.ModifyIndex = Math.max(plugin.ModifyIndex, source.ModifyIndex);
    return plugin;
  };
  for (const job of view.byIndex("jobs", "withCSIPlugin", CSI_INDEX_VALUE))
    for (const group of job.TaskGroups)
      for (const { CSIPluginConfig: config } of group.Tasks)
        if (config) addJob(pluginFor(config.ID, job), config.Type, job, expectedCount(view, job, group));
  for (const node of view.byIndex("nodes", "withCSIController", CSI_INDEX_VALUE))
    for (const [id, info] of reports(node, node.CSIControllerPlugins))
      addReport(pluginFor(id, node), "Controllers", node, info);
  for (const node of view.byIndex("nodes", "withCSINodePlugin", CSI_INDEX_VALUE))
    for (const [id, info] of reports(node, node.CSINodePlugins)) addReport(pluginFor(id, node), "Nodes", node, info);
  for (const plugin of plugins.values()) plugin.ControllerRequired = needsController(view, plugin.ID);
  return new Map([...plugins].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** The IDs of the plugins that a node reports. */
export const pluginIDsOf = (node: Node): string[] => [
  ...new Set([...Object.keys(node.CSIControllerPlugins), ...Object.keys(node.CSINodePlugins)]),
];

/** What changes for the users of a plugin on this node. The time of the report does not count. */
export const pluginStateOn = (node: Node | undefined, id: string): string =>
  JSON.stringify(node && [node.Status, controllerPluginOf(node, id), nodePluginOf(node, id)], (key, value: unknown) =>
    key === "UpdateTime" ? undefined : value,
  );

/** The last report of a node that is down says nothing about its plugins. */
const reports = (node: Node, infos: Node["CSINodePlugins"]): [string, CSIInfo][] =>
  node.Status === NodeStatus.down ? [] : Object.entries(infos);

function expectedCount(view: Rows, job: Job, group: TaskGroup): number {
  if (job.Type !== JobType.system) return group.Count;
  const allocs = view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID));
  return allocs.filter((alloc) => alloc.TaskGroup === group.Name && !terminalStatus(alloc)).length;
}

function addJob(plugin: CSIPlugin, type: string, { Namespace, ID, SubmitTime }: Job, count: number): void {
  const withJob = (jobs: CSIPlugin["NodeJobs"]): CSIPlugin["NodeJobs"] => {
    const others = new Map(Object.entries(new Map(Object.entries(jobs)).get(Namespace) ?? {}));
    others.set(ID, { ID, Namespace, Expected: (others.get(ID)?.Expected ?? 0) + count });
    return { ...jobs, [Namespace]: Object.fromEntries(others) };
  };
  plugin.CreateTime ||= SubmitTime;
  plugin.ModifyTime = Math.max(plugin.ModifyTime, SubmitTime);
  if (type !== CSIPluginType.node) {
    plugin.ControllerJobs = withJob(plugin.ControllerJobs);
    plugin.ControllersExpected += count;
  }
  if (type !== CSIPluginType.controller) {
    plugin.NodeJobs = withJob(plugin.NodeJobs);
    plugin.NodesExpected += count;
  }
}

function addReport(plugin: CSIPlugin, role: "Controllers" | "Nodes", node: Node, info: CSIInfo): void {
  const isReachable = node.Status === NodeStatus.ready;
  plugin[role][node.ID] = isReachable ? info : { ...info, Healthy: false, HealthDescription: `node is ${node.Status}` };
  if (info.Healthy && isReachable) plugin[`${role}Healthy`]++;
  plugin.Provider ||= info.Provider;
  plugin.Version ||= info.ProviderVersion;
}

function emptyPlugin(ID: string, CreateIndex: number): CSIPlugin {
  return {
    ID,
    Provider: "",
    Version: "",
    ControllerRequired: false,
    ControllersExpected: 0,
    ControllersHealthy: 0,
    NodesExpected: 0,
    NodesHealthy: 0,
    Controllers: {},
    Nodes: {},
    ControllerJobs: {},
    NodeJobs: {},
    Allocations: null,
    CreateIndex,
    CreateTime: 0,
    ModifyIndex: 0,
    ModifyTime: 0,
  };
}
