import type { Api } from "./api.js";
import { Store } from "./store.js";

/** Whether the page came from the port of the Consul API. It then shows only services, keys and sessions. */
export const ON_CONSUL_PORT = document.querySelector<HTMLMetaElement>('meta[name="steppe-api"]')?.content === "consul";
/** The API to use for requests that both have. */
export const PORT_API: Api = ON_CONSUL_PORT ? "consul" : "nomad";

/** The user's token, and the selected region and namespace. */
export interface Session {
  /** The secret of an ACL token, or "". It is stored only in the tabs' session storage. */
  readonly token: string;
  /** "" for the region of the agent that serves this page. */
  readonly region: string;
  /** `*` for all that the token may see. */
  readonly namespace: string;
}

const TOKEN_KEY = "steppe.token";
/** How long a new tab waits for a token from another tab. A tab that is alone always waits this long. */
const TOKEN_WAIT_MS = 100;

export const session = new Store<Session>({
  token: sessionStorage.getItem(TOKEN_KEY) ?? "",
  ...scopeOf(new URLSearchParams(location.search)),
});

/** Takes the region and the namespace from the URL. */
export function setScopeFromUrl(query: URLSearchParams): void {
  const { token, region, namespace } = session.get();
  const next = scopeOf(query);
  if (next.region !== region || next.namespace !== namespace) session.set({ token, ...next });
}

function scopeOf(query: URLSearchParams): Pick<Session, "region" | "namespace"> {
  return { region: query.get("region") ?? "", namespace: query.get("namespace") || "*" };
}

type Message =
  | { readonly type: "who" }
  /** `signedOut` is the token being discarded. Tabs that use another token stay signed in. */
  | { readonly type: "token"; readonly token: string; readonly signedOut?: string };

/** Passes the token between tabs, so that it need not be put into persistent storage. */
const tabs = new BroadcastChannel("steppe.session");

/** Signs in, or out with "", in all tabs. */
export function signIn(token: string): void {
  const signedOut = session.get().token;
  storeToken(token);
  tabs.postMessage({ type: "token", token, ...(token === "" ? { signedOut } : {}) } satisfies Message);
}

function storeToken(token: string): void {
  if (token === "") sessionStorage.removeItem(TOKEN_KEY);
  else sessionStorage.setItem(TOKEN_KEY, token);
  session.set({ ...session.get(), token });
}

/** Resolves when it is known whether another tab is signed in. */
export async function joinTabs(): Promise<void> {
  let onToken = (): void => {};
  tabs.addEventListener("message", ({ data }: MessageEvent<Message>) => {
    const own = session.get().token;
    if (data.type === "who") return tabs.postMessage({ type: "token", token: own } satisfies Message);
    if (data.signedOut === undefined ? own === "" && data.token !== "" : own === data.signedOut) storeToken(data.token);
    if (data.token !== "") onToken();
  });
  if (session.get().token !== "") return;
  await new Promise<void>((resolve) => {
    onToken = resolve;
    setTimeout(resolve, TOKEN_WAIT_MS);
    tabs.postMessage({ type: "who" } satisfies Message);
  });
}
