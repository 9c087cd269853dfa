// Tags: never-repeat
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { createCluster } from "@steppe/testing";

import { Caller } from "./flags/caller.js";
import { call } from "./transcript.js";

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

// This test removes the only node, so it comes last.
test("a team that cannot read nodes learns from job stop when a lost copy's node has been removed", async () => {
  const task = 'task "t" {\ndriver = "mock_driver"\nconfig { run_for = "1h" }\n}';
  await steppe.ok(`job run -detach ${file("lost.hcl", `job "lost" {\n${task}\n}`)}`);
  const copy = (status: string) =>
    cluster.until(async () => {
      const all = JSON.parse(await steppe.ok("job allocs -json lost"));
      return all.find(({ ClientStatus }) => ClientStatus === status);
    });
  const { NodeID } = await copy("running");
  await cluster.nodes[0].stop();
  await cluster.clock.advance("2m");
  await copy("lost");
  expect((await call(["node", "status", NodeID], 160)).code).toBe(1);
  const stop = () => call(["job", "stop", "lost"], 160);
  const err = expect.not.stringContaining("Warning");
  expect(await stop()).toMatchObject({ code: 2, out: expect.stringContaining("may still run"), err });
  await cluster.api.put(`/v1/node/${NodeID}/purge`, {});
  expect(await stop()).toMatchObject({ code: 0, err });
});
