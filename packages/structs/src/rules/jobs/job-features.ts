import { CLUSTER_MODE, CLUSTER_NETWORK_LOG_VERSION } from "../../objects/cluster-network.js";
import { CSI_LOG_VERSION } from "../../objects/csi/volume.js";
import { HTTPS_LOG_VERSION, HTTPS_PATHS_LOG_VERSION } from "../../objects/https.js";
import { IMAGES_LOG_VERSION } from "../../objects/images.js";
import { servicesOf } from "../../objects/jobs/job-parts.js";
import type { Job } from "../../objects/jobs/job.js";
import type { TaskGroup } from "../../objects/jobs/task-group.js";
import type { Task } from "../../objects/jobs/task.js";
import { MESH_LOG_VERSION } from "../../objects/mesh.js";
import type { NetworkResource } from "../../objects/network.js";
import type { Node } from "../../objects/nodes/node.js";
import { httpsServicesOf, routesOf } from "../https.js";
import { STORED_IMAGES_FEATURE, storedImagesOf } from "../images.js";
import { connectKind } from "../mesh.js";

/** The log version from which servers know the features below. */
export const JOB_FEATURES_LOG_VERSION = 4;
const CONTAINER_HEALTHCHECK_LOG_VERSION = 7;
const SERVICE_FILTER_LOG_VERSION = 8;
export const LIKE_COMPOSE_LOG_VERSION = 8;
/** The fields of the docker driver that came with `like_compose`. A node that has them also pulls for a release. */
const LIKE_COMPOSE_FIELDS = [
  "like_compose",
  "image_digests",
  "tmpfs",
  "end_on_success",
  "create_directories",
  "create_link",
  "await_attach",
];
/** An older node agent would take the filter for a part of the name, and render an empty list. */
const SERVICE_FILTER = /\bnomadService\s[^{}]{0,200}\|(?:passing|any)["`]/;

interface JobFeature {
  readonly isUsedBy: (group: TaskGroup, job: Job) => boolean;
  /** Whether the node agent has a part in it. */
  readonly needsNode: boolean;
  /** The log version from which servers know it, if that is not `JOB_FEATURES_LOG_VERSION`. */
  readonly since?: number;
}

/** The features of jobs that agents of release `06cd51e` would ignore, by their names in a job file. */
const JOB_FEATURES: Readonly<Record<string, JobFeature>> = {
  max_running: { isUsedBy: (_group, job) => maxRunningOf(job) > 0, needsNode: false },
  start_first: { isUsedBy: ({ Migrate }) => Migrate?.StartFirst === true, needsNode: false },
  resource: { isUsedBy: ({ Tasks }) => Tasks.some(({ Resources }) => Resources.Custom?.length), needsNode: false },
  pre_stop: { isUsedBy: ({ Tasks }) => Tasks.some(({ PreStop }) => PreStop), needsNode: true },
  rolling_restart: { isUsedBy: ({ Tasks }) => Tasks.some(restartsRolling), needsNode: true },
  port_count: { isUsedBy: ({ Networks }) => (Networks ?? []).some(hasPortRange), needsNode: true },
  https: { isUsedBy: (group) => httpsServicesOf(group).length > 0, needsNode: true, since: HTTPS_LOG_VERSION },
  https_paths: {
    isUsedBy: (group) => routesOf({ TaskGroups: [group] }).some((route) => route.includes("/")),
    needsNode: true,
    since: HTTPS_PATHS_LOG_VERSION,
  },
  container_healthcheck: {
    isUsedBy: (group) =>
      servicesOf(group).some(({ Checks }) => Checks?.some(({ ContainerHealthcheck }) => ContainerHealthcheck)),
    needsNode: true,
    since: CONTAINER_HEALTHCHECK_LOG_VERSION,
  },
  nomad_service_filter: {
    isUsedBy: ({ Tasks }) =>
      Tasks.some(({ Templates }) => Templates?.some(({ EmbeddedTmpl }) => SERVICE_FILTER.test(EmbeddedTmpl))),
    needsNode: true,
    since: SERVICE_FILTER_LOG_VERSION,
  },
  like_compose: {
    isUsedBy: ({ Tasks }) =>
      Tasks.some(({ Driver, Config }) => Driver === "docker" && LIKE_COMPOSE_FIELDS.some((field) => Config?.[field])),
    needsNode: true,
    since: LIKE_COMPOSE_LOG_VERSION,
  },
  csi: {
    isUsedBy: ({ Tasks, Volumes }) =>
      Tasks.some(({ CSIPluginConfig }) => CSIPluginConfig) ||
      Object.values(Volumes ?? {}).some(({ Type }) => Type === "csi"),
    needsNode: true,
    since: CSI_LOG_VERSION,
  },
  [STORED_IMAGES_FEATURE]: {
    isUsedBy: (group) => storedImagesOf([group]).length > 0,
    needsNode: true,
    since: IMAGES_LOG_VERSION,
  },
  connect: { isUsedBy: ({ Services }) => (Services ?? []).some(connectKind), needsNode: true, since: MESH_LOG_VERSION },
  cluster_network: {
    isUsedBy: ({ Networks }) => (Networks ?? []).some(({ Mode }) => Mode === CLUSTER_MODE),
    needsNode: true,
    since: CLUSTER_NETWORK_LOG_VERSION,
  },
};

export function restartsRolling({ Templates, Vault }: Task): boolean {
  return [Vault, ...(Templates ?? [])].some((block) => block?.ChangeMode === "rolling");
}

export function hasPortRange({ ReservedPorts, DynamicPorts }: NetworkResource): boolean {
  return [...(ReservedPorts ?? []), ...(DynamicPorts ?? [])].some(({ Count = 1 }) => Count !== 1);
}

export const usesFeature = (job: Job, name: string): boolean =>
  job.TaskGroups.some((group) => JOB_FEATURES[name]?.isUsedBy(group, job));

/** The newest feature that the job uses, if any, with the log version that knows it. */
export const newestFeatureOf = (job: Job): { name: string; since: number } | undefined =>
  Object.entries(JOB_FEATURES)
    .filter(([, { isUsedBy }]) => job.TaskGroups.some((group) => isUsedBy(group, job)))
    .map(([name, { since = JOB_FEATURES_LOG_VERSION }]) => ({ name, since }))
    .sort((a, b) => b.since - a.since)[0];

/** The features that a node needs for a group. */
export const nodeFeaturesOf = (group: TaskGroup, job: Job): string[] =>
  NODE_FEATURES.filter((name) => JOB_FEATURES[name]?.isUsedBy(group, job));

/** The feature of a node agent that follows the `HeartbeatInterval` of the servers. */
export const HEARTBEAT_INTERVAL_FEATURE = "heartbeat_interval";
export const PORT_FORWARD_FEATURE = "port_forward";
/** The feature of a node agent that follows a job's `QuotesEnvValues`. */
const ENV_QUOTING_FEATURE = "env_quoting";
/** The feature of a node agent that follows the `Driver` and the `Config` of an `ImagePull`. */
export const TASK_PULL_FEATURE = "task_pull";
/** The feature of a node agent that responds to a `TaskPreviewRequest`. */
export const TASK_PREVIEW_FEATURE = "task_preview";
/** The feature of a node agent that follows the `Archive` of an `ImagePull`. */
export const ARCHIVE_PULL_FEATURE = "archive_pull";

/** The features that this version's node agent has. */
export const NODE_FEATURES = [
  ...Object.keys(JOB_FEATURES).filter((name) => JOB_FEATURES[name]?.needsNode),
  HEARTBEAT_INTERVAL_FEATURE,
  PORT_FORWARD_FEATURE,
  ENV_QUOTING_FEATURE,
  TASK_PULL_FEATURE,
  TASK_PREVIEW_FEATURE,
  ARCHIVE_PULL_FEATURE,
];

export const hasNodeFeature = (node: Pick<Node, "Attributes"> | undefined, feature: string): boolean =>
  node?.Attributes?.["steppe.features"]?.split(",").includes(feature) === true;

/** Nodes without a version have no agent of Steppe, and render no templates. */
export const lacksEnvQuoting = (node: Pick<Node, "Attributes">): boolean =>
  Boolean(node.Attributes?.["steppe.version"]) && !hasNodeFeature(node, ENV_QUOTING_FEATURE);

export const hasEnvTemplate = ({ Tasks }: TaskGroup): boolean =>
  Tasks.some(({ Templates }) => Templates?.some(({ Envvars }) => Envvars));

export const MAX_RUNNING_MAX = 10_000;

/** How many children of a periodic or parameterized job may run at once; 0 for any number. */
export const maxRunningOf = ({ Periodic, ParameterizedJob }: Pick<Job, "Periodic" | "ParameterizedJob">): number =>
  Periodic?.MaxRunning ?? ParameterizedJob?.MaxRunning ?? 0;
