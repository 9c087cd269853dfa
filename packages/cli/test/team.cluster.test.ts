// Tags: never-repeat
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { Caller } from "./flags/caller.js";

const environment = { ...process.env };
const directory = mkdtempSync(join(tmpdir(), "steppe-team-"));
const steppe = new Caller();
let cluster: Awaited<ReturnType<typeof createCluster>>;

function file(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

const job = file(
  "web.hcl",
  'job "web" {\ngroup "g" {\nnetwork {\nport "a" {}\nport "b" {}\n}\ntask "t" { driver = "mock_driver" }\n}\n}',
);

beforeAll(async () => {
  cluster = await createCluster({ servers: 1, nodes: 1, acl: true });
  Object.assign(process.env, { NOMAD_ADDR: cluster.address, NOMAD_TOKEN: cluster.token });
  await steppe.ok(
    `quota apply ${file("quota.hcl", 'name = "small"\nlimit {\nregion = "global"\nregion_limit { ports = 1 }\n}')}`,
  );
  await steppe.ok("namespace apply -quota small team");
  await steppe.ok(`acl policy apply team ${file("policy.hcl", 'namespace "team" { policy = "write" }')}`);
  const { SecretID } = JSON.parse(await steppe.ok("acl token create -json -policy team"));
  Object.assign(process.env, { NOMAD_TOKEN: SecretID, NOMAD_NAMESPACE: "team" });
});

afterAll(async () => {
  process.env = environment;
  await cluster?.stop();
});

test("a team validates a job file in the namespace in which it would run", async () => {
  expect(await steppe.ok(`job validate ${job}`)).toContain("successful");
});

test("job why names the quota that a job exceeds", async () => {
  await steppe.ok(`job run -detach ${job}`);
  expect(await steppe.ok("job why web")).toContain('Quota "small": ports exhausted (2 needed > 1 limit)');
});
