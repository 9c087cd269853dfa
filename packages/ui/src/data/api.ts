/** The APIs that the pages use. They differ in the names of the token's header and the region's parameter. */
export type Api = "nomad" | "consul";

export const tokenHeader = (api: Api, token: string): Record<string, string> =>
  token === "" ? {} : { [api === "consul" ? "X-Consul-Token" : "X-Nomad-Token"]: token };

/** The URL of a request to the session's region. Nomad's port serves Consul's API too, below `/consul`. */
export function apiUrl(
  api: Api,
  path: string,
  query: URLSearchParams,
  session: { readonly region: string; readonly onConsulPort?: boolean },
): string {
  const parameters = new URLSearchParams(query);
  if (session.region !== "") parameters.set(api === "consul" ? "dc" : "region", session.region);
  const url = api === "consul" && session.onConsulPort !== true ? `/consul${path}` : path;
  return parameters.size === 0 ? url : `${url}${url.includes("?") ? "&" : "?"}${parameters.toString()}`;
}
