import { expect, test } from "@jest/globals";

import { routesOf } from "../src/hooks/mesh/routing.js";

const Subsets = { v1: { Filter: "v1 in Service.Tags" }, calm: { OnlyPassing: true }, broken: { Filter: "v1 in" } };

/** Each route as its weight and its subsets, in the order of failover. */
function routes(resolvers: Record<string, object>, splitters: Record<string, object[]> = {}): string[] {
  const read = (kind: string, name: string) =>
    (kind === "service-resolver" ? resolvers[name] : splitters[name] && { Splits: splitters[name] }) ?? null;
  return routesOf("api", read).map(({ weight, subsets }) =>
    [weight, ...subsets.map((one) => `${one.service}[${one.filter}${one.onlyPassing ? "passing" : ""}]`)].join(" "),
  );
}

test.each<[string, Record<string, object>, string]>([
  ["no entry", {}, "1 api[]"],
  ["a default subset", { api: { Subsets, DefaultSubset: "v1" } }, "1 api[v1 in Service.Tags]"],
  ["a redirect", { api: { Redirect: { Service: "b", ServiceSubset: "calm" } }, b: { Subsets } }, "1 b[passing]"],
  ["a failover", { api: { Failover: { "*": { Targets: [{ Service: "b" }, { Peer: "p" }] } } } }, "1 api[] b[]"],
  ["a loop of redirects", { api: { Redirect: { Service: "b" } }, b: { Redirect: { Service: "api" } } }, "1 api[]"],
  ["an undefined subset", { api: { DefaultSubset: "constructor" } }, "1"],
  ["an invalid filter", { api: { Subsets, DefaultSubset: "broken" } }, "1"],
])("a resolver with %s", (_name, resolvers, route) => {
  expect(routes(resolvers)).toEqual([route]);
});

test("splitters nest, and a weight of 0 gets no calls", () => {
  const api = [{ Weight: 50, ServiceSubset: "v1" }, { Weight: 50, Service: "b" }, { Service: "never" }];
  const b = [{ Weight: 50 }, { Weight: 50, Service: "api" }];
  expect(routes({ api: { Subsets } }, { api, b })).toEqual(["0.5 api[v1 in Service.Tags]", "0.25 b[]", "0.25 api[]"]);
});
