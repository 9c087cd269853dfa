import { regionServers, requireManagedTls, requireNotRemoved } from "@steppe/access";
import { nodesByMachine } from "@steppe/leader";
import { requireOtherCopies, type ServerContext } from "@steppe/server-context";
import {
  type Allocation,
  clientTerminal,
  disconnectPolicy,
  findGroup,
  isIngressAllocation,
  isUnreachableNode,
  keepsFiles,
  type Machine,
  MACHINE_ATTRIBUTE,
  MachineRole,
  type Node,
  NodeStatus,
  shownNodeStatus,
} from "@steppe/structs";
import { splitAddress } from "@steppe/api";
import { errorMessage, sleep } from "@steppe/shared";
import { certifiedMachine } from "@steppe/state";

import { machineName } from "../../finding.js";
import type { Handlers } from "../nomad-context.js";
import { errors } from "./errors.js";

const SETTLE_MS_MAX = 5000;
const POLL_MS = 100;
const VOLUMES_SHOWN = 20;

export const machineHandlers = {
  listMachines: (view, _request, context) => {
    const nodes = nodesByMachine(view);
    const servers = new Map(regionServers(context).map((member) => [member.id, member]));
    const data = [...view.scan("machines")]
      .filter(({ SuccessorID }) => !SuccessorID)
      .map((machine) => {
        const [server, node] = [servers.get(machine.ID), nodes.get(machine.ID)?.[0]];
        const address = server?.httpAddress ?? node?.HTTPAddr;
        return {
          ...machine,
          Name: presentName(context, machine, node),
          Address: address ? splitAddress(address).host : machine.Address,
          Status: machine.Removed ? "removed" : (server?.status ?? (node ? shownNodeStatus(node) : "absent")),
        };
      });
    return { data, index: view.tableIndex("machines", "nodes") };
  },

  // `MachineManager` then purges the machine's node, and deletes its token.
  removeMachine: async (context, { params, query }) => {
    const stored = context.state.get("machines", params.id);
    if (stored === undefined) throw errors.machineNotFound();
    const machine = {
      ...stored,
      Name: presentName(context, stored, nodesByMachine(context.state).get(stored.ID)?.[0]),
    };
    requireManagedTls(context);
    if (query.bool("force") !== true) await checkRemoval(context, machine);
    if (machine.Role === MachineRole.server) await removeFromRaft(context, machine);
    const { index } = await context.propose("machineSet", { machine: { ...machine, Removed: true } });
    context.logger.warn(`the machine ${machine.Name} was removed by an operator`, { id: machine.ID });
    return { data: { Index: index }, index };
  },
} satisfies Partial<Handlers>;

/** The row has the name with which the machine joined. */
function presentName(context: ServerContext, { ID, Name, Role }: Machine, node: Node | undefined): string {
  const server = Role === MachineRole.server && regionServers(context).find(({ id }) => id === ID);
  return server ? machineName(server.name, context.config.region) : (node?.Name ?? Name);
}

/** `-force` overrides all checks at once, so one refusal must give all their reasons. */
async function checkRemoval(context: ServerContext, machine: Machine): Promise<void> {
  const checkImages = ({ images, state }: ServerContext): unknown =>
    images && requireOtherCopies(state, images.servers(), machine.ID);
  const checks: ((context: ServerContext, machine: Machine) => unknown)[] = [checkDrained, checkNoVolumes, checkImages];
  const refusals: unknown[] = [];
  for (const check of checks)
    try {
      await check(context, machine);
    } catch (error) {
      refusals.push(error);
    }
  if (refusals.length > 1) throw errors.removalRefused({ reasons: refusals.map(errorMessage).join("\n\n") });
  if (refusals.length > 0) throw refusals[0];
}

function checkDrained({ state }: ServerContext, { ID, Name }: Machine): void {
  for (const node of nodesByMachine(state).get(ID) ?? []) {
    // A drain leaves the ingress running.
    const allocs = state.byIndex("allocations", "byNode", node.ID).filter((alloc) => !isIngressAllocation(alloc));
    const awaiting = node.Status === NodeStatus.disconnected && allocs.find(isTiedToNode);
    if (awaiting) throw errors.isAwaited({ name: Name, allocation: awaiting.Name });
    if (isUnreachableNode(node) || allocs.every(clientTerminal)) continue;
    const names = { name: Name, nodeID: node.ID.slice(0, 8) };
    throw node.DrainStrategy ? errors.stillDraining(names) : errors.notDrained(names);
  }
}

function isTiedToNode(alloc: Allocation): boolean {
  const group = clientTerminal(alloc) ? undefined : findGroup(alloc.Job, alloc.TaskGroup);
  return group !== undefined && (keepsFiles(alloc.Job, group) || !disconnectPolicy(alloc).replace);
}

/** A removal cannot be undone, so no job could use these volumes again, even if the machine is only down. */
function checkNoVolumes({ state }: ServerContext, { ID, Name }: Machine): void {
  const volumes = (nodesByMachine(state).get(ID) ?? []).flatMap((node) => [
    ...state.byIndex("hostVolumes", "byNode", node.ID).map((one) => `  ${one.Namespace}/${one.Name}  ${one.HostPath}`),
    // The servers do not list a volume that is newer than a restored snapshot.
    ...Object.values((node.Status === NodeStatus.ready && node.HostVolumes) || {})
      .filter((one) => one.ID && !state.get("hostVolumes", one.ID))
      .map((one) => `  ${one.Name}  ${one.Path}`),
  ]);
  if (volumes.length === 0) return;
  const lines = volumes.slice(0, VOLUMES_SHOWN);
  if (volumes.length > VOLUMES_SHOWN) lines.push(`  and ${volumes.length - VOLUMES_SHOWN} more`);
  throw errors.hasVolumes({ name: Name, list: lines.join("\n") });
}

/** This comes first: a server that is marked as removed stops, and the configuration change may need its vote. */
export async function removeFromRaft({ operations, clock, raft }: ServerContext, { ID, Name }: Machine): Promise<void> {
  // A new leader needs a moment to hear from all its followers.
  const isSettled = (): boolean =>
    operations.serverHealth().every(({ healthy, memberStatus }) => healthy || memberStatus !== "alive");
  for (let waitedMs = 0; waitedMs < SETTLE_MS_MAX && !isSettled(); waitedMs += POLL_MS) await sleep(clock, POLL_MS);
  const servers = operations.serverHealth();
  const server = servers.find(({ id }) => id === ID);
  if (server === undefined) return;
  const voters = servers.filter(({ id, voter }) => voter && id !== ID);
  const healthy = voters.filter((other) => other.healthy);
  const [successor] = healthy;
  if (successor === undefined || healthy.length <= voters.length / 2)
    throw errors.quorumAtRisk({ name: Name, healthy: healthy.length, voters: voters.length });
  if (!server.leader)
    return await operations.removePeer(ID).catch((error: unknown) => {
      // Autopilot may have removed a dead server meanwhile.
      if (raft.configuration().some(({ id }) => id === ID)) throw error;
    });
  await operations.transferLeadership(successor.id);
  throw errors.leaderChanged({ name: Name });
}

/**
 * With `tls.managed`, only a machine of the cluster can register a node, and the node records that machine. Its secret
 * or its identity alone would let the node of a removed machine return. @throws 403, 410
 */
export function withMachine(context: ServerContext, node: Node, certifiedNames: readonly string[] = []): Node {
  if (context.managedTls === undefined) return node;
  const machine = certifiedMachine(context.state, certifiedNames);
  if (machine === undefined) throw errors.noMachineCertificate({ name: node.Name });
  requireNotRemoved(machine);
  return { ...node, Attributes: { ...node.Attributes, [MACHINE_ATTRIBUTE]: machine.ID } };
}
