import { isDeepStrictEqual } from "node:util";

import type { Change, ReadView } from "@steppe/state";
import { clusterNetworkOf, type GroupEntry, NETWORK_KEYS, rangeContains } from "@steppe/structs";

import type { Problem } from "../model/observations.js";
import { type Application, MAIN_TASK } from "../nodes/application.js";
import type { AppliedNetwork, Machine } from "../nodes/machine.js";
import type { Nodes } from "../nodes/nodes.js";
import type { CommittedState } from "./committed-state.js";

/** Checked at every start of an application. */
export function missingNetwork({ allocationId, name }: Application, machine: Machine): Problem | undefined {
  const address = machine.addresses.get(allocationId);
  if (address === undefined || machine.clusterNetwork?.members.some((member) => member.address === address)) return;
  return { rule: "no task starts before its isolation", text: `${name} starts on ${machine.name} without its rules` };
}

/** Checked at every entry of the log. The simulated range never changes. */
export function changedAddress(change: Change): Problem | undefined {
  if (change.table !== "clusterNetwork" || change.before?.Kind !== "group" || change.after?.Kind !== "group") return;
  const [{ JobID: job, Assigned: before }, { Assigned: after }] = [change.before, change.after];
  if (before === after) return undefined;
  return { rule: "a group keeps its address", text: `${job} has gone from ${before} to ${after}`, job };
}

/** Longer than a standby needs to read a change. */
const FOLLOW_MS = 2000;

/** What a machine's names do while its agent is away, and when that returns. */
export class StandbyPromises {
  /** By standby: when its names were last the servers'. */
  readonly #currentAtMs = new WeakMap<object, number>();

  /** `isPrompt`: the servers respond at once, and no restore has taken their own entries back. */
  overdue({ view, nowMs }: CommittedState, nodes: Nodes, isPrompt: boolean): Problem | undefined {
    const rule = "names follow the servers without an agent";
    for (const machine of nodes.machines) {
      const { name, takeover, clusterNetwork } = machine;
      machine.takeover = undefined;
      if (!isPrompt) continue;
      // With the same entries, the two differ only in the local copies that the servers have not listed yet.
      const differs = takeover && !isDeepStrictEqual(takeover.before.layout.groups, takeover.after.layout.groups);
      if (differs && !outdatedGroup(view, takeover.before) && outdatedGroup(view, takeover.after))
        return { rule, text: `the agent of ${name} has set up older names than its standby` };
      const standby = nodes.standbyOn(machine);
      if (standby?.cutOffs !== machine.cutOffs || machine.isCutOff || !clusterNetwork) continue;
      const job = view.get("nodes", machine.settings.id) && outdatedGroup(view, clusterNetwork)?.JobID;
      const sinceMs = (job && this.#currentAtMs.get(standby)) || nowMs;
      this.#currentAtMs.set(standby, sinceMs);
      if (job && nowMs - sinceMs > FOLLOW_MS)
        return { rule, text: `on ${name}, ${job} leads to its former copies`, job };
    }
    return undefined;
  }
}

function outdatedGroup(view: ReadView, { layout, members, targets }: AppliedNetwork): GroupEntry | undefined {
  const isOutdated = ({ Assigned, Targets, LostTargets = [] }: GroupEntry): boolean => {
    const lost = LostTargets.filter((address) => rangeContains(layout.subnet, address));
    const wanted = lost.length > 0 ? lost : Targets;
    return wanted.length > 0 && targets.get(Assigned)?.join() !== wanted.join();
  };
  return members
    .flatMap(({ namespace }) => view.withPrefix("clusterNetwork", NETWORK_KEYS.groups(namespace)) as GroupEntry[])
    .find(isOutdated);
}

/** What the nodes' kernels must have once the faults have ended. */
export function* wrongNames(view: ReadView, nodes: Nodes): Generator<Problem> {
  const rule = "a name leads to the copies that serve";
  if (!view.get("clusterNetwork", NETWORK_KEYS.range)) return;
  const addressOf = ({ allocationId }: Pick<Application, "allocationId">): string | undefined =>
    nodes.machines.map(({ addresses }) => addresses.get(allocationId)).find(Boolean);
  const addresses = nodes.running.flatMap((application) => addressOf(application) ?? []);
  if (new Set(addresses).size < addresses.length) yield { rule, text: "two copies have the same address" };
  for (const machine of nodes.machines) {
    const { name, clusterNetwork: own, running } = machine;
    if (!own) {
      yield { rule, text: `${name} has not joined the cluster network` };
      continue;
    }
    for (const other of nodes.machines.filter((one) => one !== machine)) {
      const subnets = own.layout.peers.filter(({ HostIP }) => HostIP === other.address).map((one) => one.Assigned);
      if (!subnets.some((first) => `${first}/24` === other.clusterNetwork?.layout.subnet))
        yield { rule, text: `${name} has no route to the subnet of ${other.name}` };
    }
    const namespaces = new Set(running.filter(addressOf).map(({ namespace }) => namespace));
    for (const { Namespace, job, group } of namedGroups(view)) {
      if (!namespaces.has(Namespace)) continue;
      const entry = view.get("clusterNetwork", NETWORK_KEYS.groups(Namespace, job, group)) as GroupEntry | undefined;
      const wanted = instancesOf(nodes, machine, job, group)
        .flatMap((allocationId) => addressOf({ allocationId }) ?? [])
        .sort()
        .join(", ");
      const found = [...(own.targets.get(entry?.Assigned ?? "") ?? [])].sort().join(", ");
      if (!entry?.Assigned) yield { rule, text: `${job} has no address`, job };
      else if (found !== wanted) yield { rule, text: `on ${name}, ${job} leads to [${found}], not [${wanted}]`, job };
    }
  }
}

/** The allocations that serve, or else those in which a task runs, or else those that start on the caller's node. */
function instancesOf(nodes: Nodes, caller: Machine, job: string, group: string): string[] {
  const tasks = nodes.machines
    .flatMap(({ processes }) => processes)
    .filter((one) => one.jobID === job && one.group === group);
  const serving = tasks.filter(({ task, isServing }) => task === MAIN_TASK && isServing);
  if (tasks.length > 0) return [...new Set((serving.length > 0 ? serving : tasks).map((one) => one.allocationId))];
  return [...(nodes.agentOn(caller)?.allocations.values() ?? [])]
    .filter(({ terminal, allocation }) => !terminal && allocation.JobID === job && allocation.TaskGroup === group)
    .map(({ allocation }) => allocation.ID);
}

function* namedGroups(view: ReadView): Generator<{ Namespace: string; job: string; group: string }> {
  for (const { Namespace, ID: job, Type, TaskGroups } of view.scan("jobs"))
    if (!Type.endsWith("batch"))
      for (const { Name } of TaskGroups.filter(clusterNetworkOf)) yield { Namespace, job, group: Name };
}
