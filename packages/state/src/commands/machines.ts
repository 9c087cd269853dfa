import {
  type JoinToken,
  type Machine,
  MACHINE_AUTHORITY_KEY,
  MACHINE_SUCCESSOR_LOG_VERSION,
  type MachineAuthority,
  MACHINES_LOG_VERSION,
} from "@steppe/structs";
import { errors } from "../errors.js";
import { usableJoinToken } from "../rules/machines.js";
import { command } from "./command.js";

/** Stores the authority, if the stored one still has its ModifyIndex (0: if there is none). Returns whether it did. */
export const machineAuthoritySet = command<{ authority: MachineAuthority }, boolean>({
  since: MACHINES_LOG_VERSION,
  apply: (txn, { authority }) => {
    if (authority.ModifyIndex !== (txn.get("machineAuthority", MACHINE_AUTHORITY_KEY)?.ModifyIndex ?? 0)) return false;
    txn.put("machineAuthority", { ...authority });
    return true;
  },
});

export const joinTokenSet = command<{ token: JoinToken }, { index: number }>({
  since: MACHINES_LOG_VERSION,
  apply: (txn, { token }) => {
    txn.put("joinTokens", { ...token });
    return { index: txn.index };
  },
});

/** Adds a machine and counts the use of its token in one step, so that two machines cannot share the last use. */
export const machineJoin = command<{ machine: Machine; tokenID: string }, { index: number }>({
  since: MACHINES_LOG_VERSION,
  apply: (txn, { machine, tokenID }) => {
    const existing = txn.get("machines", machine.ID);
    if (existing?.PublicKey === machine.PublicKey) return { index: txn.index };
    const token = usableJoinToken(txn, tokenID, machine.Role, machine.JoinTimeMs);
    if (existing !== undefined) throw errors.machineExists({ id: machine.ID });
    txn.put("joinTokens", { ...token, Uses: token.Uses + 1 });
    txn.put("machines", { ...machine });
    return { index: txn.index };
  },
});

/** A join that also removes the machine's earlier identity, without a moment in which its node has no machine. */
export const machineReplace = command<{ machine: Machine; tokenID: string; predecessorID: string }, { index: number }>({
  since: MACHINE_SUCCESSOR_LOG_VERSION,
  apply: (txn, { predecessorID, ...join }) => {
    const isNew = txn.get("machines", join.machine.ID) === undefined;
    const result = machineJoin.apply(txn, join);
    const predecessor = txn.get("machines", predecessorID);
    if (isNew && predecessor?.Removed === false)
      txn.put("machines", { ...predecessor, Removed: true, SuccessorID: join.machine.ID });
    return result;
  },
});

/** Stores the first server, which has no token, or a machine that is marked as removed. */
export const machineSet = command<{ machine: Machine }, { index: number }>({
  since: MACHINES_LOG_VERSION,
  apply: (txn, { machine }) => {
    txn.put("machines", { ...machine });
    return { index: txn.index };
  },
});

export const machinesCollect = command<{ machineIDs: string[]; tokenIDs: string[] }, { index: number }>({
  since: MACHINES_LOG_VERSION,
  apply: (txn, { machineIDs, tokenIDs }) => {
    for (const id of machineIDs) txn.delete("machines", id);
    for (const id of tokenIDs) txn.delete("joinTokens", id);
    return { index: txn.index };
  },
});
