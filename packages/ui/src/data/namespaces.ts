import { useLive } from "./live.js";
import { usePermissionsIn } from "./permissions.js";
import { ON_CONSUL_PORT, session } from "./session.js";
import { useStore } from "./store.js";

/** Each namespace costs a request for its permissions. */
const CANDIDATES_MAX = 20;

/** The namespaces that the token can see; undefined while loading. */
export function useNamespaces(): readonly string[] | undefined {
  const spec = ON_CONSUL_PORT ? undefined : { path: "/v1/namespaces", topics: ["Namespace"] };
  const { value, failure } = useLive<{ Name: string }[]>(spec);
  return value?.map(({ Name }) => Name) ?? (failure && []);
}

/**
 * The namespace for a new object: the selected one. If all are selected, it is `default`, or else the first in which
 * the token allows the operation. Undefined while loading.
 */
export function useNamespaceFor(operation: string): string | undefined {
  const { namespace } = useStore(session);
  const visible = useNamespaces();
  const inDefault = usePermissionsIn(["default"])("default");
  const isSearching = namespace === "*" && inDefault.isKnown && !inDefault.can(operation);
  const candidates = isSearching ? (visible ?? []).slice(0, CANDIDATES_MAX) : [];
  const permissionsIn = usePermissionsIn(candidates);
  if (namespace !== "*") return namespace;
  if (!isSearching) return inDefault.isKnown ? "default" : undefined;
  if (visible === undefined || candidates.some((name) => !permissionsIn(name).isKnown)) return undefined;
  return candidates.find((name) => permissionsIn(name).can(operation)) ?? candidates[0] ?? "default";
}
