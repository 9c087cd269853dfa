import type { KeyList, ServiceOverview, VisibleRows } from "@steppe/structs";
import { useEffect, useRef, useState } from "preact/hooks";

import { useModal } from "./components/dialog.js";
import { Problem } from "./components/states.js";
import { searchConsul } from "./data/consul-requests.js";
import { type Failure, failureOf, isAclDisabled, isDenied } from "./data/failure.js";
import { request, type RequestOptions } from "./data/request.js";
import { ON_CONSUL_PORT, session } from "./data/session.js";
import { matchesQuery, shortId } from "./format.js";
import { paths, withQuery } from "./paths.js";
import { AREAS, isServedHere, navigate } from "./router.js";

interface Hit {
  readonly kind: string;
  readonly title: string;
  readonly detail: string;
  readonly to: string;
}

const PAGE_HITS: readonly Hit[] = [
  ["Jobs", "/jobs"],
  ["Run a job", paths.newJob],
  ...AREAS.flatMap(([, entries]) => entries.filter(([name]) => name !== "jobs")).map(([name, title]) => [
    title,
    `/${name}`,
  ]),
  ["Sign in", paths.signIn],
]
  .map(([title = "", to = ""]) => ({ kind: "page", title, detail: "", to }))
  .filter(({ to }) => isServedHere(to));

interface Match {
  readonly ID: string;
  readonly Scope: readonly string[] | null;
}

/** Converts a fuzzy search match to a result, by search context. */
const KINDS: Readonly<Record<string, (match: Match) => Hit>> = {
  jobs: ({ ID, Scope }) => ({
    kind: "job",
    title: ID,
    detail: Scope?.[0] ?? "",
    to: paths.job(Scope?.[1] ?? ID, Scope?.[0] ?? "default"),
  }),
  groups: ({ ID, Scope }) => inJob("group", ID, Scope),
  tasks: ({ ID, Scope }) => inJob("task", ID, Scope),
  images: ({ ID, Scope }) => inJob("image", ID, Scope),
  commands: ({ ID, Scope }) => inJob("command", ID, Scope),
  allocs: ({ ID, Scope }) => ({
    kind: "allocation",
    title: ID,
    detail: shortId(Scope?.[1] ?? ""),
    to: paths.allocation(Scope?.[1] ?? ""),
  }),
  evals: ({ ID }) => ({ kind: "evaluation", title: shortId(ID), detail: "", to: paths.evaluation(ID) }),
  nodes: ({ ID, Scope }) => ({
    kind: "node",
    title: ID,
    detail: shortId(Scope?.[0] ?? ""),
    to: paths.node(Scope?.[0] ?? ""),
  }),
  services: serviceHit,
  vars: ({ ID, Scope }) => ({
    kind: "variable",
    title: ID,
    detail: Scope?.[0] ?? "",
    to: paths.variable(Scope?.[1] ?? ID, Scope?.[0] ?? "default"),
  }),
  namespaces: ({ ID }) => ofCluster("namespace", ID, `${paths.jobs}?namespace=${encodeURIComponent(ID)}`),
  plugins: ({ ID }) => ofCluster("CSI plugin", ID, paths.csiPlugin(ID)),
  node_pools: ({ ID }) => ofCluster("node pool", ID, `/clients?q=${encodeURIComponent(ID)}`),
};

function serviceHit({ ID, Scope }: Match): Hit {
  return { kind: "service", title: ID, detail: Scope?.[0] ?? "", to: paths.service(ID, Scope?.[0] ?? "default") };
}

const ofCluster = (kind: string, title: string, to: string): Hit => ({ kind, title, detail: "", to });

const inJob = (kind: string, title: string, scope: Match["Scope"]): Hit => ({
  kind,
  title,
  detail: scope?.[1] ?? "",
  to: paths.job(scope?.[1] ?? "", scope?.[0] ?? "default"),
});

// The JSX types allow a combobox only with a <datalist>. This one has its own listbox.
const COMBOBOX = { type: "search", role: "combobox" } as object;

/** Fuzzy search over everything in the region, by keyboard. */
export function SearchPalette({ isOffered, onClose }: { isOffered: (area: string) => boolean; onClose: () => void }) {
  const [text, setText] = useState("");
  const [chosen, setChosen] = useState(0);
  const { hits, truncated, failure } = useHits(text, isOffered);
  const list = useRef<HTMLUListElement>(null);
  useEffect(() => list.current?.children[chosen]?.scrollIntoView({ block: "nearest" }), [chosen]);
  const dialog = useModal();
  const go = (hit: Hit | undefined): void => {
    if (hit === undefined) return;
    onClose();
    navigate(hit.to);
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = event.key === "ArrowDown" ? 1 : event.key === "ArrowUp" ? -1 : 0;
    if (step !== 0) {
      event.preventDefault();
      setChosen((chosen + step + hits.length) % Math.max(1, hits.length));
    } else if (event.key === "Enter") {
      event.preventDefault();
      go(hits[chosen]);
    } else if (event.key === "Escape") {
      // By default, Escape only clears a search field.
      event.preventDefault();
      onClose();
    }
  };
  return (
    <dialog
      class="palette"
      ref={dialog}
      aria-label="Search"
      onCancel={onClose}
      onClick={(event) => event.target === dialog.current && onClose()}
    >
      <input
        {...COMBOBOX}
        aria-label="Search for jobs, allocations, nodes, services and more"
        aria-expanded="true"
        aria-controls="hits"
        aria-activedescendant={hits.length > 0 ? `hit-${chosen}` : undefined}
        placeholder={ON_CONSUL_PORT ? "Services and keys …" : "Jobs, allocations, nodes, services, keys …"}
        value={text}
        onInput={(event) => {
          setText(event.currentTarget.value);
          setChosen(0);
        }}
        onKeyDown={onKeyDown}
      />
      <ul id="hits" ref={list} role="listbox" aria-label="Results">
        {hits.map((hit, at) => (
          <li
            key={`${at} ${hit.kind} ${hit.to}`}
            id={`hit-${at}`}
            role="option"
            aria-selected={at === chosen}
            onClick={() => go(hit)}
            onPointerMove={() => setChosen(at)}
          >
            <span class="kind">{hit.kind}</span>
            <b>{hit.title}</b>
            <span class="muted">{hit.detail}</span>
          </li>
        ))}
      </ul>
      {failure !== undefined && <Problem failure={failure} title="The search failed" />}
      {hits.length === 0 && failure === undefined && <p class="muted">Nothing has this name.</p>}
      {truncated && <p class="muted">There are more. Type more letters.</p>}
    </dialog>
  );
}

interface Found {
  readonly hits: readonly Hit[];
  readonly truncated: boolean;
  readonly failure?: Failure;
}

const NOTHING: Found = { hits: [], truncated: false };

interface SearchResponse<Found> {
  readonly Matches: Readonly<Record<string, readonly Found[] | null>>;
  readonly Truncations: Readonly<Record<string, boolean>>;
}

const HITS_MAX = 8;
const START_OF_ID = /^[0-9a-f]{2}[0-9a-f-]{0,34}$/;

/** Searches names, and also ID prefixes, because the fuzzy search finds allocations and nodes only by name. */
async function searchNomad(text: string, namespace: string, signal: AbortSignal): Promise<Found> {
  const options = { method: "PUT", query: { namespace }, signal } as const;
  const prefix = text.toLowerCase();
  const [named, identified] = await Promise.all([
    request<SearchResponse<Match>>("/v1/search/fuzzy", { ...options, body: { Text: text, Context: "all" } }),
    START_OF_ID.test(prefix)
      ? request<SearchResponse<string>>("/v1/search", { ...options, body: { Prefix: prefix, Context: "all" } })
      : undefined,
  ]);
  const idsOf = (context: string): readonly string[] => (identified?.Matches[context] ?? []).slice(0, HITS_MAX);
  const hits = [
    ...Object.entries(KINDS).flatMap(([kind, hitOf]) => (named.Matches[kind] ?? []).slice(0, HITS_MAX).map(hitOf)),
    ...idsOf("allocs").map((id) => ({ kind: "allocation", title: shortId(id), detail: id, to: paths.allocation(id) })),
    ...idsOf("nodes").map((id) => ({ kind: "node", title: shortId(id), detail: id, to: paths.node(id) })),
  ];
  const truncations = [named, identified].flatMap((answer) => Object.values(answer?.Truncations ?? {}));
  return { hits, truncated: truncations.includes(true) };
}

/** Searches the registered services and the keys. */
async function searchServicesAndKeys(text: string, signal: AbortSignal): Promise<Found> {
  const [services, keys] = await Promise.all([
    searchConsul<VisibleRows<ServiceOverview>>("services", text, signal).catch(unlessDenied),
    searchConsul<KeyList>("keys", text, signal).catch(unlessDenied),
  ]);
  return firstOfEach([
    (services?.Rows ?? []).map(({ Name: ID, Namespace }) => serviceHit({ ID, Scope: [Namespace || "default"] })),
    (keys?.Rows ?? []).map(({ Key }) => ofCluster("key", Key, paths.key(Key))),
  ]);
}

/** Searches the lists that the fuzzy search does not cover. */
async function searchVolumesAndPolicies(text: string, namespace: string, signal: AbortSignal): Promise<Found> {
  type Row = { readonly ID: string; readonly Name: string; readonly Namespace: string };
  const list = async (path: string, query: RequestOptions["query"] = {}): Promise<Row[]> =>
    (await request<Row[]>(path, { query, signal }).catch(unlessDenied)) ?? [];
  // Any sign that could end the filter's string, or that has a meaning in a pattern, matches any character.
  const pattern = `"(?i)${text.replace(/[^\p{L}\p{N}_ -]/gu, ".")}"`;
  const page = { namespace, per_page: HITS_MAX + 1 };
  const [host, csi, policies] = await Promise.all([
    list("/v1/volumes", { ...page, type: "host", filter: `Name matches ${pattern}` }),
    list("/v1/volumes", { ...page, type: "csi", filter: `ID matches ${pattern} or Name matches ${pattern}` }),
    list("/v1/acl/policies"),
  ]);
  return firstOfEach([
    host.map(({ ID, Name, Namespace }) => ({
      kind: "volume",
      title: Name,
      detail: Namespace,
      to: withQuery("/volumes", { q: ID }),
    })),
    csi.map(({ ID, Namespace }) => ({
      kind: "CSI volume",
      title: ID,
      detail: Namespace,
      to: paths.csiVolume(ID, Namespace),
    })),
    policies
      .filter(({ Name }) => matchesQuery(text, Name))
      .map(({ Name }) => ofCluster("policy", Name, paths.policy(Name))),
  ]);
}

const firstOfEach = (lists: readonly (readonly Hit[])[]): Found => ({
  hits: lists.flatMap((hits) => hits.slice(0, HITS_MAX)),
  truncated: lists.some((hits) => hits.length > HITS_MAX),
});

/** A token may have permissions for only some of the lists, and without ACLs there are no policies. */
function unlessDenied(error: unknown): undefined {
  if (isDenied(failureOf(error)) || isAclDisabled(failureOf(error))) return undefined;
  throw error;
}

async function search(text: string, namespace: string, signal: AbortSignal): Promise<Found> {
  const [nomad = NOTHING, listed = NOTHING, consul] = await Promise.all([
    ON_CONSUL_PORT ? undefined : searchNomad(text, namespace, signal).catch(unlessDenied),
    ON_CONSUL_PORT ? undefined : searchVolumesAndPolicies(text, namespace, signal),
    searchServicesAndKeys(text, signal),
  ]);
  const others = consul.hits.filter(({ to }) => !nomad.hits.some((hit) => hit.to === to));
  return {
    hits: [...nomad.hits, ...listed.hits, ...others],
    truncated: nomad.truncated || listed.truncated || consul.truncated,
  };
}

function useHits(text: string, isOffered: (area: string) => boolean): Found {
  const [found, setFound] = useState(NOTHING);
  useEffect(() => {
    if (text.trim().length < 2) return setFound(NOTHING);
    const abort = new AbortController();
    // Debounces the search while the user types.
    const timer = setTimeout(() => {
      const namespace = session.get().namespace;
      search(text.trim(), namespace, abort.signal).then(
        setFound,
        (error: unknown) => abort.signal.aborted || setFound({ ...NOTHING, failure: failureOf(error) }),
      );
    }, 120);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [text]);
  const pages = PAGE_HITS.filter(
    ({ title, to }) => isOffered(to.slice(1)) && title.toLowerCase().includes(text.trim().toLowerCase()),
  );
  return { ...found, hits: [...found.hits, ...pages] };
}
