import { type LoopQueue, type Pace, type Reconciler, TICK, withOwnMachine } from "@steppe/leader";
import type { Member } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import {
  type CatalogDeregistration,
  type CatalogRegistration,
  catalogServiceKey,
  checkKey,
  type ReadView,
} from "@steppe/state";
import {
  type CatalogCheck,
  type CatalogNode,
  type CatalogService,
  CheckStatus,
  isSilentNode,
  type Node,
  NodeStatus,
} from "@steppe/structs";

import {
  CONSUL_SERVICE,
  isManaged,
  MANAGED,
  NO_AGENT_OUTPUT,
  SERF_HEALTH,
  SILENT_OUTPUT,
} from "../../catalog-names.js";
import { hostOf, nodeNameOf, portOf } from "../../handlers/members.js";
import { MachineProbes } from "./machine-probes.js";

const INTERVAL_MS = 1000;

type Liveness = Pick<CatalogCheck, "Status" | "Output">;

const LIVENESS = {
  alive: { Status: CheckStatus.passing, Output: "Agent alive and reachable" },
  silent: { Status: CheckStatus.passing, Output: SILENT_OUTPUT },
  noAgent: { Status: CheckStatus.critical, Output: NO_AGENT_OUTPUT },
  failed: { Status: CheckStatus.critical, Output: "Agent not live or unreachable" },
} satisfies Record<string, Liveness>;

/** The part of the server context that the loops of the catalog use. */
export type CatalogContext = Pick<ServerContext, "state" | "clock" | "propose" | "duties"> & {
  readonly config: Pick<ServerContext["config"], "region">;
  readonly members: Pick<ServerContext["members"], "members">;
};

/**
 * A leader loop that mirrors the cluster's nodes in the catalog: servers from the membership, and node agents from
 * their heartbeats. It maintains each node's `serfHealth` check, on which sessions and services depend, and registers
 * the servers as the service `consul`.
 */
export class NodePresence implements Reconciler {
  readonly name = "catalog-nodes";
  readonly pace: Pace = { intervalMs: INTERVAL_MS };
  readonly #context: CatalogContext;
  readonly #probes: MachineProbes;

  constructor(context: CatalogContext) {
    this.#context = context;
    this.#probes = new MachineProbes(context);
  }

  start(queue: LoopQueue): void {
    queue.enqueue(TICK);
  }

  stop(): void {
    this.#probes.stop();
  }

  async reconcile(): Promise<void> {
    const { state, clock, propose } = this.#context;
    const nodes = [...state.scan("nodes")];
    const unconfirmed = nodes.filter((node) => hasUnconfirmedServices(state, node));
    const lastVerdict = ({ Name }: Node): boolean =>
      state.get("catalogChecks", checkKey(Name, SERF_HEALTH))?.Output !== LIVENESS.failed.Output;
    this.#probes.follow(withOwnMachine(state, unconfirmed, nodes), lastVerdict);
    const wanted = this.#desiredRegistrations(nodes);
    const registrations = [...wanted.values()].filter((registration) => !isInCatalog(state, registration));
    if (registrations.length > 0) await propose("catalogRegister", { registrations, nowMs: clock.nowMs() });
    await this.#removeDeparted(wanted);
  }

  /** Deregisters members that have left and purged node agents, and the `consul` service of former servers. */
  async #removeDeparted(wanted: ReadonlyMap<string, CatalogRegistration>): Promise<void> {
    const { state, clock } = this.#context;
    const deregistrations: CatalogDeregistration[] = [];
    for (const row of state.scan("catalogNodes")) {
      if (!isManaged(row)) continue;
      const node = row.Node;
      const registration = wanted.get(node);
      if (registration === undefined) deregistrations.push({ node });
      else if (registration.service === undefined && serverAt(state, node) !== undefined)
        deregistrations.push({ node, serviceID: CONSUL_SERVICE });
    }
    if (deregistrations.length === 0) return;
    await this.#context.propose("catalogDeregister", { deregistrations, nowMs: clock.nowMs() });
  }

  /** The desired registrations. An agent that is both server and node agent is one node, alive while either role is. */
  #desiredRegistrations(nodes: readonly Node[]): Map<string, CatalogRegistration> {
    const { config, members } = this.#context;
    const wanted = new Map<string, CatalogRegistration>();
    const ready = new Set<string>();
    for (const node of nodes) {
      // A reinstalled machine has the name of its old node, which is down and must not end the new one's sessions.
      if (node.Status === NodeStatus.ready && !(isSilentNode(node) && ready.has(node.Name))) ready.add(node.Name);
      else if (ready.has(node.Name)) continue;
      wanted.set(node.Name, registration(catalogNodeOf(node, config.region), this.#livenessOf(node)));
    }
    for (const member of members.members()) {
      if (member.region !== config.region || member.status === "left") continue;
      if (wanted.has(nodeNameOf(member)) && member.status !== "alive") continue;
      wanted.set(nodeNameOf(member), registrationOfMember(member, config.region));
    }
    return wanted;
  }

  #livenessOf(node: Node): Liveness {
    if (node.Status === NodeStatus.ready) return isSilentNode(node) ? LIVENESS.silent : LIVENESS.alive;
    return this.#probes.responds(node.ID) ? LIVENESS.noAgent : LIVENESS.failed;
  }
}

/** A silent node counts too, so that the verdict on its machine is there when it goes down. */
const hasUnconfirmedServices = (state: ReadView, node: Node): boolean =>
  (node.Status !== NodeStatus.ready || isSilentNode(node)) &&
  state.byIndex("serviceRegistrations", "byNode", node.ID).length > 0;

/**
 * Whether the catalog matches a registration. The state is read each time instead of remembering earlier writes,
 * because any client may deregister a node, and a restored snapshot may have other nodes.
 */
function isInCatalog(state: ReadView, { node, service, checks = [] }: CatalogRegistration): boolean {
  const known = state.get("catalogNodes", node.Node);
  if (known?.ID !== node.ID || known.Address !== node.Address || known.Datacenter !== node.Datacenter) return false;
  if (known.Meta[MANAGED] !== node.Meta[MANAGED]) return false;
  if (service !== undefined && serverAt(state, node.Node)?.ServicePort !== service.ServicePort) return false;
  return checks.every((check) => {
    const stored = state.get("catalogChecks", checkKey(check.Node, check.CheckID));
    return stored?.Status === check.Status && stored.Output === check.Output;
  });
}

const serverAt = (state: ReadView, node: string): CatalogService | undefined =>
  state.get("catalogServices", catalogServiceKey(node, CONSUL_SERVICE));

function registrationOfMember(member: Member, region: string): CatalogRegistration {
  const node = managedNode(nodeNameOf(member), member.id, hostOf(member.httpAddress), region);
  const service: CatalogService = {
    Node: node.Node,
    ServiceID: CONSUL_SERVICE,
    ServiceName: CONSUL_SERVICE,
    ServiceKind: "",
    ServiceTags: [],
    ServiceAddress: "",
    ServicePort: portOf(member.rpcAddress),
    ServiceTaggedAddresses: {},
    ServiceMeta: {},
    ServiceWeights: { Passing: 1, Warning: 1 },
    ServiceSocketPath: "",
    ServiceEnableTagOverride: false,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  return { ...registration(node, member.status === "alive" ? LIVENESS.alive : LIVENESS.failed), service };
}

/** A node agent as the catalog shows it. */
export const catalogNodeOf = (node: Node, region: string): CatalogNode =>
  managedNode(node.Name, node.ID, hostOf(node.HTTPAddr), region);

function registration(node: CatalogNode, { Status, Output }: Liveness): CatalogRegistration {
  const name = node.Node;
  const check: CatalogCheck = {
    Node: name,
    CheckID: SERF_HEALTH,
    Name: "Serf Health Status",
    Notes: "",
    ServiceID: "",
    ServiceName: "",
    Status,
    Output,
    ServiceTags: [],
    Type: "",
    Interval: "",
    Timeout: "",
    ExposedPort: 0,
    Definition: {},
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  return { node, checks: [check] };
}

/** A catalog node that the leader maintains. */
export function managedNode(name: string, id: string, address: string, region: string): CatalogNode {
  return {
    ID: id,
    Node: name,
    Address: address,
    Datacenter: region,
    TaggedAddresses: { lan: address, wan: address },
    Meta: { [MANAGED]: "true" },
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}
