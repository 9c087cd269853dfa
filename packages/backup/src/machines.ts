// Machines, join tokens and their certificate authority describe the running cluster, so a restore does not take them
// back: it would lock out the machines that have joined since the snapshot, and admit those that have been removed.
import { activeRootOf, chainedRoots, machineAuthorityOf } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import type { ReadView } from "@steppe/state";
import {
  type AclToken,
  type JoinToken,
  type Machine,
  type MachineAuthority,
  MachineRole,
  type RootKey,
} from "@steppe/structs";

interface MachineRows {
  readonly machines: readonly Machine[];
  readonly machineAuthority: readonly MachineAuthority[];
  readonly joinTokens: readonly JoinToken[];
  /** Each server has a token whose accessor ID is the machine's ID. */
  readonly aclTokens: readonly AclToken[];
}

export const machineRowsOf = (view: Pick<ReadView, "scan">): MachineRows => ({
  machines: [...view.scan("machines")],
  machineAuthority: [...view.scan("machineAuthority")],
  joinTokens: [...view.scan("joinTokens")],
  aclTokens: [...view.scan("aclTokens")],
});

/** The rows after a restore of the `saved` ones. `rootKeys` are the snapshot's, sealed for this server if possible. */
export async function restoredMachineRows(
  context: ServerContext,
  saved: MachineRows,
  rootKeys: readonly RootKey[],
): Promise<MachineRows> {
  const { state, managedTls, keyring, clock } = context;
  let authority = machineAuthorityOf(state);
  if (managedTls === undefined || authority === undefined)
    return { ...machineRowsOf(state), aclTokens: saved.aclTokens };
  const [former] = saved.machineAuthority;
  const newRoots = authority.Roots.filter(({ ID }) => !former?.Roots.some((root) => root.ID === ID));
  const isKnown = former === undefined || authority.Roots.some(({ ID }) => ID === activeRootOf(former).ID);
  if (!isKnown && newRoots.length > 0 && rootKeys.some((key) => key.KeyID === former.KeyID && keyring.canOpen(key))) {
    // To the nodes and users of the snapshot's cluster, this cluster's authority then looks like a rotation of theirs.
    const times = { nowMs: clock.nowMs(), certificateTtlMs: managedTls.certificateTtlMs };
    authority = { ...authority, Roots: await chainedRoots(newRoots, keyring.withRootKeys(rootKeys), former, times) };
  }
  const live = machineRowsOf(state);
  // The snapshot's nodes can return. Its servers belong to another Raft cluster.
  const formerMachines = saved.machines
    .filter(({ ID }) => state.get("machines", ID) === undefined)
    .map((machine) => ({ ...machine, Removed: machine.Removed || machine.Role === MachineRole.server }));
  const machines = [...live.machines, ...formerMachines];
  const servers = new Set(machines.filter(({ Role }) => Role === MachineRole.server).map(({ ID }) => ID));
  const aclTokens = [
    ...saved.aclTokens.filter(({ AccessorID }) => !servers.has(AccessorID)),
    ...live.aclTokens.filter(({ AccessorID }) => servers.has(AccessorID)),
  ];
  return { machines, machineAuthority: [authority], joinTokens: live.joinTokens, aclTokens };
}
