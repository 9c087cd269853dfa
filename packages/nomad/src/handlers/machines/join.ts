import { connect } from "node:net";

import {
  isHostOrAddress,
  isSignedBy,
  issueCertificate,
  joinTokenID,
  regionServers,
  requestingMachine,
  requireManagedTls,
  successorName,
} from "@steppe/access";
import { nodesByMachine } from "@steppe/leader";
import { exportKey, importKey, originOf, requiredLogVersion } from "@steppe/peers";
import { httpErrors } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { isUUID, systemClock } from "@steppe/shared";
import { usableJoinToken } from "@steppe/state";
import {
  decode,
  isUnresponsiveNode,
  type JoinCheck,
  JoinCheckRequestSchema,
  type JoinRequest,
  JoinRequestSchema,
  type Machine,
  MACHINE_SUCCESSOR_LOG_VERSION,
  MachineRole,
} from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { errors } from "./errors.js";
import { exchangeDatagrams, networkPeers } from "./join-network.js";
import { removeFromRaft } from "./machines.js";

const NAME = /^[\w.-]{1,128}$/;
const PORTS_MAX = 3;
const PROBE_TIMEOUT_MS = 5000;

export const joinHandlers = {
  checkJoin: async (context, { body }) => {
    const { state, config, raft } = context;
    const { dnsName } = requireManagedTls(context);
    const { Ports, Nonce, ChecksUDP, ...applicant } = decode(JoinCheckRequestSchema, body ?? {});
    // A server that is cut off may not know the token, or that it was revoked.
    if (raft.leader() === undefined) throw httpErrors.noLeader();
    const { hasJoined, NodePool, replaced } = admit(context, applicant);
    if (
      Ports.length > PORTS_MAX ||
      Ports.some((port) => port > 65535) ||
      ((Ports.length > 0 || ChecksUDP) && !isUUID(Nonce))
    )
      throw errors.invalidField({ field: "Ports", expected: `at most ${PORTS_MAX} ports, with a UUID as Nonce` });
    const reached = await Promise.all(Ports.map((port) => readsNonce(applicant.Address, port, Nonce)));
    const alive = regionServers(context).filter(({ id, status }) => status === "alive" && id !== replaced?.ID);
    const predecessor = [...state.scan("machines")].find(
      ({ ID, Name, Address, Removed }) =>
        !Removed && Name === applicant.Name && Address === applicant.Address && ID !== applicant.Request?.MachineID,
    );
    const data: JoinCheck = {
      PredecessorID: replaced ? "" : (predecessor?.ID ?? ""),
      ReplacedAgent: (replaced && runningAgentOf(context, replaced)) ?? "",
      HasJoined: hasJoined,
      ClusterID: originOf(state),
      Datacenter: config.datacenter,
      NodePool,
      Version: config.version,
      LogVersion: requiredLogVersion(state),
      Servers: alive.map((member) => ({ HTTP: member.httpAddress, RPC: member.rpcAddress, Serf: member.serfAddress })),
      UnreachablePorts: Ports.filter((_, index) => !reached[index]),
      ...(ChecksUDP && (await exchangeDatagrams(context, applicant.Address, Nonce))),
      ...networkPeers(context, applicant.Address),
      ...(dnsName && { DNSName: dnsName }),
    };
    return { data };
  },

  joinCluster: async (context, { body, remoteAddress, source }) => {
    const managedTls = requireManagedTls(context);
    const applicant = decode(JoinRequestSchema, body ?? {});
    const { Secret, Role, Name, Address, PublicKey, Request } = applicant;
    const { hasJoined, NodePool, Ephemeral, replaced } = admit(context, applicant);
    if (Request === null || !isUUID(Request.MachineID) || !isSignedBy(PublicKey, Request))
      throw errors.invalidField({ field: "Request", expected: "signed by PublicKey, with a UUID as MachineID" });
    if (!hasJoined) {
      const machine: Machine = {
        ID: Request.MachineID,
        Name,
        Role,
        Address,
        PublicKey: exportKey(importKey(PublicKey)),
        NodePool,
        Ephemeral,
        JoinTimeMs: Math.floor(context.clock.nowMs()),
        Removed: false,
        CreateIndex: 0,
        ModifyIndex: 0,
      };
      const join = { machine, tokenID: joinTokenID(Secret) };
      if (replaced?.Role === MachineRole.server) await removeFromRaft(context, replaced);
      if (replaced) await context.propose("machineReplace", { ...join, predecessorID: replaced.ID });
      else await context.propose("machineJoin", join);
      context.logger.info(`the machine ${Name} has joined as a ${Role}`, { id: machine.ID, address: remoteAddress });
    }
    const Certificate = await issueCertificate(context, Request, source);
    // A concurrent request may have added the same key in another role.
    const isServer = context.state.get("machines", Request.MachineID)?.Role === MachineRole.server;
    // A server that has started sends signed requests to its peers, which could replay them after their removal.
    const hasStarted = context.members.members().some(({ id }) => id === Request.MachineID);
    const GossipKey = isServer && !hasStarted ? managedTls.gossipKey() : "";
    return { data: { Certificate, GossipKey }, index: context.state.index };
  },
} satisfies Partial<Handlers>;

/** A machine that has joined is admitted by its key, so it can repeat a join whose token is used up. @throws 4xx */
function admit(
  context: ServerContext,
  { Secret, Role, Name, Address, Request, Predecessor }: Omit<JoinRequest, "PublicKey">,
): Pick<Machine, "NodePool" | "Ephemeral"> & { hasJoined: boolean; replaced?: Machine } {
  const { state, clock, config } = context;
  if (!Object.hasOwn(MachineRole, Role)) throw errors.invalidField({ field: "the role", expected: "server or node" });
  if (!NAME.test(Name)) throw errors.invalidField({ field: "the name", expected: "letters, digits, '.', '-' and '_'" });
  if (!isHostOrAddress(Address)) throw errors.invalidField({ field: "the address", expected: "a host or IP address" });
  const machine = Request === null ? undefined : requestingMachine(state, Request);
  if (machine !== undefined && machine.Role !== Role) throw errors.otherRole({ role: machine.Role });
  if (machine !== undefined) return { ...machine, hasJoined: true };
  const token = usableJoinToken(state, joinTokenID(Secret), Role, clock.nowMs());
  const replaced = replacedMachine(context, { Request, Predecessor });
  const namesake = regionServers(context).find(({ name }) => name === `${Name}.${config.region}`);
  if (Role === MachineRole.server && namesake?.status === "alive" && namesake.id !== replaced?.ID)
    throw errors.nameTaken({ name: Name, address: namesake.httpAddress });
  return { ...token, hasJoined: false, ...(replaced && { replaced, NodePool: replaced.NodePool }) };
}

/** Undefined if the cluster does not have the predecessor any more, so that the machine joins as any other. */
function replacedMachine(
  { state }: ServerContext,
  { Request, Predecessor }: Pick<JoinRequest, "Request" | "Predecessor">,
): Machine | undefined {
  const machine = Predecessor && state.get("machines", Predecessor.MachineID);
  if (!machine || machine.Removed) return undefined;
  const namesSuccessor = Request !== null && Predecessor.Names.join() === successorName(Request.MachineID);
  if (!namesSuccessor || state.get("machines", Request.MachineID) || !isSignedBy(machine.PublicKey, Predecessor))
    throw errors.invalidField({ field: "Predecessor", expected: "signed by that machine, for a new successor" });
  if (requiredLogVersion(state) < MACHINE_SUCCESSOR_LOG_VERSION) throw errors.resetNeedsUpgrade();
  return machine;
}

const runningAgentOf = (context: ServerContext, { ID }: Machine): string | undefined =>
  regionServers(context).find(({ id, status }) => id === ID && status === "alive")?.httpAddress ??
  nodesByMachine(context.state)
    .get(ID)
    ?.find((node) => !isUnresponsiveNode(node))?.HTTPAddr;

/** Sends nothing, and reports only whether the nonce came back, so the result reveals nothing about other services. */
function readsNonce(host: string, port: number, nonce: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const finish = (isReached: boolean): void => {
      timer.clear();
      socket.destroy();
      resolve(isReached);
    };
    // Every failure takes the same time.
    const timer = systemClock.after(PROBE_TIMEOUT_MS, () => finish(false));
    socket.on("error", () => undefined);
    socket.once("data", (bytes) => (bytes.toString() === nonce ? finish(true) : socket.destroy()));
  });
}
