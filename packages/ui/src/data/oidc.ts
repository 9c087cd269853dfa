import type { AclToken } from "@steppe/structs";

import { request } from "./request.js";

export interface AuthMethod {
  readonly Name: string;
  readonly Type: string;
  readonly Default: boolean;
}

/** A sign-in in progress at the provider. It is saved in the tab's session storage. */
interface Pending {
  readonly AuthMethodName: string;
  readonly RedirectURI: string;
  readonly ClientNonce: string;
}

const KEY = "steppe.oidc";
/** The storage key of the page to return to after the sign-in. */
const BACK_KEY = "steppe.oidc.back";
/** The same path as Nomad's, so that redirect URIs that are registered for Nomad keep working. */
const RETURN_PATH = "/ui/settings/tokens";

/** The OIDC auth methods, the default one first. */
export async function browserMethods(): Promise<AuthMethod[]> {
  const methods = await request<AuthMethod[]>("/v1/acl/auth-methods", { token: "" });
  return methods.filter(({ Type }) => Type === "OIDC").sort((a, b) => Number(b.Default) - Number(a.Default));
}

/** Redirects to the identity provider, which later redirects back to this application. */
export async function redirectToProvider(method: string, back: string): Promise<void> {
  const pending: Pending = {
    AuthMethodName: method,
    RedirectURI: location.origin + RETURN_PATH,
    ClientNonce: crypto.getRandomValues(new Uint32Array(5)).join("-"),
  };
  const { AuthURL } = await request<{ AuthURL: string }>("/v1/acl/oidc/auth-url", {
    method: "PUT",
    body: pending,
    token: "",
  });
  sessionStorage.setItem(KEY, JSON.stringify(pending));
  sessionStorage.setItem(BACK_KEY, back);
  location.assign(AuthURL);
}

export function takeReturnPath(): string {
  const back = sessionStorage.getItem(BACK_KEY) ?? "";
  sessionStorage.removeItem(BACK_KEY);
  return back;
}

/** The query parameters of the provider's redirect. */
export interface ProviderCallback {
  readonly code: string;
  readonly state: string;
  /** The provider's error; "" on success. */
  readonly problem: string;
}

export function parseCallback(query: URLSearchParams): ProviderCallback | undefined {
  const [code, state] = [query.get("code") ?? "", query.get("state") ?? ""];
  const problem = query.get("error_description") ?? query.get("error") ?? "";
  return (code !== "" && state !== "") || problem !== "" ? { code, state, problem } : undefined;
}

/** Exchanges the provider's code for a token's secret. @throws if the sign-in did not start in this tab */
export async function tokenFor({ code, state, problem }: ProviderCallback): Promise<string> {
  const text = sessionStorage.getItem(KEY);
  // A code can be used only once.
  sessionStorage.removeItem(KEY);
  if (problem !== "") throw new Error(`The identity provider refused: ${problem}`);
  if (text === null) throw new Error("This sign-in did not start in this tab. Start again.");
  const body = { ...(JSON.parse(text) as Pending), Code: code, State: state };
  const { SecretID } = await request<AclToken>("/v1/acl/oidc/complete-auth", { method: "PUT", body, token: "" });
  return SecretID;
}
