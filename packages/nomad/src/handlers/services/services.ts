import { createHash } from "node:crypto";

import { compileFilter, filterRowSchemas } from "@steppe/api";
import { rankIndex, servingInstances } from "@steppe/leader";
import { jobKey, type ReadView, serviceKey } from "@steppe/state";
import {
  decode,
  isNomadService,
  isUnresponsiveNode,
  ownedName,
  passesChecks,
  type ServiceRegistration,
  ServiceUpdateRequestSchema,
  toNomadService,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { authenticatedNode, requireNamespace } from "../authorization.js";
import { parseID } from "../ids.js";
import type { Handlers } from "../nomad-context.js";
import { pageOf } from "../pages.js";
import { refusalOfReport } from "../report-order.js";
import { writeResult } from "../response-meta.js";
import { admitRegistration, claimServiceNames } from "./service-ownership.js";

/** Nomad's native service discovery. */
export const serviceHandlers = {
  listServices: (view, request) => {
    const { namespace, identity, endpoint } = request;
    const everywhere = namespace === "*";
    const byNamespace = new Map<string, Map<string, Set<string>>>();
    for (const row of view.scan("serviceRegistrations", everywhere ? {} : { prefix: `${namespace}\0` })) {
      if (!isNomadService(row) || (everywhere && !identity.allows(endpoint.capability, row.Namespace))) continue;
      const services = getOrAdd(byNamespace, row.Namespace, () => new Map<string, Set<string>>());
      const tags = getOrAdd(services, row.ServiceName, () => new Set<string>());
      for (const tag of row.Tags ?? []) tags.add(tag);
    }
    const data = [...byNamespace].map(([Namespace, services]) => ({
      Namespace,
      Services: [...services].map(([ServiceName, tags]) => ({ ServiceName, Tags: [...tags].sort() })),
    }));
    return { data, index: view.tableIndex("serviceRegistrations") };
  },

  getService: (view, { params, namespace, query }) => {
    const filter = query.get("filter");
    const matches = filter ? compileFilter(filter, filterRowSchemas["serviceRegistrations"]) : undefined;
    const wanted = instancesOf(view, namespace, params.name).filter((row) => matches?.matches(row) ?? true);
    const health = query.get("health") ?? "";
    const rows = selectByHealth(view, wanted, health);
    const allocIndex = (id: string): number =>
      health === "passing" ? Math.max(view.rowIndex("allocations", id), rankIndex(view, id)) : 0;
    const index = wanted.reduce(
      (highest, { NodeID, AllocID }) =>
        Math.max(highest, view.get("nodes", NodeID)?.ModifyIndex ?? 0, allocIndex(AllocID)),
      view.valueIndex("serviceRegistrations", "byName", jobKey(namespace, params.name)),
    );
    const choose = query.get("choose");
    if (choose) return { rows: chooseInstances(rows, choose), render: toNomadService, index };
    return { ...pageOf(rows, query, ({ ID }) => ID), render: toNomadService, index };
  },

  deleteService: async (context, { params, namespace }) => {
    const { name: ServiceName, id: ID } = params;
    const { index, result } = await context.propose("serviceDelete", { Namespace: namespace, ServiceName, ID });
    if (result.count === 0) throw errors.serviceNotFound();
    return { index };
  },

  listJobServices: (view, { params, namespace }) => {
    const key = jobKey(namespace, params.id);
    const job = view.get("jobs", key);
    if (!job) return { missing: "job not found", index: view.rowIndex("jobs", key) };
    const rows = view.byIndex("serviceRegistrations", "byJob", key).filter(isNomadService);
    const index = Math.max(job.CreateIndex, view.valueIndex("serviceRegistrations", "byJob", key));
    return { rows, render: toNomadService, index };
  },

  listAllocationServices: (view, request) => {
    const id = parseID("alloc", request.params.id);
    const alloc = view.get("allocations", id);
    if (!alloc) return { missing: "alloc not found", index: view.rowIndex("allocations", id) };
    requireNamespace(request, alloc);
    const rows = view.byIndex("serviceRegistrations", "byAlloc", id).filter(isNomadService);
    const index = Math.max(alloc.CreateIndex, view.valueIndex("serviceRegistrations", "byAlloc", id));
    return { rows, render: toNomadService, index };
  },

  updateNodeServices: async (context, request) => {
    const node = authenticatedNode(context.state, request);
    const { Upserts, Deletes, All, Order } = decode(ServiceUpdateRequestSchema, request.body ?? {});
    const refusal = refusalOfReport(context, request, "services", Order);
    if (refusal) return writeResult(context.state.index, refusal);
    // Accept only services of the node's own allocations. An allocation may have been deleted since the request was
    // sent.
    const reported = (Upserts ?? []).filter((row) => {
      const alloc = context.state.get("allocations", row.AllocID);
      return row.NodeID === node.ID && alloc?.NodeID === node.ID && alloc.Namespace === row.Namespace;
    });
    const kept = new Set((All?.Keys ?? []).map(serviceKey));
    const outdated = (All ? context.state.byIndex("serviceRegistrations", "byNode", node.ID) : [])
      .filter((row) => !kept.has(serviceKey(row)))
      .map(({ Namespace, ServiceName, ID }) => ({ Namespace, ServiceName, ID }));
    const deletes = [...(Deletes ?? []), ...outdated];
    const releases: (() => void)[] = [];
    const upserts = reported.map((given) => {
      const row = admitRegistration(context, given);
      if (!row.Unlisted) releases.push(claimServiceNames(context, row.Namespace, [ownedName(row.ServiceName)]));
      return row;
    });
    const { index } = await context
      .propose("servicesUpdate", { nodeID: node.ID, upserts, deletes })
      .finally(() => releases.forEach((release) => release()));
    return writeResult(index, {});
  },
} satisfies Partial<Handlers>;

function instancesOf(view: ReadView, namespace: string, name: string): ServiceRegistration[] {
  return view.byIndex("serviceRegistrations", "byName", jobKey(namespace, name)).filter(isNomadService);
}

/**
 * By default checks do not matter, as in Nomad: the members of a clustered database need each other's addresses to
 * become healthy. @throws 400
 */
function selectByHealth(view: ReadView, rows: ServiceRegistration[], health: string): ServiceRegistration[] {
  if (health === "") return withoutUnreachableInstances(view, rows);
  if (health === "passing") return servingInstances(view, rows);
  if (health === "any") return rows;
  throw errors.serviceHealth();
}

/** Leaves out the instances on nodes that are silent, disconnected or down, if another one serves. */
function withoutUnreachableInstances(view: ReadView, rows: ServiceRegistration[]): ServiceRegistration[] {
  const others = rows.filter(({ NodeID }) => {
    const node = view.get("nodes", NodeID);
    return !node || !isUnresponsiveNode(node);
  });
  return others.some(passesChecks) ? others : rows;
}

/**
 * `?choose=` by rendezvous hashing: an instance's rank depends only on its ID and the key, so adding or removing one
 * does not reorder the others.
 * @throws 400
 */
function chooseInstances(rows: readonly ServiceRegistration[], choose: string): ServiceRegistration[] {
  const [, count, key = ""] = /^(\d{1,9})\|(.+)$/.exec(choose) ?? [];
  if (count === undefined || Number(count) < 1) throw errors.chooseForm();
  const place = (row: ServiceRegistration): string => createHash("sha256").update(`${key}\0${row.ID}`).digest("hex");
  return rows
    .map((row) => ({ row, place: place(row) }))
    .sort((a, b) => (a.place < b.place ? -1 : 1))
    .slice(0, Number(count))
    .map(({ row }) => row);
}

function getOrAdd<K, V>(map: Map<K, V>, key: K, make: () => V): V {
  let value = map.get(key);
  if (value === undefined) map.set(key, (value = make()));
  return value;
}
