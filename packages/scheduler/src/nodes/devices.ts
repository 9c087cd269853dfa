import {
  type AllocatedDevice,
  attributeText,
  type Constraint,
  deviceKey,
  type Node,
  type NodeDevice,
  type RequestedDevice,
  requestsKind,
} from "@steppe/structs";
import { operandHolds } from "./constraints.js";
import { compareAttributes } from "./device-attributes.js";

/** The devices assigned to each task, and how well they match the requests' affinities, -1..1. */
export interface DeviceGrants {
  readonly byTask: ReadonlyMap<string, readonly AllocatedDevice[]>;
  readonly score: number | undefined;
}

type Request = { readonly task: string; readonly request: RequestedDevice };

type Condition = Pick<Constraint, "LTarget" | "RTarget" | "Operand">;

const IDS_TARGET = "${device.ids}";

/** Whether a node has the requested devices, in use or not. */
export function hasDevices(requests: readonly RequestedDevice[], node: Node): boolean {
  return requests.every((request) =>
    (node.NodeResources?.Devices ?? []).some(
      (device) => matches(request, device) && usableIDs(request, device).length >= request.Count,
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
      .map((device) => ({ device, ids: freeIDs(request, device, used, taken).slice(0, request.Count) }))
      .filter(({ ids }) => ids.length === request.Count)
      .map((offer) => ({ ...offer, score: affinityScore(request, offer.device, offer.ids) }));
    const best = offers.reduce<(typeof offers)[number] | undefined>(
      (found, offer) => (!found || offer.score > found.score ? offer : found),
      undefined,
    );
    if (!best) return undefined;
    const { ids } = best;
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
    .map((device) => freeIDs(request, device, used).length);
  return Math.max(request.Count - free.reduce((most, each) => Math.max(most, each), 0), 0);
}

/** The healthy instances that the request's constraints allow. */
function usableIDs({ Constraints }: RequestedDevice, device: NodeDevice): string[] {
  const onIDs = (Constraints ?? []).filter(selectsIDs);
  return (device.Instances ?? [])
    .filter(({ ID, Healthy }) => Healthy && onIDs.every((constraint) => holdsOnID(constraint, ID)))
    .map(({ ID }) => ID);
}

/** Those that the request's affinities prefer come first. */
function freeIDs(request: RequestedDevice, device: NodeDevice, ...inUse: ReadonlySet<string>[]): string[] {
  return usableIDs(request, device)
    .filter((id) => !inUse.some((keys) => keys.has(deviceKey(device, id))))
    .sort((a, b) => affinityScore(request, device, [b]) - affinityScore(request, device, [a]));
}

function matches(request: RequestedDevice, device: NodeDevice): boolean {
  const holds = (constraint: Condition): boolean => selectsIDs(constraint) || holdsOn(constraint, device);
  return nameMatches(request.Name, device) && (request.Constraints ?? []).every(holds);
}

/** `gpu`, `nvidia/gpu` or `nvidia/gpu/1080ti`. */
function nameMatches(name: string, device: NodeDevice): boolean {
  const model = name.split("/").slice(2);
  return requestsKind(name, device) && (model.length === 0 || model.join("/") === device.Name);
}

function affinityScore({ Affinities }: RequestedDevice, device: NodeDevice, ids: readonly string[]): number {
  const holds = (affinity: Condition): boolean =>
    selectsIDs(affinity) ? ids.some((id) => holdsOnID(affinity, id)) : holdsOn(affinity, device);
  return (Affinities ?? []).reduce((sum, affinity) => sum + (holds(affinity) ? affinity.Weight : 0), 0);
}

const selectsIDs = ({ LTarget }: Condition): boolean => LTarget === IDS_TARGET;

/** A condition on the IDs selects single instances: with a set, those that it lists. */
function holdsOnID({ Operand, RTarget }: Condition, id: string): boolean {
  return operandHolds(Operand.startsWith("set_contains") ? "set_contains_any" : Operand, id, RTarget);
}

function holdsOn(constraint: Condition, device: NodeDevice): boolean {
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
