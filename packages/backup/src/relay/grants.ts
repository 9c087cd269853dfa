// A node gets a grant in place of a repository's credentials. It is encrypted with a root key, so any server can serve
// it without the leader, also for a repository that `setup backup` has not stored yet.
import type { ServerContext } from "@steppe/server-context";
import type { NodeRepository, RepositoryAccess } from "@steppe/structs";

import type { Place } from "./store.js";

interface Terms {
  readonly canAdd: boolean;
  /** The grant ends with this version of a row of `backupSets`, which is one step of an operation, or at a time. */
  readonly until: { readonly set: string; readonly index: number } | { readonly timeMs: number };
}

export interface Grant extends Terms, Place {
  /** Signs the receipts for the node's own locks. */
  readonly lockKey: string;
}

const associatedData = (nodeID: string): string => `backup grant of ${nodeID}`;

export function repositoryForNode(
  { keyring, random }: Pick<ServerContext, "keyring" | "random">,
  nodeID: string,
  { Password, ...place }: RepositoryAccess,
  terms: Terms,
): NodeRepository {
  if (place.Location.startsWith("/")) return { Password, Directory: place.Location };
  const { KeyID } = keyring.active();
  const grant: Grant = { ...place, ...terms, lockKey: random.uuid() };
  return { Password, Grant: `${KeyID}.${keyring.encrypt(KeyID, JSON.stringify(grant), associatedData(nodeID))}` };
}

/** Undefined unless the grant is for this node, and this server has its key. */
export function openGrant({ keyring }: Pick<ServerContext, "keyring">, nodeID: string, text = ""): Grant | undefined {
  const [keyID = "", data = ""] = text.split(".");
  try {
    return JSON.parse(keyring.decrypt(keyID, data, associatedData(nodeID))) as Grant;
  } catch {
    return undefined;
  }
}

export function hasEnded({ state, clock }: Pick<ServerContext, "state" | "clock">, { until }: Grant): boolean {
  if ("timeMs" in until) return clock.nowMs() > until.timeMs;
  // A follower may not have applied the step's entry yet.
  return state.index >= until.index && state.get("backupSets", until.set)?.ModifyIndex !== until.index;
}
