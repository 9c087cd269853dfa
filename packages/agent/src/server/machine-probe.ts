import { splitAddress } from "@steppe/api";
import type { MachineProbe } from "@steppe/leader";
import type { Members } from "@steppe/peers";
import { probeMachine } from "@steppe/probes";
import type { ServerContext } from "@steppe/server-context";
import { MACHINE_ATTRIBUTE, MachineRole } from "@steppe/structs";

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
  serverSeenMs: ({ HTTPAddr }) => members.members().find(({ httpAddress }) => httpAddress === HTTPAddr)?.lastSeenMs,
  hasLeftRaft: ({ Attributes }) => {
    const machine = state.get("machines", Attributes[MACHINE_ATTRIBUTE] ?? "");
    return machine?.Role === MachineRole.server && raft.configuration().every(({ id }) => id !== machine.ID);
  },
});
