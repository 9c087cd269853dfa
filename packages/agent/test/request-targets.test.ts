import { describe, expect, test } from "@jest/globals";
import { type Endpoint, methodsOf } from "@steppe/api";
import { type Dialect, emptyResponse, makeRequest, nomadDialect, openAccess, Pipeline } from "@steppe/pipeline";

import { consulDialect } from "../../consul/src/dialect.js";
import { controllerDialect } from "../../controller/src/dialect.js";
import { TestServer } from "../../nomad/test/handlers/fixture.js";

/** `query`, the top level of the `body`, or the `object` (job or volume) in the body. */
type Place = "query" | "body" | "object";
type Orders = readonly (readonly [names: string, order: readonly Place[]])[];

// What Nomad 1.11.3 and Consul 1.7.3 did with such requests. CSI follows host volumes, and was not compared. All other
// endpoints read the query only.
const NAMESPACE_ORDERS: Orders = [
  ["registerJob updateJob planJob", ["query", "body", "object"]],
  ["validateJob createHostVolume registerHostVolume", ["object", "query", "body"]],
  ["evaluateJob dispatchJob revertJob setJobStability search fuzzySearch", ["query", "body"]],
  ["putVariable createEngine", ["body", "query"]],
  ["registerCSIVolumes changeCSIVolume createCSIVolume", ["object", "query", "body"]],
  ["createVolumeSnapshots", ["query", "body"]],
];
const REGION_ORDERS: Orders = [
  ["registerJob updateJob planJob", ["body", "query", "object"]],
  ["createIntroductionToken logIn getOidcAuthUrl completeOidcAuth registerEntity deregisterEntity", ["body", "query"]],
  ["validateJob evaluateJob dispatchJob revertJob setJobStability search fuzzySearch", ["query", "body"]],
  ["createHostVolume registerHostVolume setNodeEligibility deleteEvaluations exchangeOneTimeToken", ["query", "body"]],
  ["pauseDeployment promoteDeployment setDeploymentHealth unblockDeployment updateCoordinate", ["query", "body"]],
  ["registerCSIVolumes changeCSIVolume createCSIVolume createVolumeSnapshots", ["query", "body"]],
];
const orderOf = (orders: Orders, name: string): readonly Place[] =>
  orders.find(([names]) => names.split(" ").includes(name))?.[1] ?? ["query"];

const PLACES: readonly Place[] = ["query", "body", "object"];
const SUBSETS = [0, 1, 2, 3, 4, 5, 6, 7].map((bits) => PLACES.filter((_, bit) => bits & (1 << bit)));

/** Sends a request through a pipeline whose handlers and access control only record what they are given. */
async function send(dialect: Dialect, name: string, endpoint: Endpoint, query: string, body: object) {
  const seen: { authorized?: string; handled?: string; id?: string | undefined; region?: string } = {};
  const handler = (...parameters: { namespace?: string; params?: Record<string, string> }[]) => {
    const { namespace = "", params } = parameters[1] ?? {};
    Object.assign(seen, { handled: namespace, id: params?.["id"] });
    return endpoint.kind === "stream" ? emptyResponse(200) : { data: {}, index: 1 };
  };
  const pipeline = new Pipeline({
    context,
    dialect: { ...dialect, endpoints: [[name, endpoint]] },
    handlers: { [name]: handler },
    access: { ...openAccess, authorize: (_identity, _endpoint, namespace) => void (seen.authorized = namespace) },
    callLeader: () => Promise.reject(new Error("this server leads")),
    forwardToRegion: (_request, region) => {
      seen.region = region;
      return Promise.resolve(emptyResponse(200));
    },
  });
  const url = `${endpoint.path.replace(/:\w+\+?/g, "path")}?${query}`;
  const [method = ""] = methodsOf(endpoint);
  const { status } = await pipeline.handle(makeRequest({ method, url, body: Buffer.from(JSON.stringify(body)) }));
  return { ...seen, status };
}

const { context } = new TestServer();

/** A request whose places each hold their own name. */
function naming(places: readonly Place[], parameter: string, field: string): [query: string, body: object] {
  const object = places.includes("object") ? { [field]: "object" } : {};
  const body = { Job: object, Volume: object, Volumes: [object], ...(places.includes("body") && { [field]: "body" }) };
  return [places.includes("query") ? `${parameter}=query` : "", body];
}

const APIS = [
  ["Nomad", nomadDialect, "Region"],
  ["Consul", consulDialect(false), "Datacenter"],
  ["Controller", controllerDialect, "region"],
] as const;

describe.each(APIS)("every write and every read with a body of the %s API", (api, dialect, regionField) => {
  const rows = dialect.endpoints.filter(([, row]) => row.kind !== "unsupported" && row.method !== "GET");

  test("is authorized for the namespace that its handler gets, which is the one that Nomad takes", async () => {
    expect(rows.length).toBeGreaterThan(40);
    for (const [name, endpoint] of rows)
      for (const places of SUBSETS) {
        const order = api === "Consul" ? [] : orderOf(NAMESPACE_ORDERS, name);
        const expected = order.find((place) => places.includes(place)) ?? "default";
        const { authorized, handled } = await send(
          dialect,
          name,
          endpoint,
          ...naming(places, "namespace", "Namespace"),
        );
        expect([name, places, authorized, handled]).toEqual([name, places, expected, expected]);
      }
  });

  test("goes to the region that Nomad or Consul takes", async () => {
    for (const [name, endpoint] of rows)
      for (const places of SUBSETS) {
        const order = (endpoint.regional ?? true) !== true ? [] : orderOf(REGION_ORDERS, name);
        const expected = order.find((place) => places.includes(place));
        const { region } = await send(dialect, name, endpoint, ...naming(places, dialect.regionParameter, regionField));
        expect([name, places, region]).toEqual([name, places, expected]);
      }
  });
});

describe("in Nomad's API", () => {
  const rows = Object.fromEntries(nomadDialect.endpoints);
  const ask = (name: string, query: string, body: object) => send(nomadDialect, name, rows[name]!, query, body);

  test("the body replaces the ID in the path for a node's eligibility only", async () => {
    const body = { ID: "body", NodeID: "body", JobID: "body", DeploymentID: "body", AllocID: "body" };
    for (const [name, { method, kind, path }] of nomadDialect.endpoints) {
      if (method === "GET" || kind === "unsupported" || !path.includes(":id")) continue;
      expect([name, (await ask(name, "", body)).id]).toEqual([name, name === "setNodeEligibility" ? "body" : "path"]);
    }
  });

  test("a node's metadata and identity take the node from the query or the body", async () => {
    expect((await ask("setNodeMetadata", "node_id=query", { NodeID: "body" })).id).toBe("query");
    expect((await ask("setNodeMetadata", "", { NodeID: "body" })).id).toBe("body");
    expect((await ask("renewNodeIdentity", "node_id=query", { NodeID: "body" })).id).toBe("body");
    expect((await ask("renewNodeIdentity", "node_id=query", {})).id).toBe("query");
  });

  test("keys match in any case, empty values name nothing, and other types are refused", async () => {
    expect((await ask("putVariable", "namespace=query", { nameSPACE: "body" })).handled).toBe("body");
    for (const Namespace of ["", null])
      expect((await ask("putVariable", "namespace=query", { Namespace })).handled).toBe("query");
    for (const Namespace of [7, ["team"], {}])
      expect(await ask("putVariable", "", { Namespace })).toEqual({ status: 400 });
  });
});

test.each(["utf8", "utf16le"] as const)(
  "a registration in %s is forwarded unchanged to its region",
  async (encoding) => {
    const body = Buffer.from('\uFEFF{"Node": "n2", "datacenter": "eu"}\r\n', encoding);
    const forwarded: unknown[] = [];
    const pipeline = new Pipeline({
      context,
      dialect: consulDialect(false),
      handlers: {},
      callLeader: () => Promise.reject(new Error("this server leads")),
      forwardToRegion: async (request, region) => {
        forwarded.push(region, request.query.text, await request.readBody());
        return emptyResponse(200);
      },
    });
    await pipeline.handle(makeRequest({ method: "PUT", url: "/v1/catalog/register?dc=us", body }));
    // Without `dc`, or a server of an earlier version would send it on to that region.
    expect(forwarded).toEqual(["eu", "", body]);
  },
);
