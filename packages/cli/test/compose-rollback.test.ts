import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";
import { loadProject, translateProject } from "@steppe/compose";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { answeredCall } from "./answered-call.js";

const FILE = `name: shop
services:
  db: { image: "postgres:15", environment: { POSTGRES_PASSWORD: "\${INITIAL}" }, volumes: ["data:/var/lib/postgresql/data"] }
  web: { image: "app:\${TAG}", volumes: ["./assets:/assets:ro", "./config:/config:ro", "./start.sh:/start.sh:ro"], depends_on: [db] }
volumes: { data: {} }`;

const FIRST = { initial: "initial-value", inDirectory: "first-value", inScript: "first-value", login: "" };

function releaseOf({ initial, inDirectory, inScript, login }: typeof FIRST, Version: number) {
  const directory = mkdtempSync(join(tmpdir(), "shop-"));
  for (const name of ["assets", "config"]) mkdirSync(join(directory, name));
  for (let at = 0; at < 50; at++) writeFileSync(join(directory, `assets/${at}.txt`), "unchanged ".repeat(1000));
  writeFileSync(join(directory, "config/database.yml"), `password: ${inDirectory}\nlogin: ${login}\n`);
  writeFileSync(join(directory, "start.sh"), `#!/bin/sh\nAPI_KEY=${inScript} exec app\n`, { mode: 0o755 });
  const environment = { TAG: String(Version), INITIAL: initial };
  const loaded = loadProject({ content: FILE, file: "compose.yaml", directory, environment });
  const target = { namespace: "default", key: "key", nodeID: "n1", volumes: new Map(), allowsUnlimitedMemory: true };
  const { job, variables } = translateProject(loaded, directory, target).main!;
  return { job: { ...canonicalizeJob(decodeJob(job)), Version, JobModifyIndex: Version + 1, Stable: true }, variables };
}

/** Tries the rollback from the second release to the first, against an agent that has both. */
async function rollBack(
  second: Partial<typeof FIRST>,
  first: Partial<typeof FIRST> = {},
  flags: string[] = [],
  rows = {},
) {
  const releases = [releaseOf({ ...FIRST, ...second }, 1), releaseOf({ ...FIRST, ...first }, 0)];
  const Versions = releases.map(({ job }) => job);
  const responses = {
    "/v1/jobs": [Versions[0]],
    "/v1/job/shop": Versions[0],
    "/v1/job/shop/versions": { Versions },
    ...rows,
  };
  for (const { path, items } of releases.flatMap(({ variables }) => variables))
    responses[`/v1/var/${path}`] = { Items: items };
  let variableReads = 0;
  const agent: RequestListener = ({ url = "" }, response) => {
    if (url.startsWith("/v1/var/")) variableReads++;
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(responses[decodeURIComponent(url.replace(/\?.*/, ""))] ?? []));
  };
  const shown = await answeredCall(agent, ["compose", "rollback", "-p", "shop", "-dry-run", ...flags], 200);
  return { ...shown, variableReads };
}

test.each([
  [{ inDirectory: "second-value" }, {}, "old values: /config/database.yml\n"],
  [{ inScript: "second-value" }, {}, "old values: /start.sh\n"],
  [{ initial: "second-value" }, { login: "initial-value" }, "old values: /config/database.yml\ndb keeps"],
])("a rollback from %j is refused, and reads few of the unchanged files", async (second, first, text) => {
  const { code, out, err, variableReads } = await rollBack(second, first);
  expect([code, err]).toEqual([1, expect.stringContaining(`web would get ${text}`)]);
  expect(out + err).not.toMatch(/-value\b/);
  // The unchanged directory alone has more than ten variables.
  expect(variableReads).toBeLessThanOrEqual(4);
  for (const flag of ["-allow=old-values", "-keep=web"])
    expect((await rollBack(second, first, [flag])).err).not.toContain("would get");
});

test("a rollback of the image alone is not refused", async () => {
  expect(await rollBack({})).toMatchObject({ code: 0, out: expect.stringContaining("web returns") });
});

test("a database's new password needs a choice, because the old one may be in the image", async () => {
  const second = { initial: "second-value" };
  expect(await rollBack(second)).toMatchObject({ code: 1, err: expect.stringMatching(/db keeps .*POSTGRES_PASSWORD/) });
  expect(await rollBack(second, {}, ["-keep=db"])).toMatchObject({ code: 0 });
});

const VOLUME = { Name: "shop_data", NodeID: "n1", State: "ready" };
const OTHER_NODE = { "/v1/nodes": [{ ID: "n2", Name: "server-2" }] };

test.each([
  ["the list of nodes", { ...OTHER_NODE, "/v1/volumes": [VOLUME] }],
  ["a volume's state", { "/v1/volumes": [{ ...VOLUME, State: "unavailable" }] }],
])("a rollback is refused at once if %s shows that the storage's node was removed", async (_source, rows) => {
  const err = expect.stringMatching(/cannot start web: .*backup restore shop -node.*Nothing was changed/);
  expect(await rollBack({}, {}, [], rows)).toMatchObject({ code: 1, out: "", err });
});

test("a rollback is not refused once the volumes have left the removed node", async () => {
  const rows = { ...OTHER_NODE, "/v1/volumes": [{ ...VOLUME, NodeID: "n2", FormerNodeIDs: ["n1"] }] };
  expect(await rollBack({}, {}, [], rows)).toMatchObject({ code: 0 });
});
