import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import * as path from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { until } from "../../../test/support/until.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { artifactsHook } from "../src/hooks/artifacts/hook.js";
import { ImagePulls } from "../src/http/image-pulls.js";
import { removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

const requested: string[] = [];
const server = createServer(({ url = "" }, response) => {
  requested.push(url);
  if (url.startsWith("/endless")) response.write("the beginning");
  else response.writeHead(url.startsWith("/missing") ? 404 : 200).end("content");
});
beforeAll(() => once(server.listen(0, "127.0.0.1"), "listening"));
afterAll(async () => {
  server.closeAllConnections();
  await Promise.all([once(server.close(), "close"), removeTemporaryDirectories()]);
});

/** A node whose driver reports the content of the task's `file` as the image's ID. */
async function startNode({ file = "local/app", config = {} } = {}) {
  requested.length = 0;
  const [allocationsDirectory, clock] = [await temporaryDirectory(), new ManualClock()];
  const pullImage = async (_pull, _signal, { directories, fetch }) => {
    await fetch(path.join(directories.task, file));
    return { ID: readFileSync(path.join(directories.task, file), "utf8") };
  };
  const hook = artifactsHook({ allocationsDirectory, config: { disk_min_free_mb: 0, ...config }, clock });
  const pulls = new ImagePulls(new Map([["docker", { pullImage }]]), clock, [hook]);
  const pull = async (artifacts: object[], more = {}, signal?: AbortSignal) => {
    const Artifacts = artifacts.map(({ at, ...rest }) => ({
      GetterSource: `http://127.0.0.1:${server.address().port}${at}`,
      ...rest,
    }));
    const body = JSON.stringify({ Image: "app", Namespace: "team", Archive: { Artifacts, ...more } });
    return JSON.parse(String((await pulls.serve({ readBody: () => Promise.resolve(Buffer.from(body)), signal })).body));
  };
  return { pull, hook, clock, left: () => readdirSync(allocationsDirectory) };
}

test.each([
  [{ at: "/app" }],
  [{ at: "/app", RelativeDest: "/local" }],
  [{ at: "/other", RelativeDest: "local/app", GetterMode: "file" }],
])("of all artifacts only %j is downloaded, and it is deleted after the load", async (artifact) => {
  const { pull, left } = await startNode();
  const others = ["local/models", "secrets/"].map((RelativeDest) => ({ at: "/missing", RelativeDest }));
  expect(await pull([...others, artifact])).toEqual({ Status: "present", Image: { ID: "content" } });
  expect([requested, left()]).toEqual([[artifact.at], []]);
});

test.each([
  [
    "is not on its server",
    { at: "/missing?token=hunter2" },
    { HasOtherSource: true },
    {},
    /\/missing: the server answers 404$/,
  ],
  ["has another name", { at: "/other" }, {}, {}, /no artifact has app/],
  ["has another checksum", { at: `/app?checksum=md5:${"0".repeat(32)}` }, {}, {}, /checksum/],
  ["exceeds the node's limit", { at: "/app" }, {}, { artifact: { http_max_size: "3B" } }, /larger than 3 bytes/],
  [
    "is out of the namespace's reach",
    { at: "/app" },
    { ConfinedFrom: "10.232.0.0/14" },
    {},
    /namespace "team" forbids/,
  ],
])("a pull fails if the archive %s", async (_, artifact, more, config, reason) => {
  const { pull, left } = await startNode({ config });
  expect([await pull([artifact], more), left()]).toEqual([
    { Status: "failed", Error: expect.stringMatching(reason) },
    [],
  ]);
});

test.each([
  ["may come from elsewhere", {}, [], { HasOtherSource: true }],
  ["is among the task's secrets", { file: "secrets/app" }, [{ at: "/app", RelativeDest: "secrets/" }], {}],
  ["is in a repository", {}, [{ GetterSource: "git::http://127.0.0.1:1/app" }], {}],
  ["would take room that the node keeps free", { config: { disk_min_free_mb: 2 ** 30 } }, [{ at: "/app" }], {}],
])("nothing is downloaded or judged if the archive %s", async (_, options, artifacts, more) => {
  const { pull, left } = await startNode(options);
  expect([await pull(artifacts, more), requested, left()]).toEqual([{ Status: "unknown" }, [], []]);
});

test("a download outlasts a sweep, and is stopped and deleted when the leader no longer waits for it", async () => {
  const { pull, hook, clock, left } = await startNode();
  expect(await pull([{ at: "/endless" }], {}, AbortSignal.abort())).toEqual({ Status: "pulling" });
  await until(() => requested.length === 1, "the download");
  await hook.sweep(() => false);
  expect(left()).toHaveLength(1);
  await clock.advance(30_000);
  await until(() => left().length === 0, "its removal");
});
