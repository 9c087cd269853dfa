import { isIP } from "node:net";

import { splitAddress } from "@steppe/api";
import type { MachineProbe } from "@steppe/leader";
import type { Members } from "@steppe/peers";
import { probeMachine } from "@steppe/probes";
import type { ServerContext } from "@steppe/server-context";
import {
  isUnresponsiveNode,
  MACHINE_ATTRIBUTE,
  MachineRole,
  type Node,
  PUBLIC_ADDRESSES_ATTRIBUTE,
} from "@steppe/structs";

const HTTPS_PORT = 443;
const PUBLIC_ADDRESSES_MAX = 4;

const publicAddressesOf = ({ Attributes }: Node): string[] => Attributes[PUBLIC_ADDRESSES_ATTRIBUTE]?.split(",") ?? [];

/** Probes a node's machine at the address of its HTTP API. */
export const machineProbe = (
  members: Pick<Members, "members">,
  { state, raft }: Pick<ServerContext, "state" | "raft">,
): MachineProbe => ({
  responds: async ({ HTTPAddr }, timeoutMs) => {
    try {
      const { host, port } = splitAddress(HTTPAddr);
      return await probeMachine(host, port, timeoutMs);
    } catch {
      // The node has registered with an invalid address, so only its heartbeats can tell.
      return true;
    }
  },
  acceptsCallers: async (node, timeoutMs) => {
    // A floating address can have moved, and a firewall between the machines can refuse in place of one that is off.
    const taken = new Set(
      [...state.scan("nodes")].flatMap((other) => (isUnresponsiveNode(other) ? [] : publicAddressesOf(other))),
    );
    const own = publicAddressesOf(node).filter((address) => isIP(address) && !taken.has(address));
    const probe = (host: string): Promise<boolean> => probeMachine(host, HTTPS_PORT, timeoutMs, { mustAccept: true });
    return (await Promise.all(own.slice(0, PUBLIC_ADDRESSES_MAX).map(probe))).includes(true);
  },
  acceptsAt: async ({ HTTPAddr }, port, timeoutMs) => {
    try {
      return await probeMachine(splitAddress(HTTPAddr).host, port, timeoutMs, { mustAccept: true });
    } catch {
      return false;
    }
  },
  serverSeenMs: ({ HTTPAddr }) => members.members().find(({ httpAddress }) => httpAddress === HTTPAddr)?.lastSeenMs,
  hasLeftRaft: ({ Attributes }) => {
    const machine = state.get("machines", Attributes[MACHINE_ATTRIBUTE] ?? "");
    return machine?.Role === MachineRole.server && raft.configuration().every(({ id }) => id !== machine.ID);
  },
});
