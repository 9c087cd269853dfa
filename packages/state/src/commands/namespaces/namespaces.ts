import { CLUSTER_NETWORK_LOG_VERSION, JobStatus, SERVICE_OWNERS_LOG_VERSION } from "@steppe/structs";
import { errors } from "../../errors.js";
import { forgetRuns } from "../../rules/jobs/job-history.js";
import { hasTaggedVersion, jobFinished } from "../../rules/retention.js";
import { jobKey, type Namespace } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";
import { command } from "../command.js";

export const namespaceUpsert = command<{ namespaces: Namespace[] }, { index: number }>({
  needs: ({ namespaces }) => {
    if (namespaces.some(({ Capabilities }) => Capabilities?.AllowNetworkFrom?.length))
      return { name: "allow_network_from", since: CLUSTER_NETWORK_LOG_VERSION };
    return namespaces.some(({ Capabilities }) => Capabilities?.ServiceNames?.length)
      ? { name: "service_names", since: SERVICE_OWNERS_LOG_VERSION }
      : undefined;
  },
  apply: (txn, { namespaces }) => {
    for (const { Name: name, Quota: quota } of namespaces)
      if (quota !== "" && !txn.get("quotas", quota)) throw errors.quotaMissing({ name, quota });
    for (const namespace of namespaces) txn.put("namespaces", namespace);
    return { index: txn.index };
  },
});

export interface DeletePayload {
  names: string[];
}

/** Refuses while a namespace has jobs that are not dead. `region` is for the error's text. */
export const namespaceDelete = command<DeletePayload & { region?: string }, { index: number }>({
  apply: (txn, { names, region = "global" }) => {
    for (const name of names) {
      checkNamespaceIdle(txn, name, region);
      if (txn.uses("keepWanted")) checkNamespaceEmpty(txn, name);
    }
    for (const name of names) {
      forgetRuns(txn, name);
      txn.delete("namespaces", name);
    }
    return { index: txn.index };
  },
});

/** @throws if the namespace is missing, or has variables or jobs that are not dead. */
export function checkNamespaceIdle(txn: Txn, name: string, region: string): void {
  if (!txn.get("namespaces", name)) throw errors.namespaceNotFound();
  const busy = txn.list("jobs", { prefix: `${name}\0` }).some((job) => job.Status !== JobStatus.dead);
  if (busy) throw errors.namespaceInUse({ name, region });
  if (txn.list("variables", { prefix: `${name}\0` }).length > 0) throw errors.namespaceHasVariables({ name, region });
}

/** @throws if idle objects remain in the namespace, such as a service scaled to 0. */
export function checkNamespaceEmpty(txn: Txn, name: string): void {
  const reason = deletionBlocker(txn, name);
  if (reason !== undefined) throw errors.namespaceNotEmpty({ name, reason });
}

/** The first thing that still needs the namespace, and how to remove it. */
function deletionBlocker(txn: Txn, namespace: string): string | undefined {
  const engine = txn.list("engines").find((row) => row.Namespace === namespace);
  if (engine) return `engine ${engine.ID}: delete it first`;
  for (const job of txn.list("jobs", { prefix: `${namespace}\0` })) {
    if (!jobFinished(job)) return `service "${job.ID}", which is not stopped: stop it first`;
    if (hasTaggedVersion(job, txn.list("jobVersions", { prefix: `${jobKey(namespace, job.ID)}\0` })))
      return `job "${job.ID}" with a tagged version: purge it first`;
  }
  const csiVolume = txn.list("csiVolumes", { prefix: `${namespace}\0` })[0];
  if (csiVolume) return `CSI volume "${csiVolume.ID}": delete or deregister it first`;
  const volume = txn.list("hostVolumes").find((row) => row.Namespace === namespace);
  return volume && `host volume "${volume.Name}": delete it first`;
}
