import type { Intention, KeyValue, ServiceInstanceDetails } from "@steppe/structs";

import type { LiveSpec } from "./live-messages.js";
import { request } from "./request.js";

const INTERNAL = "/v1/internal/steppe";
/** In a busy cluster some service or key changes all the time, and the server computes these lists anew. */
const LIST_INTERVAL_MS = 500;

const listSpec = (name: string, query: Readonly<Record<string, string>>): LiveSpec => ({
  api: "consul",
  path: `${INTERNAL}/${name}?${new URLSearchParams(query).toString()}`,
  topics: [],
  intervalMs: LIST_INTERVAL_MS,
});

type InstanceFilter = Partial<Record<"namespace" | "service" | "job" | "node" | "id", string>>;

/** The live queries of services, the mesh, keys and sessions. */
export const consulSpecs = {
  services: (namespace: string) => listSpec("services", { namespace }),
  instances: (filter: InstanceFilter) => listSpec("instances", filter),
  keys: (prefix: string, search: string) => listSpec("keys", { prefix, search }),
  key: (key: string): LiveSpec => ({ api: "consul", path: `${INTERNAL}/key/${encodeURIComponent(key)}`, topics: [] }),
  mesh: listSpec("mesh", {}),
  sessions: listSpec("sessions", {}),
};

/** The region of each datacenter name, or "" for the agent's own. Empty if the agent is unreachable. */
export const datacenterRegions = async (): Promise<ReadonlyMap<string, string>> =>
  new Map(
    Object.entries(await request<Record<string, string>>(`${INTERNAL}/regions`, { api: "consul" }).catch(() => ({}))),
  );

/** The services or keys whose names contain a text. */
export const searchConsul = <T>(list: "services" | "keys", search: string, signal: AbortSignal): Promise<T> =>
  request(`${INTERNAL}/${list}`, { api: "consul", query: { search }, signal });

/** Slashes are encoded too: a browser would resolve `a/../b`. */
const keyPath = (key: string): string => `/v1/kv/${encodeURIComponent(key)}`;

/** Writes a key unless it has changed since `index`, which is 0 for a new key. Returns whether it was written. */
export const writeKey = (key: string, value: Uint8Array<ArrayBuffer>, flags: string, index: number): Promise<boolean> =>
  request(keyPath(key), { api: "consul", method: "PUT", query: { cas: index, flags }, body: value });

/** Deletes a key unless it has changed since it was read. Returns whether it was deleted. */
export const deleteKey = ({ Key, ModifyIndex }: KeyValue): Promise<boolean> =>
  request(keyPath(Key), { api: "consul", method: "DELETE", query: { cas: ModifyIndex } });

export const deleteFolder = (prefix: string): Promise<unknown> =>
  request(keyPath(prefix), { api: "consul", method: "DELETE", query: { recurse: true } });

export const destroySession = (id: string): Promise<unknown> =>
  request(`/v1/session/destroy/${id}`, { api: "consul", method: "PUT" });

export type IntentionFields = Pick<Intention, "SourceName" | "DestinationName" | "Action" | "Description" | "Meta">;

const INTENTIONS = "/v1/connect/intentions";

/** Fails if the two services already have an intention. */
export const createIntention = (body: IntentionFields): Promise<unknown> =>
  request(INTENTIONS, { api: "consul", method: "POST", body });

export const updateIntention = (id: string, body: IntentionFields): Promise<unknown> =>
  request(`${INTENTIONS}/${encodeURIComponent(id)}`, { api: "consul", method: "PUT", body });

export const deleteIntention = (id: string): Promise<unknown> =>
  request(`${INTENTIONS}/${encodeURIComponent(id)}`, { api: "consul", method: "DELETE" });

export function addressOf({ Address: host, Port: port }: Pick<ServiceInstanceDetails, "Address" | "Port">): string {
  if (port === 0) return host;
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
