import { useEffect, useState } from "preact/hooks";

import { request } from "./request.js";
import { session } from "./session.js";
import { useStore } from "./store.js";

interface PermissionsResponse {
  readonly Management: boolean;
  /** Names of operations, as in `/v1/openapi.json`. */
  readonly Operations: readonly string[];
}

export interface Permissions {
  /** False while loading. Until then the page shows neither controls nor denials. */
  readonly isKnown: boolean;
  /** Whether the token can see all objects. If not, an empty list does not mean that none exist. */
  readonly seesAll: boolean;
  readonly can: (operation: string) => boolean;
}

const LOADING: Permissions = { isKnown: false, seesAll: false, can: () => false };
/** The fallback if the server does not report permissions: show all controls, and let requests be denied. */
const UNKNOWN: Permissions = { isKnown: true, seesAll: true, can: () => true };
/** How long permissions are cached. They rarely change, and the server still checks every request. */
const CACHE_MS = 60_000;

const cache = new Map<
  string,
  { readonly atMs: number; permissions: Permissions; readonly pending: Promise<Permissions> }
>();

function load(namespace: string): { readonly permissions: Permissions; readonly pending: Promise<Permissions> } {
  const { token, region } = session.get();
  const key = JSON.stringify([token, region, namespace]);
  const known = cache.get(key);
  if (known !== undefined && Date.now() - known.atMs < CACHE_MS) return known;
  const pending = request<PermissionsResponse>("/v1/acl/rights", { query: { namespace } }).then(
    ({ Management, Operations }) => {
      const operations = new Set(Operations);
      return { isKnown: true, seesAll: Management, can: (operation: string) => operations.has(operation) };
    },
    () => UNKNOWN,
  );
  const entry = { atMs: Date.now(), permissions: known?.permissions ?? LOADING, pending };
  void pending.then((permissions) => (entry.permissions = permissions));
  cache.set(key, entry);
  return entry;
}

/** The current token's permissions in a namespace, or with `*` in any namespace. */
export function usePermissions(namespace = "*"): Permissions {
  return usePermissionsIn([namespace])(namespace);
}

/** Like `usePermissions`, for several namespaces. */
export function usePermissionsIn(namespaces: readonly string[]): (namespace: string) => Permissions {
  const { token, region } = useStore(session);
  const [, redraw] = useState(0);
  const key = JSON.stringify(namespaces);
  useEffect(() => {
    let isCurrent = true;
    for (const namespace of namespaces)
      void load(namespace).pending.then(() => isCurrent && redraw((count) => count + 1));
    return () => void (isCurrent = false);
  }, [token, region, key]);
  return (namespace) => load(namespace).permissions;
}
