import { type Endpoint, endpointEntries } from "@steppe/api";
import type { TSchema } from "@sinclair/typebox";

import { consulEndpointEntries } from "../../../packages/consul/src/endpoints/index.js";
import { controllerEndpointEntries } from "../../../packages/controller/src/endpoints/index.js";
import { jsonText } from "../../../packages/state/src/collections/json-text.js";
import { EXAMPLES, PARAMETERS } from "./examples.js";

export interface Request {
  readonly api: "http" | "consul" | "controller";
  readonly method: string;
  readonly path: string;
  readonly capability: string;
  readonly body: unknown;
  /** The endpoint, and what is extreme where. */
  readonly title: string;
}

type Random = () => number;

/** Endpoints whose purpose is to stop servers or placements, to end our token, to stream, or to call any address. */
const ON_PURPOSE =
  /join|leave|peer|transfer|snapshot|restore|schedul|gossip|bootstrap|maintenance|logout|streamEvents|monitor|profil/i;

const APIS = [
  ["http", endpointEntries],
  ["consul", consulEndpointEntries],
  ["controller", controllerEndpointEntries],
] as const;

const TARGETS = APIS.flatMap(([api, entries]) =>
  (entries as readonly (readonly [string, Endpoint])[])
    .filter(([name, { kind }]) => kind !== "unsupported" && kind !== "stream" && !ON_PURPOSE.test(name))
    .map(([name, endpoint]) => ({ api, title: `${api} ${name}`, endpoint })),
);

const ID = "00000000-0000-4000-8000-000000000001";

interface Node {
  readonly type?: string;
  readonly properties?: Readonly<Record<string, Node>>;
  readonly items?: Node;
  readonly additionalProperties?: Node;
}

/** A small value of a schema. */
function sample(node: Node, name: string, random: Random, depth = 0): unknown {
  if (node.properties) {
    const fields = Object.entries(node.properties).filter(() => depth === 0 || random() < 0.4);
    return depth > 4 ? {} : Object.fromEntries(fields.map(([key, of]) => [key, sample(of, key, random, depth + 1)]));
  }
  if (node.type === "array") return node.items ? [sample(node.items, name, random, depth + 1)] : [];
  if (node.additionalProperties) return { k: sample(node.additionalProperties, "k", random, depth + 1) };
  if (node.type === "integer" || node.type === "number") return 1;
  if (node.type === "boolean") return random() < 0.5;
  if (node.type === "object" || node.type === undefined) return { k: "v" };
  return /ID$/.test(name) ? ID : /Time|TTL|Interval|Deadline|Delay/.test(name) ? "1m" : "a";
}

const nested = (open: string, close: string, depth: number): unknown =>
  JSON.parse(open.repeat(depth) + "1" + close.repeat(depth)) as unknown;

/** Around the limits that servers have, and then more than a call takes arguments. */
const COUNTS = [60, 2490, 9990, 10_010, 130_000];
/** A little below the limits of a request. */
const [DEPTH, VALUES_MAX, BYTES_MAX] = [245, 900_000, 15e6];

/** Gives an item a name of its own: a list with one name twice is often refused at once. */
function rename(item: unknown, number: number): unknown {
  if (typeof item === "string") return `${item}${number}`;
  if (typeof item !== "object" || item === null) return item;
  const names = Object.entries(item).filter(([key]) => /^(Name|ServiceName|Label|CheckID|taskID)$/.test(key));
  return { ...item, ...Object.fromEntries(names.map(([key, name]) => [key, rename(name, number)])) };
}

/** Grows a list or an object to `wanted` items like its first, or to as many as a request may have. */
function grow(before: unknown, wanted: number): unknown {
  const isContainer = typeof before === "object" && before !== null;
  const item: unknown = (isContainer ? Object.values(before)[0] : before) ?? "a";
  const length = Math.min(wanted, VALUES_MAX / placesIn(item).length, BYTES_MAX / (jsonText(item).length + 20));
  const items = Array.from({ length }, (_, number) => (number === 0 ? item : rename(item, number)));
  if (!isContainer || Array.isArray(before)) return items;
  return { ...before, ...Object.fromEntries(items.map((one, number) => [`k${number}`, one])) };
}

/** Each dimension: values that are far out in it, made out of what was there. */
const DIMENSIONS: Readonly<Record<string, readonly ((before: unknown) => unknown)[]>> = {
  depth: [() => nested("[", "]", DEPTH), () => nested('{"a":', "}", DEPTH), () => nested("[", "]", 5000)],
  length: [() => "x".repeat(1024), () => "x".repeat(60_000), () => "é".repeat(1_000_000)],
  count: COUNTS.map((wanted) => (before) => grow(before, wanted)),
  number: [0, -1, 0.5, 1e5, 1e6, 1e9, 2 ** 53 - 1, 1e18, 1e300].map((value) => () => value),
  name: ["", " ", "\0", "../..", "a/b//c", "*", "__proto__", "constructor", "\u{1d4b3}\u200d", "-", "%00"].map(
    (value) => () => value,
  ),
  time: ["9999-12-31T23:59:59Z", "0001-01-01T00:00:00Z", "1ns", "-1h", "2562047h47m16s", "1e9h"].map(
    (value) => () => value,
  ),
};

const pick = <T>(list: readonly T[], random: Random): T => list[Math.floor(random() * list.length)] as T;

/** Every place in a value, by the way to it. */
function placesIn(value: unknown, way: readonly string[] = []): (readonly string[])[] {
  if (typeof value !== "object" || value === null) return [way];
  return [way, ...Object.entries(value).flatMap(([key, inner]) => placesIn(inner, [...way, key]))];
}

function changed(value: unknown, [key, ...rest]: readonly string[], change: (before: unknown) => unknown): unknown {
  if (key === undefined) return change(value);
  const copy = (Array.isArray(value) ? [...(value as unknown[])] : { ...(value as object) }) as Record<string, unknown>;
  copy[key] = changed(copy[key], rest, change);
  return copy;
}

/** JSON of what is no text already: String() is recursive, and ends at nested lists. */
export const textOf = (value: unknown): string => (typeof value === "string" ? value : jsonText(value));

/** An ordinary request to an endpoint, such as "http registerJob". */
export function makeRequest(title: string, random: Random = () => 0): Request {
  const { api, endpoint } = pick(
    TARGETS.filter((target) => target.title === title),
    random,
  );
  const { method, capability } = endpoint;
  const [, first = "a"] = PARAMETERS.find(([pattern]) => pattern.test(`${api} ${endpoint.path}`)) ?? [];
  const path = endpoint.path.replace(/:\w+\+?/, first).replace(/:\w+\+?/g, "a");
  const schema = (endpoint as { bodySchema?: TSchema }).bodySchema as Node | undefined;
  const example = EXAMPLES[title] ?? EXAMPLES[title.replace(/ (update|put)/, " create")];
  const hasBody = endpoint.body !== undefined && method !== "GET";
  const body = hasBody ? (example ?? (schema ? sample(schema, "", random) : { k: "v" })) : undefined;
  return { api, method, path, capability, body, title };
}

/** The reads of all APIs that name no object. */
export const listReads = (): Request[] =>
  TARGETS.filter(({ endpoint }) => endpoint.method === "GET" && !/:|\/client\/|health$/.test(endpoint.path)).map(
    ({ title }) => makeRequest(title),
  );

/** Any endpoint's ordinary request. Every second one is an example, because those reach the log. */
export const pickRequest = (random: Random): Request =>
  makeRequest(random() < 0.5 ? pick(Object.keys(EXAMPLES), random) : pick(TARGETS, random).title, random);

/** Makes one place of a request's body, path or query extreme. The same random numbers give the same request. */
export function makeExtreme(request: Request, random: Random): Request {
  const dimension = pick(Object.keys(DIMENSIONS), random);
  const change = pick(DIMENSIONS[dimension] ?? [], random);
  const title = `${request.title}: ${dimension} in`;
  if (request.body !== undefined && random() < 0.9) {
    const place = pick(placesIn(request.body), random);
    return { ...request, body: changed(request.body, place, change), title: `${title} ${place.join(".")}` };
  }
  const text = encodeURIComponent(textOf(change("a")).slice(0, 2000));
  const parameter = /(?<=\/)(a|[\da-f-]{36})(?=\/|$)/;
  if (parameter.test(request.path) && random() < 0.5)
    return { ...request, path: request.path.replace(parameter, text), title: `${title} the path` };
  const name = pick(["prefix", "filter", "per_page", "index", "recurse", "cas", "flags"], random);
  return { ...request, path: `${request.path}?wait=1ms&${name}=${text}`, title: `${title} ?${name}` };
}

/** For each list and map of a body the changes that make it longer and longer; for each map also a deep one. */
export function listLargest(body: unknown): ((request: Request) => Request)[][] {
  // The examples' lists have the key "0", and their maps the key "k".
  return placesIn(body).flatMap((way) => {
    const [place, key] = [way.slice(0, -1), way.at(-1)?.toLowerCase()];
    const apply = (what: string, change: (before: unknown) => unknown) => (request: Request) => ({
      ...request,
      body: changed(request.body, place, change),
      title: `${request.title}: ${what} in ${place.join(".")}`,
    });
    const long = COUNTS.map((count) => apply(`count ${count}`, (before) => grow(before, count)));
    if (key === "k") return [long, [apply("depth", () => ({ k: nested("[", "]", DEPTH) }))]];
    return key === "0" ? [long] : [];
  });
}

/** For each text of a body that names something, the changes to names that every JavaScript object already has. */
export function listInheritedNames(body: unknown): ((request: Request) => Request)[] {
  return placesIn(body)
    .filter((place) =>
      /(Name|Label|Service|Node|Datacenter|Kind|Type|Driver|Operand|Target|Status|Verb|^ID)$/.test(place.at(-1) ?? ""),
    )
    .flatMap((place) =>
      ["__proto__", "constructor"].map((name) => (request: Request) => ({
        ...request,
        body: changed(request.body, place, () => name),
        title: `${request.title}: ${name} in ${place.join(".")}`,
      })),
    );
}
