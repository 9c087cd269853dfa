import { isDeepStrictEqual } from "node:util";

import { resolve, TYPES } from "./dns.js";
import { listReads, type Request } from "./requests.js";

export interface Reader {
  /** The whole response to a GET request. */
  get(api: Request["api"], path: string): Promise<{ status: number; text: string }>;
  readonly dnsAddress: () => string;
}

type Path = readonly (string | number)[];
const at = (value, path: Path) => path.reduce((inner, key) => inner?.[key], value);

/** Where a write can be read, and the fields that must come back as they were sent: [in the body, in the response]. */
type View = readonly [api: Request["api"], path: string, name: unknown, ...fields: (readonly [Path, Path])[]];

const same = (...keys: string[]) => keys.map((key) => [[key], [key]] as const);

const VIEWS: Readonly<Record<string, (body, response) => View[]>> = {
  "http registerJob": ({ Job }) => [["http", "/v1/job/:", Job?.ID, [["Job", "Meta"], ["Meta"]]]],
  "http putVariable": (_, { Path }) => [["http", "/v1/var/:", Path, ...same("Items")]],
  "http createNamespace": ({ Name }) => [["http", "/v1/namespace/:", Name, ...same("Meta", "Description")]],
  "http createNodePool": ({ Name }) => [["http", "/v1/node/pool/:", Name, ...same("Meta")]],
  "http putAclPolicy": ({ Name }) => [["http", "/v1/acl/policy/:", Name, ...same("Rules", "Description")]],
  "http createAclRole": (_, { ID }) => [["http", "/v1/acl/role/:", ID, ...same("Name", "Description")]],
  "http createAclToken": (_, { AccessorID }) => [
    ["http", "/v1/acl/token/:", AccessorID, ...same("Name")],
    ["consul", "/v1/acl/token/:", AccessorID],
  ],
  "http registerNode": ({ Node }) => [["http", "/v1/node/:", Node?.ID, [["Node", "Meta"], ["Meta"]]]],
  "consul registerEntity": ({ Node, Service }) => [
    ["consul", "/v1/catalog/node/:", Node, [["NodeMeta"], ["Node", "Meta"]], [["Address"], ["Node", "Address"]]],
    ["consul", "/v1/health/service/:", Service?.Service],
  ],
  "consul registerAgentService": ({ Name }) => [["consul", "/v1/health/service/:", Name]],
  "consul createSession": (_, { ID }) => [["consul", "/v1/session/info/:", ID, [["Name"], [0, "Name"]]]],
  "consul createQuery": (_, { ID }) => [["consul", "/v1/query/:/execute", ID]],
  "consul createConsulPolicy": (_, { ID }) => [["consul", "/v1/acl/policy/:", ID, ...same("Rules", "Description")]],
  "consul createConsulToken": (_, { AccessorID }) => [
    ["consul", "/v1/acl/token/:", AccessorID, ...same("Description")],
    ["http", "/v1/acl/token/:", AccessorID],
  ],
  "controller registerHost": (_, { hostID }) => [
    ["controller", "/host/:/status", hostID],
    ["http", "/v1/node/:", hostID],
  ],
  "controller createEngine": (_, { engineID }) => [["controller", "/engine/:/detail", engineID, ...same("engineName")]],
  "controller submitWork": (_, { result }) => [
    [
      "controller",
      "/work/:",
      result?.[0],
      [
        ["workItem", 0, "taskPayload"],
        ["workItem", "taskPayload"],
      ],
    ],
  ],
};

/** The names under which DNS shows a write. */
const DNS_NAMES: Readonly<Record<string, (body, response) => unknown[][]>> = {
  "consul registerEntity": ({ Node, Service }) => [
    [Node, "node"],
    [Service?.Service, "service"],
  ],
  "consul registerAgentService": ({ Name }) => [[Name, "service"]],
  "consul createQuery": (_, { ID }) => [[ID, "query"]],
};

const isText = (value: unknown) => typeof value === "string" && value !== "";
/** Other values are converted to the field's type, or replaced by a default. */
const isKeptAsSent = (value: unknown) =>
  isText(value) ||
  (value?.constructor === Object && Object.keys(value).length > 0 && Object.values(value).every(isText));

const LISTS = listReads();
let reads = 0;

/**
 * Reads what an accepted write has stored: at its own paths, by DNS, and in the next few of all lists of the three
 * APIs. Returns the error responses and the values that differ.
 */
export async function readBack(reader: Reader, request: Request, responseText: string): Promise<string[]> {
  const [endpoint] = request.title.split(":");
  const faults: string[] = [];
  const get = async (api: Request["api"], path: string) => {
    const { status, text } = await reader.get(api, path);
    // 501 is the response for features that Steppe does not have.
    if (status >= 500 && status !== 501) faults.push(`GET ${path.slice(0, 100)}: ${status} ${text.slice(0, 200)}`);
    return { status, text };
  };
  const [body, response] = [Object(request.body), Object(parse(responseText))];
  for (const [api, pattern, name, ...fields] of VIEWS[endpoint]?.(body, response) ?? []) {
    if (!isText(name)) continue;
    const { status, text } = await get(api, pattern.replace(":", encodeURIComponent(name.slice(0, 1000))));
    // Other names do not survive as part of a URL, and an extreme path or query may have changed what was written.
    if (!/^[\w-]{1,1000}$/.test(name) || / in (the path|\?)/.test(request.title)) continue;
    for (const [sent, returned] of fields)
      if (isKeptAsSent(at(body, sent)) && !isDeepStrictEqual(at(body, sent), at(parse(text), returned)))
        faults.push(`${sent.join(".")} differs in ${pattern}: ${status} ${text.slice(0, 200)}`);
  }
  for (const [name, kind] of DNS_NAMES[endpoint]?.(body, response) ?? [])
    if (isText(name) && /^[^.]+$/.test(name))
      for (const type of Object.values(TYPES)) await resolve(reader.dnsAddress(), `${name}.${kind}.consul`, type);
  for (let n = 0; n < 2; n++) {
    const { api, path } = LISTS[reads++ % LISTS.length];
    await get(api, path);
  }
  return faults;
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
