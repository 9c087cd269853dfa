import { buildName } from "@steppe/shared/build-name";
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";

import { Select } from "./components/select.js";
import { useOfferedAreas } from "./data/areas.js";
import { adviceFor, type Failure, isWithoutLeader } from "./data/failure.js";
import { link, useLive } from "./data/live.js";
import { useNamespaces } from "./data/namespaces.js";
import { ON_CONSUL_PORT, session } from "./data/session.js";
import { useStore } from "./data/store.js";
import { paths } from "./paths.js";
import { AREAS, isServedHere, Link, setQuery, signInPath, useRoute } from "./router.js";
import { SearchPalette } from "./search-palette.js";
import { type Theme, theme } from "./theme.js";

const readMeta = (name: string): string =>
  document.querySelector<HTMLMetaElement>(`meta[name="${name}"]`)?.content ?? "";
/** The build of the agent that served this page. It is part of the page, so that it needs no token and no request. */
const BUILD = buildName(readMeta("steppe-version"), readMeta("steppe-revision"));

/** The layout around every page: the menu, the region and namespace selectors, and the connection status. */
export function Shell({ children }: { children: ComponentChildren }) {
  const [open, setOpen] = useState(false);
  const [searching, setSearching] = useState(false);
  const { segments } = useRoute();
  const isOffered = useOfferedAreas();
  useEffect(() => setOpen(false), [segments]);
  useEffect(() => {
    const listener = (event: KeyboardEvent): void => {
      const inField =
        event.target instanceof Element && event.target.closest("input, textarea, select, .xterm") !== null;
      if ((event.key === "k" && (event.ctrlKey || event.metaKey)) || (event.key === "/" && !inField)) {
        event.preventDefault();
        setSearching(true);
      } else if (event.key === "Escape") setOpen(false);
    };
    addEventListener("keydown", listener);
    return () => removeEventListener("keydown", listener);
  }, []);
  return (
    <div class={open ? "shell open" : "shell"}>
      <a class="skip" href="#content">
        Skip to the content
      </a>
      <aside class="sidebar">
        <Link to={ON_CONSUL_PORT ? paths.services : paths.jobs} class="brand">
          <Logo />
          Steppe
        </Link>
        <small class="build muted">{BUILD}</small>
        <Areas current={segments[0] ?? "jobs"} isOffered={isOffered} />
        <footer>
          <SignedIn />
          <ThemeChoice />
        </footer>
      </aside>
      <header class="topbar">
        <button type="button" class="icon menu" aria-label="Menu" aria-expanded={open} onClick={() => setOpen(!open)}>
          ☰
        </button>
        <button type="button" class="search-button" onClick={() => setSearching(true)}>
          <span>Search</span>
          <kbd>Ctrl K</kbd>
        </button>
        <Scope />
        <ConnectionIndicator />
      </header>
      <main id="content" tabIndex={-1} onPointerDown={() => setOpen(false)}>
        <ConnectionBanner />
        {children}
      </main>
      {searching && <SearchPalette isOffered={isOffered} onClose={() => setSearching(false)} />}
    </div>
  );
}

function Logo() {
  return (
    <svg viewBox="0 0 32 32" aria-hidden="true" class="mark">
      <rect width="32" height="32" rx="8" />
      <path d="M6 22c5-9 8-9 11-3s5 5 9-4" />
    </svg>
  );
}

function Areas({ current, isOffered }: { current: string; isOffered: (area: string) => boolean }) {
  const shown = current === "allocations" ? "jobs" : current === "catalog-nodes" ? "services" : current;
  // On the port of the Consul API, one link leads to the rest of the interface.
  const areas = AREAS.map(
    ([title, entries]) =>
      [title, entries.filter(([name]) => name === "jobs" || (isServedHere(`/${name}`) && isOffered(name)))] as const,
  );
  return (
    <nav aria-label="Areas">
      {areas
        .filter(([, entries]) => entries.length > 0)
        .map(([title, entries]) => (
          <div key={title}>
            <h2>{title}</h2>
            <ul>
              {entries.map(([name, label]) => (
                <li key={name}>
                  <Link to={`/${name}`} aria-current={name === shown ? "page" : undefined}>
                    {label}
                    {!isServedHere(`/${name}`) && " ↗"}
                  </Link>
                </li>
              ))}
            </ul>
          </div>
        ))}
    </nav>
  );
}

const DATACENTERS = { api: "consul", path: "/v1/catalog/datacenters", topics: [] } as const;

/** The selectors for the region and the namespace. */
function Scope() {
  const { region, namespace } = useStore(session);
  const regions =
    useLive<string[]>(ON_CONSUL_PORT ? DATACENTERS : { path: "/v1/regions", topics: ["Node"] }).value ?? [];
  const visible = useNamespaces() ?? [];
  // A link may select a namespace that the token cannot see. The selector is then the way back.
  const namespaces = namespace === "*" || visible.includes(namespace) ? visible : [...visible, namespace];
  return (
    <div class="scope">
      {regions.length > 1 && (
        <Select
          label="Region"
          blank="This agent's region"
          options={regions}
          value={region}
          onChange={(next) => setQuery("region", next)}
        />
      )}
      {namespaces.length > 1 && (
        <select
          aria-label="Namespace"
          value={namespace}
          onChange={({ currentTarget: { value } }) => setQuery("namespace", value === "*" ? "" : value)}
        >
          <option value="*">All namespaces</option>
          {namespaces.map((name) => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
      )}
    </div>
  );
}

const CONNECTION_LABELS = {
  connecting: "Connecting",
  events: "Live",
  queries: "Live",
  retrying: "Reconnecting",
} as const;

function ConnectionIndicator() {
  const { mode } = useStore(link);
  const tone = mode === "retrying" ? "bad" : mode === "connecting" ? "busy" : "good";
  return (
    <span class={`status link ${tone}`} role="status">
      <span class="dot" aria-hidden="true" />
      <span>{CONNECTION_LABELS[mode]}</span>
    </span>
  );
}

/** A banner that warns of stale data while the connection is down. */
function ConnectionBanner() {
  const state = useStore(link);
  const { region } = useStore(session);
  if (state.mode !== "retrying") return null;
  const { failure } = state;
  return (
    <div class="notice wait" role="status">
      <strong>{describeOutage(failure, region)}</strong>
      <p>What you see is what was known last; it will be current again without a reload. {adviceFor(failure)}</p>
    </div>
  );
}

function describeOutage(failure: Failure, region: string): string {
  if (isWithoutLeader(failure)) return "The cluster has no leader";
  return region === "" ? "The agent is unreachable" : `The region ${region} is unreachable`;
}

function SignedIn() {
  const { token } = useStore(session);
  useRoute();
  return token === "" ? <Link to={signInPath()}>Sign in</Link> : <Link to={paths.signIn}>Signed in</Link>;
}

const THEMES: Readonly<Record<Theme, string>> = { system: "System", light: "Light", dark: "Dark" };

function ThemeChoice() {
  const chosen = useStore(theme);
  return (
    <Select
      label="Colours"
      options={Object.entries(THEMES)}
      value={chosen}
      onChange={(next) => theme.set(next as Theme)}
    />
  );
}
