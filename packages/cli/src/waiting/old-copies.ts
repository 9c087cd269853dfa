import { failedEngines } from "@steppe/structs/container-engines";
import { stopDelayReason } from "@steppe/structs/outcomes";
import { AllocClientStatus, isStopping, isUnreachableNode, wasInterrupted } from "@steppe/structs/status";

import type { Invocation } from "../invocation.js";
import { undefinedIfDenied } from "../objects/resolve.js";
import { byId, type NamespacedId } from "../request.js";
import { commandFor, DONE, PATIENCE_MS, unfinished, type Verdict } from "./verdict.js";
import { wait, waitingFor } from "./wait.js";

/**
 * Waits until the copies that a release has stopped have exited. A deployment succeeds without that: a promoted canary,
 * for example, does not wait for the copy that it replaces. A broken machine must not hold up releases, so its copies
 * do not count, and neither do those that the servers move off a node.
 */
export function awaitOldCopies(invocation: Invocation, name: NamespacedId): Promise<Verdict> {
  const { api } = invocation;
  return wait(invocation, async (state) => {
    const all = await api.request("listJobAllocations", byId(name));
    const old = all.filter(
      (one) => isStopping(one) && !wasInterrupted(one) && one.ClientStatus !== AllocClientStatus.unknown,
    );
    if (!(await canAnyNodeStop(invocation, new Set(old.map(({ NodeID }) => NodeID))))) return DONE;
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
async function canAnyNodeStop({ api }: Invocation, ids: ReadonlySet<string>): Promise<boolean> {
  for (const id of ids) {
    const node = await api.find("getNode", { id }).catch(undefinedIfDenied);
    if (node === undefined || (!isUnreachableNode(node) && failedEngines(node).length === 0)) return true;
  }
  return false;
}
