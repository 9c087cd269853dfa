import { JobSchema } from "../objects/jobs/job.js";
import { TaskGroupSchema } from "../objects/jobs/task-group.js";
import { TaskSchema } from "../objects/jobs/task.js";
import { nodeOf, type SchemaNode } from "../schema/schema-node.js";

/** How a block within a job is compared. */
export interface ObjectRule {
  readonly key: string;
  /** The name shown in the diff. */
  readonly name: string;
  /** A single block, a list or map of blocks, a list of strings, or a free-form value. */
  readonly kind: "struct" | "list" | "map" | "texts" | "free";
  readonly shape?: DiffShape;
  /** The field by which blocks in the old and new lists are matched. */
  readonly identity?: string;
  /** Omits the block if its parent is added or deleted as a whole, because it would repeat the group's values. */
  readonly onlyEdited?: boolean;
  /** Omits unchanged fields. */
  readonly withoutContext?: boolean;
}

/** The compared parts of a block: scalar fields, maps that are shown as fields, and nested blocks. */
export interface DiffShape {
  readonly fields: readonly (readonly [string, SchemaNode])[];
  readonly maps: readonly string[];
  readonly objects: readonly ObjectRule[];
}

/** Fields that a diff omits, by type name. They are not part of the specification, or are of no use to a reader. */
const HIDDEN: Readonly<Record<string, readonly string[]>> = {
  Job: [
    "ID",
    "Status",
    "StatusDescription",
    "Stable",
    "Version",
    "SubmitTime",
    "VersionTag",
    "NomadTokenID",
    "Payload",
    "CreateIndex",
    "ModifyIndex",
    "JobModifyIndex",
    "DispatchIdempotencyToken",
    "TaskGroups",
    "Update",
    "Reschedule",
    "Migrate",
    "QuotesEnvValues",
    "ComposeRelease",
    "ComposeDatabases",
  ],
  TaskGroup: ["Name", "Tasks"],
  Task: ["Name", "ScalingPolicies"],
  UpdateStrategy: ["Stagger"],
  NetworkResource: ["Device", "CIDR", "IP", "MBits"],
  ScalingPolicy: ["ID", "Type", "Target", "CreateIndex", "ModifyIndex"],
  Service: ["CheckRestart"],
  LogConfig: ["Enabled"],
  Multiregion: ["Hash"],
};

/** The familiar order of blocks in a diff. Blocks that are not listed follow in declaration order. */
const ORDER: Readonly<Record<string, readonly string[]>> = {
  TaskGroup: [
    "Constraints",
    "Affinities",
    "Spreads",
    "RestartPolicy",
    "Disconnect",
    "Migrate",
    "ReschedulePolicy",
    "EphemeralDisk",
    "Update",
    "Networks",
    "Scaling",
    "Services",
    "Volumes",
  ],
  Task: [
    "Constraints",
    "Affinities",
    "Config",
    "Resources",
    "LogConfig",
    "Artifacts",
    "Services",
    "Vault",
    "Templates",
  ],
};

/** The display name of one list element, by the list's key. */
const SINGULAR: Readonly<Record<string, string>> = {
  Constraints: "Constraint",
  Affinities: "Affinity",
  Spreads: "Spread",
  Networks: "Network",
  ReservedPorts: "Static Port",
  DynamicPorts: "Dynamic Port",
  Services: "Service",
  Volumes: "Volume",
  VolumeMounts: "VolumeMount",
  Artifacts: "Artifact",
  Templates: "Template",
  Secrets: "Secret",
  Identities: "Identity",
  Actions: "Action",
  Checks: "Check",
  Devices: "Device",
  Custom: "Resource",
  Regions: "Region",
  Upstreams: "Upstream",
  Paths: "Path",
  Links: "Link",
  DependsOn: "Dependency",
  Listeners: "Listener",
};
const IDENTITY: Readonly<Record<string, string>> = {
  Services: "Name",
  Checks: "Name",
  Identities: "Name",
  Actions: "Name",
  Regions: "Name",
  Templates: "DestPath",
};
const RENAMED: Readonly<Record<string, string>> = { Connect: "ConsulConnect" };

/** Fields that are omitted under one key only. A dynamic port, for example, has no number until it is assigned. */
const HIDDEN_BY_KEY: Readonly<Record<string, readonly string[]>> = {
  DynamicPorts: ["Value", "IgnoreCollision"],
  ReservedPorts: ["IgnoreCollision"],
};

/** The types whose string maps are shown as fields, such as `Meta[owner]`. */
const LEVELS: ReadonlySet<string> = new Set(["Job", "TaskGroup", "Task"]);

function shapeOf(node: SchemaNode, hiddenHere: readonly string[] = []): DiffShape {
  const type = node.goType ?? "";
  const hidden = new Set([...(HIDDEN[type] ?? []), ...hiddenHere]);
  const fields: [string, SchemaNode][] = [];
  const maps: string[] = [];
  const objects: ObjectRule[] = [];
  for (const [key, inner] of Object.entries(node.properties ?? {})) {
    if (hidden.has(key)) continue;
    if (isPlain(inner)) fields.push([key, inner]);
    else if (LEVELS.has(type) && inner.additionalProperties?.type === "string") maps.push(key);
    else objects.push(ruleOf(key, inner));
  }
  const order = ORDER[type] ?? [];
  const rank = ({ key }: ObjectRule): number => (order.includes(key) ? order.indexOf(key) : order.length);
  if (type === "Task") markInherited(objects);
  return { fields, maps, objects: objects.sort((a, b) => rank(a) - rank(b)) };
}

/** A task inherits its group's restart policy, so the diff shows it only when it is edited. */
function markInherited(rules: ObjectRule[]): void {
  for (const [i, rule] of rules.entries()) if (rule.key === "RestartPolicy") rules[i] = { ...rule, onlyEdited: true };
}

function ruleOf(key: string, node: SchemaNode): ObjectRule {
  const name = SINGULAR[key] ?? RENAMED[key] ?? key;
  const items = node.items;
  if (items?.properties) {
    const identity = IDENTITY[key];
    const shape = shapeOf(items, HIDDEN_BY_KEY[key]);
    return { key, name, kind: "list", shape, ...(identity ? { identity } : {}) };
  }
  if (items?.type === "string") return { key, name, kind: "texts" };
  if (node.additionalProperties?.properties)
    return { key, name, kind: "map", shape: shapeOf(node.additionalProperties) };
  if (!node.properties) return { key, name, kind: "free" };
  return { key, name, kind: "struct", shape: shapeOf(node), ...(key === "Scaling" ? { withoutContext: true } : {}) };
}

const isPlain = (node: SchemaNode): boolean =>
  node.type === "string" || node.type === "boolean" || node.type === "integer" || node.type === "number";

export const jobShape = shapeOf(nodeOf(JobSchema));
export const groupShape = shapeOf(nodeOf(TaskGroupSchema));
export const taskShape = shapeOf(nodeOf(TaskSchema));
