import type { Endpoint } from "@steppe/api";

/**
 * How the agent caches an endpoint's responses. `simple`: for as long as the client's Cache-Control allows. `refresh`:
 * a blocking query keeps the response current for as long as it is used.
 */
export type CacheKind = "simple" | "refresh";

/** Endpoints that do not support blocking queries but are worth caching. */
const SIMPLE: ReadonlySet<string> = new Set(["listDatacenters", "executeQuery"]);

/** Every blocking endpoint uses background refresh. The handler of leaves blocks by itself. */
export const cacheKindOf = (name: string, { blocking }: Endpoint): CacheKind | undefined =>
  blocking === true || name === "readMeshLeaf" ? "refresh" : SIMPLE.has(name) ? "simple" : undefined;
