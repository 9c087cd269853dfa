import { type Endpoint, endpoints, methodsOf } from "@steppe/api";

import { consulEndpoints } from "../../../packages/consul/src/endpoints/index.js";
import { controllerEndpoints } from "../../../packages/controller/src/endpoints/index.js";
import { imageOf } from "../images/archives.js";
import type { Api } from "./site.js";

export interface Read {
  /** The API and the endpoint's name: `http getJob`. */
  readonly name: string;
  readonly api: Api;
  readonly endpoint: Endpoint;
  /** With a query, and with the names of `objects.ts` in angle brackets. */
  readonly url: string;
  readonly body: unknown;
}

type Rows<T> = readonly (readonly [RegExp, T])[];

/** What a path's parameters name, by API and path. The first row that matches counts; without one it is `x`. */
const PARAMETERS: Rows<string> = [
  [/^http .*\/runs/, "run"],
  [/^http \/v1\/(job|service)\//, "web"],
  [/^http .*pool\/:name\//, "default"],
  [/^http \/v1\/deployment/, "<deployment>"],
  [/^http \/v1\/evaluation/, "<evaluation>"],
  [/:id\/image/, "<storage>"],
  [/:id\/ingress/, "<storage>"],
  [/agent\/(health\/)?service/, "local"],
  [/^http \/v1\/node\/:/, "<node>"],
  [/^http .*\/(allocation|fs)\//, "<allocation>"],
  [/^http .*role\/:/, "<role>"],
  [/^http .*binding-rule/, "<rule>"],
  [/:accessor/, "<token>"],
  [/:table/, "policies"],
  [/scaling/, "<scaling>"],
  [/volume\/host/, "<volume>"],
  [/plugin/, "disks"],
  [/session\/info/, "<session>"],
  [/:state/, "any"],
  [/^consul .*policy\/:/, "<consulPolicy>"],
  [/^consul .*role\/:/, "<consulRole>"],
  [/^consul .*binding-rule/, "<consulRule>"],
  [/^consul \/v1\/acl/, "y"],
  [/\/query/, "<query>"],
  [/intentions\/:/, "<intention>"],
  [/gateway-services|\/config\//, "gate"],
  [/^controller \/host/, "<host>"],
  [/^controller \/engine_instance/, "<instance>"],
  [/^controller \/engine/, "<engine>"],
  [/^controller \/build/, "<build>"],
  [/^controller \/work/, "<work>"],
];

/** A path is read once with each of its queries. */
const QUERIES: Rows<string[]> = [
  [/submission/, ["version=0"]],
  [/runs\/output/, ["run=<run>"]],
  [/fs\/logs/, ["task=t&type=stdout"]],
  [/fs\/(cat|readat|stat|stream)/, ["path=alloc/logs/t.stdout.0&offset=0&limit=2"]],
  [/^http .*client\/\w+$/, ["node_id=<node>"]],
  [/^http .*agent\/(host|monitor)$/, ["node_id=<node>", "server_id=us-1.us"]],
  [/\/volumes$/, ["type=host", "type=csi"]],
  [/volumes\/(external|snapshot)/, ["plugin_id=disks"]],
  [/plugins/, ["type=csi"]],
  [/rebalance/, ["job=web"]],
  [/v1\/jobs$/, ["", "counts=true"]],
  [/evaluation\/:id$/, ["", "related=true"]],
  [/\/kv\/$/, ["recurse", "keys"]],
  [/intentions\/match/, ["by=destination&name=x"]],
  [/intentions\/(check|exact)/, ["source=y&destination=x"]],
  [/steppe\/instances/, ["service=x"]],
];

const BODIES: Rows<unknown> = [
  [/fuzzy/, { Text: "web", Context: "all" }],
  [/search/, { Prefix: "web", Context: "all" }],
  [/statuses/, { Jobs: [{ ID: "web", Namespace: "default" }] }],
];

const TABLES: Record<Api, Record<string, Endpoint>> = {
  http: endpoints,
  consul: consulEndpoints,
  controller: controllerEndpoints,
};

/** Every supported endpoint of the three APIs that is a GET or of the kind `read`. */
export const READS: readonly Read[] = (Object.keys(TABLES) as Api[]).flatMap((api) =>
  Object.entries(TABLES[api]).flatMap(([name, endpoint]) => {
    const isGet = methodsOf(endpoint).includes("GET");
    if (endpoint.reason !== undefined || !(isGet || endpoint.kind === "read")) return [];
    const find = <T>(rows: Rows<T>): T | undefined =>
      rows.find(([pattern]) => pattern.test(`${api} ${endpoint.path}`))?.[1];
    const path = endpoint.path
      .replace(":kind", "ingress-gateway")
      .replace(/:digest|:blob/g, encodeURIComponent(imageOf().digest))
      .replace(/:\w+\+?/g, find(PARAMETERS) ?? "x");
    const read = { name: `${api} ${name}`, api, endpoint, body: isGet ? undefined : find(BODIES) };
    return (find(QUERIES) ?? [""]).map((query) => ({ ...read, url: `${path}?${query}` }));
  }),
);
