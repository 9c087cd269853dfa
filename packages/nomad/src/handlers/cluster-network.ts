import { restoredAt } from "@steppe/peers";
import { jobKey, type ReadView, type StateStore } from "@steppe/state";
import {
  EVERY_NODE_SCOPE,
  type GroupEntry,
  type GroupNames,
  type NetworkChanges,
  NETWORK_KEYS,
  networkScopeOf,
  qualifiedNames,
  shortNames,
} from "@steppe/structs";

import { authenticatedNode } from "./authorization.js";
import type { Handlers } from "./nomad-context.js";

export const clusterNetworkHandlers = {
  listJobNames: (view, { params, namespace }) => {
    const key = jobKey(namespace, params.id);
    const job = view.get("jobs", key);
    if (!job) return { missing: "job not found", index: view.rowIndex("jobs", key) };
    const groups = view.withPrefix("clusterNetwork", NETWORK_KEYS.groups(namespace, params.id)) as GroupEntry[];
    return {
      data: groups.map(groupNames),
      index: Math.max(job.CreateIndex, view.rowIndex("clusterNetworkScopes", namespace)),
    };
  },

  /**
   * `namespaces` lists those whose groups the node wants, and `index` is that of its last response for the same list.
   * The query waits on the rows of its scopes, so a change in one namespace wakes only the nodes that follow it.
   */
  getNodeNetwork: (view, request, { state }) => {
    authenticatedNode(view, request);
    const namespaces = (request.query.get("namespaces") ?? "").split(",").filter(Boolean);
    const scopes = new Set([EVERY_NODE_SCOPE, ...namespaces]);
    const indexes = [...scopes].map((scope) => view.get("clusterNetworkScopes", scope)?.ModifyIndex ?? 1);
    const index = indexes.reduce((highest, one) => Math.max(highest, one), restoredAt(view));
    const seenIndex = request.query.integer("index") ?? 0;
    // A restored state can differ from what the node has seen, without any change to show for it.
    const isSameHistory = seenIndex >= restoredAt(view) && seenIndex <= view.index;
    const canContinue = seenIndex > 0 && isSameHistory && view.get("clusterNetwork", NETWORK_KEYS.range);
    const keys = canContinue ? (index <= seenIndex ? [] : changedKeys(state, seenIndex, scopes)) : undefined;
    return { data: keys ? changedEntries(view, keys) : allEntries(view, namespaces), index };
  },
} satisfies Partial<Handlers>;

function groupNames(entry: GroupEntry): GroupNames {
  const Names = [...shortNames(entry), ...qualifiedNames(entry, entry.JobID)];
  return { TaskGroup: entry.TaskGroup, Names, Address: entry.Assigned, Targets: [...entry.Targets] };
}

/** Undefined if this server no longer has all changes after the index. */
function changedKeys(state: StateStore, index: number, scopes: ReadonlySet<string>): string[] | undefined {
  const wanted = state.changesSince("clusterNetwork", index)?.filter((change) => {
    const entry = change.table === "clusterNetwork" ? (change.after ?? change.before) : undefined;
    return entry !== undefined && scopes.has(networkScopeOf(entry));
  });
  return wanted && [...new Set(wanted.map(({ key }) => key))];
}

function changedEntries(view: ReadView, keys: readonly string[]): NetworkChanges {
  const Entries = keys.flatMap((key) => view.get("clusterNetwork", key) ?? []);
  const DeletedKeys = keys.filter((key) => !view.get("clusterNetwork", key));
  return { Index: view.index, IsComplete: false, Entries, DeletedKeys };
}

function allEntries(view: ReadView, namespaces: readonly string[]): NetworkChanges {
  const ofGroups = [...new Set(namespaces)].map((namespace) => NETWORK_KEYS.groups(namespace));
  const prefixes = [NETWORK_KEYS.range, "node\0", "namespace\0", ...ofGroups];
  const Entries = prefixes.flatMap((prefix) => view.withPrefix("clusterNetwork", prefix));
  return { Index: view.index, IsComplete: true, Entries, DeletedKeys: [] };
}
