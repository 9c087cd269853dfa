import { expect, test } from "@jest/globals";

import { AccessList } from "../../src/acl/access-list.js";
import { changedMeanings } from "../../src/acl/changed-meanings.js";
import { parsePolicyRules } from "../../src/acl/policy-rules.js";

const namespace = (name: string, ...parts: string[]): string => `namespace "${name}" {\n${parts.join("\n")}\n}\n`;
const paths = (path: string, ...capabilities: string[]): string =>
  `variables {\n path "${path}" {\n capabilities = ${JSON.stringify(capabilities)}\n}\n}`;
const ALL = ["read", "write", "destroy"];
const DENY = 'policy = "deny"';
const compile = (...policies: string[]) => new AccessList(policies.map((text) => parsePolicyRules(text)));
const allowed = (list: AccessList, name: string) => ALL.filter((one) => list.variable(one, name, "nomad/jobs/db"));

test.each([
  ["every namespace", [namespace("*", paths("*", ...ALL)) + namespace("prod", DENY)]],
  ["every namespace, in another policy", [namespace("*", paths("*", ...ALL)), namespace("pro*", DENY)]],
  ["a longer path", [namespace("*", paths("nomad/jobs/*", ...ALL)) + namespace("prod", DENY, paths("*", "deny"))]],
  ["itself", [namespace("prod", paths("*", ...ALL)) + namespace("dev", paths("*", ...ALL)), namespace("prod", DENY)]],
])("a denied namespace denies its variables against a grant for %s", (_, policies) => {
  const list = compile(...policies);
  expect([allowed(list, "prod"), allowed(list, "dev")]).toEqual([[], ALL]);
  expect([list.someVariable("list", "prod"), list.knowsNamespace("prod")]).toEqual([false, false]);
});

test("a path that a namespace denies stays denied against a longer path of a wider rule", () => {
  const list = compile(namespace("*", paths("nomad/jobs/*", ...ALL)), namespace("prod", paths("*", "deny")));
  expect([allowed(list, "prod"), allowed(list, "dev")]).toEqual([[], ALL]);
});

test("a narrower rule lifts a wider deny, and a rule without paths leaves the variables to a wider one", () => {
  expect(allowed(compile(namespace("*", DENY), namespace("prod", paths("*", "read"))), "prod")).toEqual(["read"]);
  expect(allowed(compile(namespace("*", paths("*", ...ALL)), namespace("prod", 'policy = "read"')), "prod")).toEqual(
    ALL,
  );
});

test("a deny for a path without a name is refused", () => {
  const rules = namespace("prod", 'variables {\n path {\n capabilities = ["deny"]\n}\n}');
  expect(() => parsePolicyRules(rules)).toThrow('needs a name, as in path "*"');
});

/** As 0.2.0 has stored the policy `scale`. */
const OLD_SCALE = { Namespaces: [{ Name: "a", Policy: "scale", Capabilities: ["scale-job"], Variables: null }] };

test("a stored policy `scale` reads jobs, and Nomad's other rules are accepted", () => {
  expect(new AccessList([OLD_SCALE]).namespace("read-job", "a")).toBe(true);
  const list = compile(`${namespace("a", 'capabilities = ["cancel-deployment"]')}plugin { policy = "write" }`);
  expect(list.scope("plugin", "read")).toBe(true);
});

test("an upgrade names the policies whose meaning changes, and no others", () => {
  const texts = {
    wide: namespace("*", 'policy = "write"', paths("nomad/jobs/*", ...ALL)),
    denies: namespace("prod", DENY),
    path: namespace("stage", paths("*", "deny")),
    stops: namespace("a", 'capabilities = ["deregister-job"]'),
    purges: namespace("a", 'capabilities = ["purge-job"]'),
    submits: namespace("a", 'policy = "write"', 'capabilities = ["deregister-job", "purge-job"]'),
  };
  const policies = Object.entries(texts).map(([Name, text]) => ({ Name, RulesJSON: parsePolicyRules(text) }));
  const named = (list: object[]) => changedMeanings(list).map((line) => /"(\w+)"/.exec(line)[1]);
  expect(named([...policies, { Name: "scales", RulesJSON: OLD_SCALE }])).toEqual([
    "denies",
    "path",
    "stops",
    "purges",
    "scales",
  ]);
  expect(named(policies.slice(1, 3))).toEqual([]);
});
