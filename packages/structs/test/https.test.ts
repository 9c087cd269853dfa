import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { canonicalDomain, canonicalizeJob, domainProblem, domainsOf, routesOf, validateJob } from "../src/index.js";

function jobWith(service: object, group: object = {}, job: object = {}) {
  const Services = [{ Name: "web", PortLabel: "http", HTTPS: ["shop.example.com"], ...service }];
  const Networks = [{ DynamicPorts: [{ Label: "http" }] }];
  const Tasks = [{ Name: "t", Driver: "mock_driver" }];
  return canonicalizeJob({ ID: "shop", TaskGroups: [{ Name: "g", Networks, Services, Tasks, ...group }], ...job });
}

test("a domain is stored as DNS has it, and only once", () => {
  const job = jobWith({ HTTPS: ["Shop.Example.COM.", "shop.example.com", "Bücher.example", "xn--bcher-kva.example"] });
  expect(domainsOf(job)).toEqual(["shop.example.com", "xn--bcher-kva.example"]);
  expect(validateJob(job).errors).toEqual([]);
});

test("a path is a route of its domain", () => {
  const job = jobWith({
    HTTPS: ["Shop.Example./API/", "shop.example/api", "shop.example/", "shop.example/.well-known"],
  });
  expect(routesOf(job)).toEqual(["shop.example/api", "shop.example", "shop.example/.well-known"]);
  expect([domainsOf(job), validateJob(job).errors]).toEqual([["shop.example"], []]);
});

test.each([
  ["*.example.com", "wildcard"],
  ["192.0.2.1", "IP address"],
  ["0x7f.1", "IP address"],
  ["2001:db8::1", "IP address"],
  ["https://shop.example.com", "without a scheme"],
  ["shop.example.com:8000", "without a scheme, a port"],
  ["${NOMAD_JOB_ID}.example.com", "variable"],
  ["{env.HOME}.example.com", "is not a domain"],
  ["a_b.example.com", "is not a domain"],
  ["shop..example.com", "is not a domain"],
  ["-shop.example.com", "is not a domain"],
  [`${"a".repeat(64)}.example.com`, "is not a domain"],
  ...["/api/*", "/a/../b", "//", "/{env.A}", "/a?b", "/a%2fb", "/a".repeat(101)].map((path) => [
    `a.example${path}`,
    "plain prefix",
  ]),
  ["/api", "is not a domain"],
  ["", "is not a domain"],
  ["localhost", "full domain"],
])("%j is refused", (domain, reason) => {
  expect(validateJob(jobWith({ HTTPS: [domain] })).errors.join()).toContain(reason);
});

test.each([
  [{ PortLabel: "" }, {}, "set port"],
  [{ Address: "127.0.0.1" }, {}, "remove address"],
  [{ PortLabel: "4646" }, {}, "the label of a port"],
  [{ PortLabel: "4646", AddressMode: "alloc" }, {}, "the label of a port"],
  [{ PortLabel: "${meta.port}" }, {}, "without variables"],
  [{}, { Type: "batch" }, "a service or system job"],
])("a service with %j in a job with %j is refused", (service, job, reason) => {
  expect(validateJob(jobWith(service, {}, job)).errors.join()).toContain(reason);
});

test("a group with a network of its own can name a port by its number", () => {
  const job = jobWith({ PortLabel: "8000", AddressMode: "alloc" }, { Networks: [{ Mode: "cluster" }] });
  expect(validateJob(job).errors).toEqual([]);
});

test("the group gets a shutdown delay, unless it sets one", () => {
  const delays = [{}, { ShutdownDelay: 0 }].map((group) => jobWith({}, group).TaskGroups[0]?.ShutdownDelay);
  expect(delays).toEqual([5e9, 0]);
});

test("an accepted domain is safe in paths and placeholders, and stays the same when its job is sent back", async () => {
  const text = fc.string({ unit: fc.constantFrom(..."aZ09-..üß。{}/\\ %_\n") });
  await fc.assert(
    fc.property(text, (start) => {
      const domain = canonicalDomain(`${start}.example`);
      if (domainProblem(domain) !== undefined) return;
      expect(domain).toMatch(/^[a-z0-9]+([.-]+[a-z0-9]+)*$/);
      expect(canonicalDomain(domain)).toBe(domain);
    }),
  );
});
