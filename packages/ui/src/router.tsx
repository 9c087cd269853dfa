import type { AnchorHTMLAttributes, ComponentChildren } from "preact";

import { ON_CONSUL_PORT, session, setScopeFromUrl } from "./data/session.js";
import { Store, useStore } from "./data/store.js";
import { fromNomadPath } from "./foreign-paths.js";
import { paths, withQuery } from "./paths.js";

const BASE = "/ui";

export interface Route {
  /** The decoded path segments after `/ui`. */
  readonly segments: readonly string[];
  readonly query: URLSearchParams;
}

/** The first path segments of the pages that the port of the Consul API has too. */
const CONSUL_AREAS: ReadonlySet<string> = new Set([
  "services",
  "mesh",
  "keys",
  "sessions",
  "catalog-nodes",
  "settings",
  "manual",
]);

/** Whether this port serves the page. The agent redirects to the main port for the others. */
export const isServedHere = (path: string): boolean => !ON_CONSUL_PORT || CONSUL_AREAS.has(path.split(/[/?]/)[1] ?? "");

const route = new Store<Route>(readRoute());

addEventListener("popstate", updateRoute);

let navigated = false;

/** Whether the user has navigated since the page was loaded. */
export const hasNavigated = (): boolean => navigated;

function updateRoute(): void {
  navigated = true;
  const next = readRoute();
  setScopeFromUrl(next.query);
  route.set(next);
}

function readRoute(): Route {
  const path = location.pathname.replace(/^\/ui\/?/, "");
  const segments = path
    .split("/")
    .filter((segment) => segment !== "")
    .map(decodeSegment);
  const query = new URLSearchParams(location.search);
  const own = ON_CONSUL_PORT ? undefined : fromNomadPath(segments, query);
  if (own === undefined) return { segments, query };
  history.replaceState(history.state, "", BASE + withScope(own));
  return readRoute();
}

function decodeSegment(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

export const currentRoute = (): Route => route.get();

export const useRoute = (): Route => useStore(route);

interface NavigateOptions {
  /** Replaces the current history entry instead of adding one. */
  readonly replace?: boolean;
}

/** Navigates to a path below `/ui`, and keeps the selected region and namespace. */
export const navigate = (path: string, options?: NavigateOptions): void => go(withScope(path), options);

function go(path: string, { replace = false }: NavigateOptions = {}): void {
  if (!isServedHere(path)) return replace ? location.replace(BASE + path) : location.assign(BASE + path);
  if (replace) history.replaceState(history.state, "", BASE + path);
  else {
    history.pushState({ entry: `${Date.now()} ${history.length}` }, "", BASE + path);
    scrollTo(0, 0);
  }
  updateRoute();
}

/** Adds the region and the namespace to a path, so that a shared URL shows the same view. */
function withScope(path: string): string {
  const { region, namespace } = session.get();
  const [name = "", text] = path.split("?", 2);
  const query = new URLSearchParams(text);
  if (region !== "" && !query.has("region")) query.set("region", region);
  if (namespace !== "*" && !query.has("namespace")) query.set("namespace", namespace);
  return query.size === 0 ? name : `${name}?${query.toString()}`;
}

const historyStates = new Map<string, object>();

/** A mutable object that lasts as long as the current history entry, for state to restore after Back. */
export function historyState<T extends object>(name: string): Partial<T> {
  const { entry = "" } = (history.state ?? {}) as { entry?: string };
  const key = `${entry} ${location.pathname} ${name}`;
  const memory = historyStates.get(key) ?? {};
  historyStates.set(key, memory);
  return memory;
}

/** Stores view state in the URL, so that it can be shared and survives a reload. */
export function setQuery(name: string, value: string, options: NavigateOptions = { replace: true }): void {
  const query = new URLSearchParams(location.search);
  if (value === "") query.delete(name);
  else query.set(name, value);
  const text = query.toString();
  go(location.pathname.slice(BASE.length) + (text === "" ? "" : `?${text}`), options);
}

/** State that is stored in a query parameter. The default value is omitted from the URL. */
export function useQuery(name: string, defaultValue = ""): [value: string, set: (value: string) => void] {
  return [useRoute().query.get(name) ?? defaultValue, (value) => setQuery(name, value === defaultValue ? "" : value)];
}

/** The page to return to after signing in: the current one, or on the sign-in page the one in `?back`. */
export function returnPath(): string {
  const here = location.pathname.slice(BASE.length) + location.search;
  return here.startsWith(paths.signIn) ? (route.get().query.get("back") ?? "") : here;
}

/** The path of the sign-in page, with the page to return to. */
export const signInPath = (): string => withQuery(paths.signIn, { back: returnPath() });

/** The menu's sections, with each entry's path segment and title. */
export const AREAS = [
  [
    "Workloads",
    [
      ["jobs", "Jobs"],
      ["services", "Services"],
      ["mesh", "Mesh"],
      ["queues", "Queues"],
      ["variables", "Variables"],
      ["volumes", "Volumes"],
      ["evaluations", "Evaluations"],
    ],
  ],
  [
    "Key-value store",
    [
      ["keys", "Keys"],
      ["sessions", "Sessions"],
    ],
  ],
  [
    "Cluster",
    [
      ["topology", "Topology"],
      ["clients", "Nodes"],
      ["node-pools", "Node pools"],
      ["servers", "Servers"],
      ["events", "Events"],
    ],
  ],
  [
    "Access",
    [
      ["namespaces", "Namespaces"],
      ["quotas", "Quotas"],
      ["tokens", "Tokens"],
      ["roles", "Roles"],
      ["policies", "Policies"],
    ],
  ],
  ["Help", [["manual", "Manual"]]],
] as const;

interface LinkProps extends Pick<AnchorHTMLAttributes<HTMLAnchorElement>, "aria-current" | "title"> {
  readonly to: string;
  readonly class?: string;
  readonly children?: ComponentChildren;
}

/** A link that navigates without a reload. With a modifier key it behaves as a plain link. */
export function Link({ to, children, ...rest }: LinkProps) {
  const follow = (event: MouseEvent): void => {
    if (event.defaultPrevented || event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey) return;
    event.preventDefault();
    navigate(to);
  };
  return (
    <a {...rest} href={BASE + withScope(to)} onClick={follow}>
      {children}
    </a>
  );
}
