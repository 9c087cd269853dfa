import { until } from "../../until.js";
import type { Scenario } from "../scenario.js";
import type { Target } from "../target.js";

/** Whether a write is accepted. Consul reports many mistakes of a client with 500, where Steppe uses 4xx. */
const accepts = async (target: Target, line: string, body?: unknown): Promise<boolean> =>
  (await target.text(line, body)).startsWith("200");

export const CONSUL_SCENARIOS: readonly Scenario[] = [
  {
    name: "a separator lists one level of keys",
    async run(target) {
      for (const key of ["tree/a", "tree/b/1", "tree/b/2"]) await target.json(`PUT /v1/kv/${key}`, "x");
      return target.json("GET /v1/kv/tree/?keys&separator=/");
    },
    expected: ["tree/a", "tree/b/"],
  },
  {
    name: "a lock has one holder, and passes on after its release",
    async run(target) {
      const createSession = async () => (await target.json<{ ID: string }>("PUT /v1/session/create", {})).ID;
      const [first, second] = [await createSession(), await createSession()];
      const outcomes = [];
      for (const query of [`acquire=${first}`, `acquire=${second}`, `release=${first}`, `acquire=${second}`])
        outcomes.push(await target.json(`PUT /v1/kv/lock?${query}`, "x"));
      return [outcomes, (await target.json<{ LockIndex: number }[]>("GET /v1/kv/lock"))[0]?.LockIndex];
    },
    expected: [[true, false, true, true], 2],
  },
  {
    name: "a transaction with a failed check writes nothing",
    async run(target) {
      const set = { KV: { Verb: "set", Key: "txn", Value: btoa("x") } };
      const { status } = await target.request("PUT /v1/txn", [set, { KV: { Verb: "get", Key: "absent" } }]);
      return [status, await target.text("GET /v1/kv/txn")];
    },
    expected: [409, "404"],
  },
  {
    name: "the keys without a slash redirect to the keys",
    async run(target) {
      const response = await fetch(`${target.address}/v1/kv?recurse`, { redirect: "manual" });
      await response.text();
      return [response.status, response.headers.get("location")];
    },
    expected: [301, "/v1/kv/?recurse"],
  },
  {
    name: "weights without Passing are the default in the catalog, and refused by an agent",
    async run(target) {
      const outcomes = [];
      for (const Weights of [{ Passing: 0, Warning: 0 }, { Warning: 5 }, { Passing: 3 }]) {
        const Service = { Service: "weighed", Weights };
        await target.json("PUT /v1/catalog/register", { Node: "scales", Address: "127.0.0.9", Service });
        const [{ ServiceWeights }] = await target.json<{ ServiceWeights: object }[]>("GET /v1/catalog/service/weighed");
        outcomes.push([
          ServiceWeights,
          await accepts(target, "PUT /v1/agent/service/register", { Name: "w", Weights }),
        ]);
      }
      return outcomes;
    },
    expected: [
      [{ Passing: 1, Warning: 1 }, false],
      [{ Passing: 1, Warning: 1 }, false],
      [{ Passing: 3, Warning: 0 }, true],
    ],
  },
  {
    name: "an agent skips an empty check, and refuses one of two types",
    async run(target) {
      const outcomes = [];
      const both = [{ TCP: "127.0.0.1:1", Interval: "10s" }, { Interval: "10s" }, { AliasService: "a" }];
      for (const Check of [{}, { Name: "no type" }, ...both.map((check) => ({ ...check, TTL: "15s" }))])
        outcomes.push(await accepts(target, "PUT /v1/agent/service/register", { Name: "unchecked", Check }));
      return [outcomes, await target.json("GET /v1/agent/checks?filter=ServiceID==unchecked")];
    },
    expected: [[true, false, false, false, false], {}],
  },
  {
    name: "an agent tags the IP address of a service with its family",
    async run(target) {
      const tagged_addresses = { wan_ipv4: { address: "127.0.0.7", port: 1 } };
      await target.text("PUT /v1/agent/service/register", {
        Name: "ip",
        Address: "127.0.0.8",
        Port: 2,
        tagged_addresses,
      });
      return (await target.json<{ TaggedAddresses: object }>("GET /v1/agent/service/ip")).TaggedAddresses;
    },
    expected: { lan_ipv4: { Address: "127.0.0.8", Port: 2 }, wan_ipv4: { Address: "127.0.0.7", Port: 1 } },
  },
  {
    name: "an expired TTL check keeps its last output",
    async run(target) {
      await target.text("PUT /v1/agent/service/register", { Name: "brief", Check: { CheckID: "ttl", TTL: "100ms" } });
      await target.text("PUT /v1/agent/check/pass/ttl?note=fine");
      return until(async () => {
        const { ttl } = await target.json<Record<string, { Status: string; Output: string }>>("GET /v1/agent/checks");
        return ttl.Status === "critical" && ttl.Output;
      }, "the expiry");
    },
    expected: "TTL expired (last output before timeout follows): fine",
  },
  {
    name: "a node is found by its ID, and its name is reserved while it is healthy",
    async run(target) {
      const [first, second] = ["1", "2"].map((last) => `50e4a748-2192-161a-0510-9bf59fe950b${last}`);
      const register = (ID: string, Node: string, Status: string) =>
        accepts(target, "PUT /v1/catalog/register", {
          ID,
          Node,
          Address: "127.0.0.9",
          Check: { Name: "serfHealth", Status },
        });
      const set = { Node: { Verb: "set", Node: { ID: second, Node: "taken", Address: "127.0.0.9" } } };
      return [
        await register(first, "taken", "passing"),
        (await target.json<{ Node: { Node: string } }>(`GET /v1/catalog/node/${first}`)).Node.Node,
        await register(second, "TAKEN", "passing"),
        await accepts(target, "PUT /v1/txn", [set]),
        await accepts(target, "PUT /v1/catalog/register", {
          Node: "taken",
          SkipNodeUpdate: true,
          Service: { Service: "s" },
        }),
        await register(first, "taken", "critical"),
        await register(second, "taken", "passing"),
      ];
    },
    expected: [true, "taken", false, false, true, true, true],
  },
  {
    name: "a configuration entry has canonical keys and values, and no unknown ones",
    async run(target) {
      await target.json("PUT /v1/config", { kind: "service-defaults", name: "routed", protocol: "HTTP" });
      const routes = [{ match: { http: { path_prefix: "/a" } }, destination: { request_timeout: "1000ms" } }];
      await target.json("PUT /v1/config", { kind: "service-router", name: "routed", routes });
      const { Protocol, MeshGateway, Expose } = await target.json<Record<string, unknown>>(
        "GET /v1/config/service-defaults/routed",
      );
      const { Routes } = await target.json<{ Routes: object }>("GET /v1/config/service-router/routed");
      const misspelt = await target.text("PUT /v1/config", { Kind: "service-defaults", Name: "x", Protocl: "http" });
      return [Protocol, MeshGateway, Expose, Routes, /^400 [^]*invalid config key "Protocl"/.test(misspelt)];
    },
    expected: [
      "http",
      {},
      {},
      [{ Match: { HTTP: { PathPrefix: "/a" } }, Destination: { RequestTimeout: "1s" } }],
      true,
    ],
  },
  {
    name: "an agent lists the events that matched it when they were fired",
    async run(target) {
      const fire = (query: string) => accepts(target, `PUT /v1/event/fire/filtered?${query}`, query);
      const list = async () =>
        (await target.json<{ Payload: string }[]>("GET /v1/event/list?name=filtered")).map(({ Payload }) =>
          atob(Payload),
        );
      await target.text("PUT /v1/agent/service/register", { Name: "listener", Tags: ["blue"] });
      const refused = [
        await fire("tag=blue"),
        await fire("node=("),
        await fire("service=("),
        await fire("service=a&tag=("),
      ];
      for (const query of ["node=^$", "service=later", "service=listener&tag=red", "service=isten&tag=^b", "node=."])
        await fire(query);
      await until(async () => (await list()).includes("node=."), "the last event");
      await target.text("PUT /v1/agent/service/register", { Name: "later" });
      return [refused, await list()];
    },
    expected: [
      [false, false, false, false],
      ["service=isten&tag=^b", "node=."],
    ],
  },
];
