// Tags: guard, never-repeat
import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { withFakeNode } from "../../../../test/support/csi/fake-node.js";
import { capabilitiesOf, COMMAND_RIGHTS } from "../../src/command-rights.js";
import { commands } from "../../src/table.js";
import { newName } from "../destructive/objects.js";
import { Caller, type Stage } from "../flags/caller.js";
import { startStage, stopStage } from "../flags/stage.js";
import { CALLS } from "./calls.js";

const steppe = new Caller();
let stage: Stage;

beforeAll(async () => {
  stage = { ...(await startStage(steppe)), namespace: "team" };
  await steppe.ok("namespace apply team");
  await steppe.ok("operator recovery-key create recovery.key");
  process.env["NOMAD_NAMESPACE"] = "team";
});

afterAll(() => stopStage(stage));

function ruleOf(capability: string, namespace: string): string {
  const [scope, name] = capability.split(":");
  const list = `capabilities = ["${name ?? scope}"]`;
  if (name === undefined) return `namespace "${namespace}" { ${list} }`;
  if (scope === "variables") return `namespace "${namespace}" {\nvariables {\npath "*" { ${list} }\n}\n}`;
  if (scope === "nodepool") return `node_pool "*" { ${list} }`;
  return scope === "operator" && name.includes("-") ? `operator { ${list} }` : `${scope} { policy = "${name}" }`;
}

async function tokenWith(capabilities: readonly string[], namespace = "team"): Promise<string> {
  const flags = [];
  for (const capability of capabilities) {
    const name = newName("policy");
    writeFileSync("policy.hcl", ruleOf(capability, namespace));
    await steppe.ok(`acl policy apply ${name} policy.hcl`);
    flags.push(`-policy=${name}`);
  }
  return (await steppe.json(`acl token create ${flags.join(" ")}`)).SecretID;
}

const WITHOUT_CLUSTER = /^(context|tls|config|fmt|version|completion|host-agent)|(init|schema|generate|verify)$/;
const FOR_MANAGEMENT = /^(acl|cluster(?! health)|migrate|setup|system|operator raft|operator recovery-key)( |$)/;
const OTHERS = [
  // These show or do what the token's rights allow.
  "status",
  "cluster health",
  "namespace list",
  "namespace status",
  "event stream",
  "operator api",
  "operator debug",
  "login",
  "operator metrics",
  "ui",
  "operator consul-datacenter",
  "operator snapshot inspect",
  "backup env",
  "backup fetch-state",
  // These need the policy of compose.md, with which test/release/compose/daily-commands.test.ts runs them.
  "compose up",
  "compose run",
  "compose rollback",
  "registry login",
  // These need a management token.
  "backup restore-cluster",
  "namespace apply",
  "namespace delete",
  "eval delete",
  "node add",
  "node adopt",
  "operator snapshot restore",
];

test("every command has a row in command-rights.ts, or a reason to have none", () => {
  const unlisted = commands
    .map(({ name }) => name)
    .filter((name) => !capabilitiesOf(name) && !WITHOUT_CLUSTER.test(name) && !FOR_MANAGEMENT.test(name))
    .filter((name) => !/^(intention|mesh) /.test(name));
  expect(unlisted.sort()).toEqual([...OTHERS].sort());
});

const ROWS = COMMAND_RIGHTS.flatMap(({ capabilities, commands }) => commands.map((name) => ({ name, capabilities })));

test.each(ROWS)("$name works with $capabilities, and not with that in another namespace", async (row) => {
  const { name, capabilities } = row;
  const steps = async (): Promise<void> => {
    const call = (await CALLS[name]?.(stage)) ?? "";
    const { words, refusal } = typeof call === "string" ? { words: call, refusal: undefined } : call;
    // The test's tasks are not isolated.
    const needed = capabilities.includes("alloc-exec") ? [...capabilities, "alloc-node-exec"] : capabilities;
    const elsewhere = await tokenWith(
      ["list-jobs", ...needed.filter((one) => !/^(?!variables)\w+:/.test(one))],
      "default",
    );
    const refused = await steppe.run(`${name} -token=${elsewhere} ${words}`);
    // A list that the token may not see can be empty instead.
    if (refused.code === 0) expect(refused.out).toMatch(/^(No .* found|\[\])\n$/);
    else expect(refused.err).toContain("Permission denied");
    const line = `${name} -token=${await tokenWith(needed)} ${words}`;
    if (name === "monitor")
      await steppe.follows(`${line} -log-level=debug`, /\[/, () => stage.cluster.api.get("/v1/jobs"));
    else if (refusal !== undefined) await steppe.fails(line, refusal);
    else await steppe.ok(line, name === "job plan" ? 1 : 0);
    if (name === "node drain") await steppe.ok("node drain -disable node-2");
  };
  await (/^volume (detach|snapshot)/.test(name) ? withFakeNode(stage.cluster, steps) : steps());
});
