/** Query parameters; undefined ones are left out, booleans print as `true` and `false`. */
export type QueryValues = Readonly<Record<string, string | number | boolean | undefined>>;

/** `path` with the parameters appended; `path` may have a query of its own. */
export function withQuery(path: string, values: QueryValues | undefined): string {
  if (!values) return path;
  const parts: string[] = [];
  for (const [name, value] of Object.entries(values)) {
    if (value !== undefined) parts.push(`${encodeURIComponent(name)}=${encodeURIComponent(String(value))}`);
  }
  if (parts.length === 0) return path;
  return `${path}${path.includes("?") ? "&" : "?"}${parts.join("&")}`;
}

/** The response headers that describe the state that a read was served from. */
export interface ResponseMeta {
  /** `X-Nomad-Index` or `X-Consul-Index`, for the next blocking query; 0 if the header is missing. */
  index: number;
  knownLeader: boolean;
  lastContactMs: number;
  /** The token of the next page; empty on the last one. */
  nextToken: string;
}

/** Reads the headers of either API out of Node's lower-cased header object. */
export function responseMeta(headers: Readonly<Record<string, string | string[] | undefined>>): ResponseMeta {
  const text = (name: string): string => {
    const value = headers[name];
    return (Array.isArray(value) ? value[0] : value) ?? "";
  };
  return {
    index: Number(text("x-nomad-index") || text("x-consul-index")) || 0,
    knownLeader: (text("x-nomad-knownleader") || text("x-consul-knownleader")) === "true",
    lastContactMs: Number(text("x-nomad-lastcontact")) || 0,
    nextToken: text("x-nomad-nexttoken"),
  };
}
