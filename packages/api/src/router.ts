import { assert } from "@steppe/shared";

import { type Endpoint, methodsOf } from "./endpoint.js";

/** The endpoints of one path, by method. */
export interface Route {
  readonly methods: ReadonlyMap<string, RouteEndpoint>;
  /** The methods, for the header `Allow`. */
  readonly allow: string;
  readonly wrongMethodStatus: number;
}

export interface RouteEndpoint {
  readonly name: string;
  readonly endpoint: Endpoint;
}

export interface Match {
  readonly route: Route;
  readonly params: Readonly<Record<string, string>>;
}

const NO_PARAMS: Readonly<Record<string, string>> = Object.freeze({});

interface MutableRoute extends Route {
  readonly methods: Map<string, RouteEndpoint>;
  allow: string;
  wrongMethodStatus: number;
}

/** A node of the routing tree. A segment matches a literal child first, then the parameter, then the greedy one. */
interface Node {
  readonly literals: Map<string, Node>;
  param: { readonly name: string; readonly node: Node } | undefined;
  greedy: Greedy | undefined;
  route: MutableRoute | undefined;
}

/** A parameter that matches all segments up to the longest declared suffix, or to the end of the path. */
interface Greedy {
  readonly name: string;
  /** The suffixes by their last segment, longest first. `plain` is the route without a suffix. */
  readonly suffixes: Map<string, Suffix[]>;
  plain: MutableRoute | undefined;
}

interface Suffix {
  readonly segments: readonly string[];
  readonly route: MutableRoute;
}

/**
 * Finds the endpoints of a path. A lookup is one map access for paths without parameters, and a tree walk for the
 * others. Express would try 150 regular expressions in sequence, and supports neither 405 nor `Allow`.
 */
export class Router {
  readonly #exact = new Map<string, Match>();
  readonly #root: Node = makeNode();

  constructor(entries: readonly (readonly [string, Endpoint])[]) {
    for (const [name, endpoint] of entries) this.#add(name, endpoint);
  }

  /** `path` is percent-encoded and has no query. Returns undefined if no route matches. */
  match(path: string): Match | undefined {
    return this.#exact.get(path) ?? this.#walk(path);
  }

  #add(name: string, endpoint: Endpoint): void {
    const segments = endpoint.path.slice(1).split("/");
    const route = this.#routeOf(segments);
    for (const method of methodsOf(endpoint)) {
      assert(!route.methods.has(method), `two endpoints for ${method} ${endpoint.path}`);
      route.methods.set(method, { name, endpoint });
    }
    route.allow = [...route.methods.keys()].join(", ");
    route.wrongMethodStatus = endpoint.wrongMethodStatus ?? route.wrongMethodStatus;
    if (!endpoint.path.includes(":")) this.#exact.set(endpoint.path, { route, params: NO_PARAMS });
  }

  #routeOf(segments: readonly string[]): MutableRoute {
    let node = this.#root;
    for (const [position, segment] of segments.entries()) {
      if (segment.endsWith("+")) {
        node.greedy ??= { name: segment.slice(1, -1), suffixes: new Map(), plain: undefined };
        return suffixRoute(node.greedy, segments.slice(position + 1));
      }
      node = segment.startsWith(":") ? paramChild(node, segment.slice(1)) : literalChild(node, segment);
    }
    return (node.route ??= makeRoute());
  }

  #walk(path: string): Match | undefined {
    const segments = splitPath(path);
    const params: Record<string, string> = {};
    let node = this.#root;
    let greedy: Greedy | undefined;
    let greedyFrom = 0;
    for (let position = 1; position < segments.length; position++) {
      const segment = segments[position] ?? "";
      if (node.greedy !== undefined) {
        greedy = node.greedy;
        greedyFrom = position;
      }
      const literal = node.literals.get(segment);
      if (literal !== undefined) node = literal;
      // An empty last segment matches too, so that the handler can report the missing name.
      else if (node.param !== undefined && (segment !== "" || position === segments.length - 1)) {
        params[node.param.name] = decodeSegment(segment);
        node = node.param.node;
      } else return greedy && matchGreedy(greedy, path, segments, greedyFrom, params);
    }
    if (node.route !== undefined) return { route: node.route, params };
    return greedy && matchGreedy(greedy, path, segments, greedyFrom, params);
  }
}

/** The same as `path.split("/")`, for which V8 may intern every segment. That took 5% of the time of a read. */
function splitPath(path: string): string[] {
  const segments: string[] = [];
  let start = 0;
  for (let end = path.indexOf("/"); end >= 0; end = path.indexOf("/", start)) {
    segments.push(path.slice(start, end));
    start = end + 1;
  }
  segments.push(path.slice(start));
  return segments;
}

function matchGreedy(
  greedy: Greedy,
  path: string,
  segments: readonly string[],
  from: number,
  params: Record<string, string>,
): Match | undefined {
  const last = segments.at(-1) ?? "";
  for (const suffix of greedy.suffixes.get(last) ?? []) {
    const end = segments.length - suffix.segments.length;
    if (end > from && suffixMatches(suffix, segments, end, params)) {
      params[greedy.name] = joinSegments(segments, from, end);
      return { route: suffix.route, params };
    }
  }
  if (greedy.plain === undefined) return undefined;
  const value = path.includes("%") ? joinSegments(segments, from, segments.length) : restOf(path, segments, from);
  if (value === "") return undefined;
  params[greedy.name] = value;
  return { route: greedy.plain, params };
}

function suffixMatches(
  suffix: Suffix,
  segments: readonly string[],
  at: number,
  params: Record<string, string>,
): boolean {
  for (const [offset, expected] of suffix.segments.entries()) {
    const segment = segments[at + offset] ?? "";
    if (!expected.startsWith(":")) {
      if (expected !== segment) return false;
    } else if (segment === "") return false;
    else params[expected.slice(1)] = decodeSegment(segment);
  }
  return true;
}

/** The path from a segment on, as it was sent. */
function restOf(path: string, segments: readonly string[], from: number): string {
  let start = from;
  for (let position = 0; position < from; position++) start += segments[position]?.length ?? 0;
  return path.slice(start);
}

function joinSegments(segments: readonly string[], from: number, end: number): string {
  if (end - from === 1) return decodeSegment(segments[from] ?? "");
  return segments.slice(from, end).map(decodeSegment).join("/");
}

/**
 * A segment that cannot be decoded is used as it is. It names nothing that exists, so the handler responds with 404.
 */
function decodeSegment(segment: string): string {
  if (!segment.includes("%")) return segment;
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

function literalChild(node: Node, segment: string): Node {
  let child = node.literals.get(segment);
  if (child === undefined) node.literals.set(segment, (child = makeNode()));
  return child;
}

function paramChild(node: Node, name: string): Node {
  node.param ??= { name, node: makeNode() };
  assert(node.param.name === name, `one place in a path is called both :${node.param.name} and :${name}`);
  return node.param.node;
}

function suffixRoute(greedy: Greedy, segments: readonly string[]): MutableRoute {
  if (segments.length === 0) return (greedy.plain ??= makeRoute());
  const last = segments.at(-1) ?? "";
  assert(!last.startsWith(":"), "the last segment after a greedy parameter must be literal");
  const list = greedy.suffixes.get(last) ?? [];
  greedy.suffixes.set(last, list);
  const known = list.find((suffix) => suffix.segments.join("/") === segments.join("/"));
  if (known !== undefined) return known.route;
  const route = makeRoute();
  list.push({ segments, route });
  list.sort((a, b) => b.segments.length - a.segments.length);
  return route;
}

function makeNode(): Node {
  return { literals: new Map(), param: undefined, greedy: undefined, route: undefined };
}

function makeRoute(): MutableRoute {
  return { methods: new Map(), allow: "", wrongMethodStatus: 405 };
}
