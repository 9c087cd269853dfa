import { describe, expect, test } from "@jest/globals";

import { RulePermissions } from "../../src/access/permissions.js";
import { parseRules } from "../../src/access/rules.js";

const rights = (...policies: string[]): RulePermissions => new RulePermissions(policies.flatMap(parseRules));

describe("rules", () => {
  test("in HCL and in JSON say the same", () => {
    const hcl = `key_prefix "a/" { policy = "list" }
      key "a/b" { policy = "deny" }
      service "web" {
        policy     = "write"
        intentions = "read"
      }
      operator = "read"`;
    const json = {
      key_prefix: { "a/": { policy: "list" } },
      key: { "a/b": { policy: "deny" } },
      service: { web: { policy: "write", intentions: "read" } },
      operator: "read",
    };
    const [fromHcl, fromJson] = [parseRules(hcl), parseRules(JSON.stringify(json))];
    expect(fromHcl).toHaveLength(4);
    expect(fromHcl).toEqual(expect.arrayContaining(fromJson));
    expect(parseRules("")).toEqual([]);
  });

  test.each([
    ['pony "x" { policy = "read" }', "invalid rule"],
    ['service "x" { policy = "list" }', "invalid service policy"],
    ['key "x" { polic = "read" }', "unknown key"],
    ['key "x" {}', "invalid key policy"],
    ["key {", ""],
  ])("%s is refused", (source, reason) => {
    expect(() => parseRules(source)).toThrow(reason);
  });
});

describe("rights", () => {
  test("the exact rule counts, else the longest prefix", () => {
    const granted = rights(
      `key_prefix "" { policy = "read" }
       key_prefix "a/" { policy = "write" }
       key_prefix "a/b/" { policy = "deny" }
       key "a/b/c" { policy = "read" }`,
    );
    const access = (name: string) => ["read", "write"].map((word) => granted.allows("key", word as "read", name));
    expect(access("x")).toEqual([true, false]);
    expect(access("a/x")).toEqual([true, true]);
    expect(access("a/b/x")).toEqual([false, false]);
    expect(access("a/b/c")).toEqual([true, false]);
    expect(granted.allows("service", "read", "x")).toBe(false);
  });

  test("of several policies deny beats write, which beats read", () => {
    const [read, write, deny] = ["read", "write", "deny"].map((word) => `node "n" { policy = "${word}" }`) as [
      ...[string, string, string],
    ];
    expect(rights(read, write).allows("node", "write", "n")).toBe(true);
    expect(rights(write, read).allows("node", "write", "n")).toBe(true);
    expect(rights(write, deny, read).allows("node", "read", "n")).toBe(false);
  });

  test("a service's intentions can be read unless its rule denies it, and changed only if the rule says so", () => {
    const access = (rule: string) =>
      (["read", "write"] as const).map((word) => rights(`service "db" {\n${rule}\n}`).allows("intention", word, "db"));
    expect(access('policy = "write"')).toEqual([true, false]);
    expect(access('policy = "deny"')).toEqual([false, false]);
    expect(access('policy = "write"\nintentions = "deny"')).toEqual([false, false]);
    expect(access('policy = "read"\nintentions = "write"')).toEqual([true, true]);
  });

  test("everything below a prefix needs a rule above it and none below that takes it away", () => {
    const all = 'key_prefix "a" { policy = "write" }';
    expect(rights(all).allowsPrefix("key", "write", "a/b")).toBe(true);
    expect(rights(all).allowsPrefix("key", "write", "")).toBe(false);
    expect(rights(all, 'key "a/b/c" { policy = "read" }').allowsPrefix("key", "write", "a/b")).toBe(false);
    expect(rights(all, 'key_prefix "a/b/" { policy = "deny" }').allowsPrefix("key", "write", "a/")).toBe(false);
    expect(rights('key "a/b" { policy = "write" }').allowsPrefix("key", "write", "a/b")).toBe(false);
  });
});
