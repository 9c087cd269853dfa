import type { AllocatedDevice, Constraint, Node, NodeDevice, RequestedDevice } from "@steppe/structs";
import { operandHolds } from "./constraints.js";
import { attributeText, compareAttributes } from "./device-attributes.js";

/** The devices assigned to each task, and how well they match the requests' affinities, -1..1. */
export interface DeviceGrants {
  readonly byTask: ReadonlyMap<string, readonly AllocatedDevice[]>;
  readonly score: number | undefined;
}

type Request = { readonly task: string; readonly request: RequestedDevice };

/** Identifies one instance of a device on a node. */
export function deviceKey({ Vendor, Type, Name }: Pick<NodeDevice, "Vendor" | "Type" | "Name">, id: string): string {
  return `${Vendor}/${Type}/${Name}/${id}`;
}

/** Whether a node has the requested devices, in use or not. */
export function hasDevices(requests: readonly RequestedDevice[], node: Node): boolean {
  return requests.every((request) =>
    (node.NodeResources?.Devices ?? []).some(
      (device) => matches(request, device) && healthyIDs(device).length >= request.Count,
    ),
  );
}

/**
 * Chooses instances that are not in `used`; undefined if a request cannot be satisfied. If several models match, the
 * one with the best affinity score wins.
 */
export function assignDevices(
  requests: readonly Request[],
  node: Node,
  used: ReadonlySet<string>,
): DeviceGrants | undefined {
  const byTask = new Map<string, AllocatedDevice[]>();
  const taken = new Set<string>();
  let score = 0;
  let weights = 0;
  for (const { task, request } of requests) {
    const offers = (node.NodeResources?.Devices ?? [])
      .filter((device) => matches(request, device))
      .map((device) => ({ device, ids: freeIDs(device, used, taken), score: affinityScore(request, device) }))
      .filter(({ ids }) => ids.length >= request.Count);
    const best = offers.reduce<(typeof offers)[number] | undefined>(
      (found, offer) => (!found || offer.score > found.score ? offer : found),
      undefined,
    );
    if (!best) return undefined;
    const ids = best.ids.slice(0, request.Count);
    for (const id of ids) taken.add(deviceKey(best.device, id));
    const { Vendor, Type, Name } = best.device;
    byTask.set(task, [...(byTask.get(task) ?? []), { Vendor, Type, Name, DeviceIDs: ids }]);
    score += best.score;
    weights += (request.Affinities ?? []).reduce((sum, { Weight }) => sum + Math.abs(Weight), 0);
  }
  return { byTask, score: weights > 0 ? score / weights : undefined };
}

/** How many more instances a request would need on a node; 0 if it has enough. */
export function missingDevices(request: RequestedDevice, node: Node, used: ReadonlySet<string>): number {
  const free = (node.NodeResources?.Devices ?? [])
    .filter((device) => matches(request, device))
    .map((device) => freeIDs(device, used, new Set()).length);
  return Math.max(request.Count - free.reduce((most, each) => Math.max(most, each), 0), 0);
}

function healthyIDs(device: NodeDevice): string[] {
  return (device.Instances ?? []).filter(({ Healthy }) => Healthy).map(({ ID }) => ID);
}

function freeIDs(device: NodeDevice, used: ReadonlySet<string>, taken: ReadonlySet<string>): string[] {
  return healthyIDs(device).filter((id) => {
    const key = deviceKey(device, id);
    return !used.has(key) && !taken.has(key);
  });
}

function matches(request: RequestedDevice, device: NodeDevice): boolean {
  return (
    nameMatches(request.Name, device) && (request.Constraints ?? []).every((constraint) => holdsOn(constraint, device))
  );
}

/** `gpu`, `nvidia/gpu` or `nvidia/gpu/1080ti`. */
function nameMatches(name: string, { Vendor, Type, Name }: NodeDevice): boolean {
  const parts = name.split("/");
  if (parts.length === 1) return parts[0] === Type;
  if (parts.length === 2) return parts[0] === Vendor && parts[1] === Type;
  return parts[0] === Vendor && parts[1] === Type && parts.slice(2).join("/") === Name;
}

function affinityScore(request: RequestedDevice, device: NodeDevice): number {
  return (request.Affinities ?? []).reduce(
    (sum, affinity) => sum + (holdsOn(affinity, device) ? affinity.Weight : 0),
    0,
  );
}

function holdsOn(constraint: Pick<Constraint, "LTarget" | "RTarget" | "Operand">, device: NodeDevice): boolean {
  const left = resolve(constraint.LTarget, device);
  const right = resolve(constraint.RTarget, device);
  const order = compareAttributes(left, right);
  switch (constraint.Operand) {
    // Values with units are converted before comparing: 2 GiB equals 2048 MiB.
    case "=":
    case "==":
    case "is":
      return (
        left !== undefined && right !== undefined && (order === undefined ? text(left) === text(right) : order === 0)
      );
    case "!=":
    case "not":
      return order === undefined ? text(left) !== text(right) : order !== 0;
    case "<":
      return order !== undefined && order < 0;
    case "<=":
      return order !== undefined && order <= 0;
    case ">":
      return order !== undefined && order > 0;
    case ">=":
      return order !== undefined && order >= 0;
    default:
      return operandHolds(constraint.Operand, text(left), text(right));
  }
}

const text = (value: unknown): string | undefined => (value === undefined ? undefined : attributeText(value));

/**
 * `${device.attr.memory}`, `${device.vendor}`, `${device.type}`, `${device.model}` or `${device.ids}`; any other string
 * is a literal.
 */
function resolve(target: string, device: NodeDevice): unknown {
  if (!target.startsWith("${")) return target;
  const name = target.endsWith("}") ? target.slice(2, -1) : target.slice(2);
  if (name.startsWith("device.attr.")) return (device.Attributes ?? {})[name.slice("device.attr.".length)];
  switch (name) {
    case "device.vendor":
      return device.Vendor;
    case "device.type":
      return device.Type;
    case "device.model":
      return device.Name;
    case "device.ids":
      return (device.Instances ?? []).map(({ ID }) => ID).join(",");
    default:
      return undefined;
  }
}
