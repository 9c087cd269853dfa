import type { RowOf } from "@steppe/api";
import { failedEngines } from "@steppe/structs/container-engines";
import { stopDelayReason } from "@steppe/structs/outcomes";
import { removalAdvice } from "@steppe/structs/disconnect-policy";
import { AllocClientStatus, isStopping, isUnreachableNode, wasInterrupted } from "@steppe/structs/status";

import type { Invocation } from "../invocation.js";
import { byId, type NamespacedId } from "../request.js";
import { findLostThatMayRun, findNode, isUnreachable } from "./unreachable.js";
import { commandFor, DONE, PATIENCE_MS, unfinished, type Verdict } from "./verdict.js";
import { wait, waitingFor } from "./wait.js";

type AllocationRow = RowOf<"listJobAllocations">;

/**
 * Waits until the copies that a release has stopped have exited. A deployment succeeds without that: a promoted canary,
 * for example, does not wait for the copy that it replaces. A broken machine must not hold up releases, so its copies
 * are only reported. Those that the servers move off a node do not count.
 */
export function awaitOldCopies(invocation: Invocation, name: NamespacedId): Promise<Verdict> {
  const { api } = invocation;
  return wait(invocation, async (state) => {
    const all = await api.request("listJobAllocations", byId(name));
    const old = all.filter(
      (one) => isStopping(one) && !wasInterrupted(one) && one.ClientStatus !== AllocClientStatus.unknown,
    );
    if (!(await canAnyNodeStop(invocation, new Set(old.map(({ NodeID }) => NodeID))))) {
      await noteCopiesLeft(invocation, all, old);
      return DONE;
    }
    const what = `${old.length} old allocation(s) of job "${name.ID}"`;
    // A container cannot stop while its engine hangs, so `kill_timeout` is no limit.
    if (state.hasLasted(PATIENCE_MS))
      return unfinished(`The new copies serve, but ${what} still run`, `${commandFor("status", name)} lists them`);
    return waitingFor(`${what} to stop`, stopDelayReason(old));
  });
}

/**
 * With `stop_on_client_after`, a stopping copy stays `running` on a node that is down. So does a container without its
 * engine.
 */
async function canAnyNodeStop(invocation: Invocation, ids: ReadonlySet<string>): Promise<boolean> {
  for (const id of ids) {
    const node = await findNode(invocation, id);
    if (node === "denied" || (node && !isUnreachableNode(node) && failedEngines(node).length === 0)) return true;
  }
  return false;
}

/** `stuck` are the stopping copies that their nodes cannot stop. */
async function noteCopiesLeft(
  invocation: Invocation,
  all: readonly AllocationRow[],
  stuck: readonly AllocationRow[],
): Promise<void> {
  const newest = all.reduce((version, { JobVersion }) => Math.max(version, JobVersion), 0);
  const older = all.filter(({ JobVersion }) => JobVersion < newest);
  const unknown = older.filter(({ ClientStatus }) => ClientStatus === AllocClientStatus.unknown);
  const left = [...stuck, ...unknown, ...(await findLostThatMayRun(invocation, older))];
  const [node, ...others] = new Set(left.map(({ NodeName }) => NodeName));
  if (node === undefined) return;
  const where = others.length > 0 ? `${node} and ${others.length} more node(s)` : node;
  const warning =
    `Warning: ${left.length} allocation(s) of an older version may still run on ${where}, which this release cannot reach. ` +
    `If that version must not run, switch the machine off: see \`steppe node status ${node}\``;
  // The servers cannot tell a machine that is off from one that is cut off, nor whether a pending copy has started.
  const absent = left.find(isUnreachable);
  const wayOut = absent
    ? ["Releases repeat this warning until the node returns or is removed", ...removalAdvice(absent)]
    : [];
  invocation.note([warning, ...wayOut].join("\n    "));
}
