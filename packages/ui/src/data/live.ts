import { useEffect, useMemo, useState } from "preact/hooks";

import type { Failure } from "./failure.js";
import { ListMirror } from "./list-delta.js";
import {
  type ClusterEvent,
  type FromWorker,
  type ConnectionState,
  type LiveSpec,
  BATCH_ROWS_MAX,
  type ToWorker,
} from "./live-messages.js";
import { ON_CONSUL_PORT, session } from "./session.js";
import { Store } from "./store.js";

/** The current state of the connection to the agent. */
export const link = new Store<ConnectionState>({ mode: "connecting" });

/** The result of a live query. */
export interface Live<T> {
  readonly value: T | undefined;
  /** Set while the query fails. `value` then keeps the last successful response. */
  readonly failure: Failure | undefined;
  /** Fetches it now. */
  readonly refresh: () => void;
}

type Listener = (message: FromWorker & { id: number }) => void;

const listeners = new Map<number, Listener>();
const specs = new Map<number, LiveSpec>();
/** Each listener with the index of the last event that it received. A new stream replays the server's buffer. */
const eventListeners = new Map<(events: readonly ClusterEvent[]) => void, number>();
/** The connection to the worker. All tabs share one worker if the browser supports SharedWorker. */
let worker: { readonly port: Worker | MessagePort; readonly leave: () => void } | undefined;
let lastId = 0;

/** Runs the live queries while the page is visible. */
export function startLive(): void {
  const follow = (): void => (document.visibilityState === "visible" ? start() : stop());
  follow();
  // A hidden page must release its connections: browsers allow six across all tabs, and count those of pages in the
  // back-forward cache.
  document.addEventListener("visibilitychange", follow);
  addEventListener("pageshow", follow);
  addEventListener("pagehide", stop);
  let { token, region } = session.get();
  session.subscribe((next) => {
    if (next.token === token && next.region === region) return;
    ({ token, region } = next);
    for (const listener of eventListeners.keys()) eventListeners.set(listener, 0);
    postSession();
  });
}

function postSession(): void {
  const { token, region } = session.get();
  post({ type: "session", session: { token, region, onConsulPort: ON_CONSUL_PORT } });
}

function stop(): void {
  worker?.leave();
  worker = undefined;
}

function connect(): NonNullable<typeof worker> {
  const script = document.querySelector<HTMLMetaElement>('meta[name="steppe-worker"]')?.content ?? "";
  const options = { type: "module", name: "live" } as const;
  if (typeof SharedWorker === "undefined") {
    const port = new Worker(script, options);
    return { port, leave: () => port.terminate() };
  }
  const { port } = new SharedWorker(script, options);
  port.start();
  const leave = (): void => {
    port.postMessage({ type: "leave" } satisfies ToWorker);
    port.close();
  };
  return { port, leave };
}

/** Connects to the worker and opens all active queries. */
function start(): void {
  if (worker !== undefined) return;
  worker = connect();
  (worker.port as Worker).addEventListener("message", ({ data }: MessageEvent<FromWorker>) => {
    if (data.type === "link") link.set(data.link);
    else if (data.type === "events") dispatchEvents(data.events);
    else listeners.get(data.id)?.(data);
  });
  postSession();
  for (const [id, spec] of specs) post({ type: "open", id, spec });
  if (eventListeners.size > 0) post({ type: "events", wanted: true });
}

function dispatchEvents(events: readonly ClusterEvent[]): void {
  for (const [listener, lastIndex] of eventListeners) {
    const fresh = events.filter(({ Index }) => Index > lastIndex);
    if (fresh.length === 0) continue;
    eventListeners.set(listener, Math.max(...fresh.map(({ Index }) => Index)));
    listener(fresh);
  }
}

function post(message: ToWorker): void {
  worker?.port.postMessage(message);
}

/** Subscribes to the server's buffered events and all later ones. Returns the function that unsubscribes. */
export function followEvents(listener: (events: readonly ClusterEvent[]) => void): () => void {
  eventListeners.set(listener, 0);
  post({ type: "events", wanted: true });
  return () => {
    eventListeners.delete(listener);
    if (eventListeners.size === 0) post({ type: "events", wanted: false });
  };
}

interface QueryState<T> {
  readonly value: T | undefined;
  readonly failure: Failure | undefined;
}

const UNKNOWN = { value: undefined, failure: undefined };

/** Runs a live query while the component is mounted. An undefined spec runs none. */
function useSpec<T>(
  spec: LiveSpec | undefined,
  makeListener: () => (message: FromWorker) => Partial<QueryState<T>> | null,
) {
  const key = spec === undefined ? "" : JSON.stringify(spec);
  const [state, setState] = useState<QueryState<T> & { key: string }>({ ...UNKNOWN, key });
  const id = useMemo(() => ++lastId, [key]);
  useEffect(() => {
    if (key === "") return undefined;
    const reduce = makeListener();
    listeners.set(id, (message) => {
      const change = reduce(message);
      if (change !== null) setState((before) => ({ ...(before.key === key ? before : UNKNOWN), ...change, key }));
    });
    const wanted = JSON.parse(key) as LiveSpec;
    specs.set(id, wanted);
    post({ type: "open", id, spec: wanted });
    return () => {
      listeners.delete(id);
      specs.delete(id);
      post({ type: "close", id });
    };
  }, [id]);
  const refresh = (): void => post({ type: "refresh", id });
  // After the spec has changed, the previous query's result must not be shown.
  const known: QueryState<T> = state.key === key ? state : UNKNOWN;
  return { value: known.value, failure: known.failure, refresh };
}

/** A live object or small list. */
export function useLive<T>(spec: LiveSpec | undefined): Live<T> {
  return useSpec<T>(spec, () => (message) => {
    if (message.type === "value") return { value: message.value as T, failure: undefined };
    return message.type === "failure" ? { failure: message.failure } : null;
  });
}

/** A live list that may be long. The worker posts only the rows that change. */
export function useLiveList<Row>(spec: LiveSpec | undefined): Live<readonly Row[]> {
  return useSpec<readonly Row[]>(spec, () => {
    const mirror = new ListMirror<Row>();
    return (message) => {
      if (message.type === "failure") return { failure: message.failure };
      if (message.type !== "delta") return null;
      const { delta, last } = message;
      mirror.apply(delta as never);
      return last || mirror.size <= BATCH_ROWS_MAX ? { value: mirror.rows(), failure: undefined } : null;
    };
  });
}
