// Tags: never-repeat
import { existsSync, readdirSync, rmSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { gzipSync } from "node:zlib";

import { afterAll, beforeAll, expect, jest, test } from "@jest/globals";
import { type Cluster, createCluster } from "@steppe/testing";

import { BlobFiles } from "../../../packages/server-context/src/images/blob-files.js";
import { digestOf, imageOf, layerOf, type TestImage } from "../../support/images/archives.js";
import { jsonOf, until } from "../../support/until.js";

const IMAGE = imageOf(layerOf("base", 3_000_000), layerOf("code"));
let cluster: Cluster;
let directories: string[];

/** Through the node agent, which forwards to a server. */
const send = (method: string, path: string, body?: object, token = cluster.token!): Promise<Response> =>
  fetch(`${cluster.nodes[0].address}/v1/${path}`, {
    method,
    headers: { "x-nomad-token": token, connection: "close" },
    body: Buffer.isBuffer(body) ? body : JSON.stringify(body),
  });
const json = async (...args: Parameters<typeof send>) => jsonOf(await send(...args));
const outcome = (...args: Parameters<typeof send>) =>
  send(...args).then(async (each) => `${each.status} ${await each.text()}`);
const pathOf = (image: TestImage, bytes: Buffer): string => `image/${image.digest}/blob/${digestOf(bytes)}`;
const files = (): string[][] => directories.map((each) => (existsSync(each) ? readdirSync(each) : []));
const allHave = (count: number) =>
  until(() => files().every((names) => names.length === count && !names.join().includes("tmp")));
const jobOf = ({ reference: image }: TestImage) => ({
  Job: {
    ID: "web",
    TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "docker", Config: { image } }] }],
    Datacenters: ["none"],
  },
});

/** Resolves with the digests that it has uploaded. */
async function push(image: TestImage): Promise<string[]> {
  const sent: string[] = [];
  await until(async () => {
    const { Missing, IsComplete } = await json("PUT", "images/push", image.push);
    for (const bytes of Missing.map((digest) => image.files.get(digest)))
      expect(await outcome("PUT", pathOf(image, bytes), gzipSync(bytes))).toBe("200 ");
    sent.push(...Missing);
    return IsComplete;
  });
  return sent;
}

const afterTime = <T>(check: () => T | Promise<T>) =>
  until(async () => (await check()) || void (await cluster.clock.advance("10s")));

beforeAll(async () => {
  const server = { job_gc_interval: "10s", images: { namespace_max_mb: 5, gc_threshold: "1m" } };
  cluster = await createCluster({ servers: 3, acl: true, configuration: { server } });
  const selves = await Promise.all(cluster.servers.map(({ api }) => api.get("/v1/agent/self")));
  directories = selves.map(({ data }) => join(data.config.DataDir, "images"));
});

afterAll(() => cluster?.stop());

test("an interrupted push changes nothing, the next one continues it, and a returning server catches up", async () => {
  const [base, code] = IMAGE.layers;
  await until(() => json("PUT", "images/push", IMAGE.push));
  expect(await outcome("PUT", pathOf(IMAGE, code), gzipSync(code))).toBe("200 ");
  const headers = { "x-nomad-token": cluster.token };
  const upload = request(`${cluster.address}/v1/${pathOf(IMAGE, base)}`, { method: "PUT", headers });
  upload.on("error", () => undefined).write(gzipSync(base).subarray(0, 1_000_000));
  await until(() => files().flat().length === 2);
  upload.destroy();
  await until(() => files().flat().length === 1);
  expect(await outcome("PUT", "jobs", jobOf(IMAGE))).toMatch(/^400 .*does not have the image/);
  const leader = await cluster.leader();
  const away = cluster.servers.find((server, at) => server !== leader && files()[at].length === 0)!;
  await away.stop();
  expect(await push(IMAGE)).toEqual([IMAGE.digest, digestOf(base)]);
  await json("PUT", "jobs", jobOf(IMAGE));
  await away.start();
  await allHave(3);
});

test("a token of another namespace gains nothing from the digests", async () => {
  await outcome("PUT", "namespace/team", { Name: "team" });
  await outcome("PUT", "acl/policy/team", { Name: "team", Rules: 'namespace "team" { policy = "write" }' });
  const { SecretID: token } = await json("PUT", "acl/token", { Type: "client", Policies: ["team"] });
  const [{ ID }] = await json("GET", "nodes");
  for (const path of ["images", `node/${ID}/image/${IMAGE.digest}`, `node/${ID}/${pathOf(IMAGE, IMAGE.config)}`])
    expect(await outcome("GET", path, undefined, token)).toMatch(/^403/);
  expect(await outcome("PUT", pathOf(IMAGE, IMAGE.config), gzipSync(IMAGE.config), token)).toMatch(/^403/);
  expect(await json("PUT", "images/push?namespace=team", IMAGE.push, token)).toEqual({
    Missing: [...IMAGE.files.keys()],
    IsComplete: false,
  });
  expect(await outcome("PUT", "jobs?namespace=team", jobOf(IMAGE), token)).toMatch(/^400 .*does not have the image/);
});

test("bad input is refused with its reason", async () => {
  const image = imageOf(layerOf("other"));
  const [layer] = image.layers;
  const twice = Buffer.from('{"rootfs":{"diff_ids":[]},"RootFS":{"diff_ids":[]}}').toString("base64");
  for (const [change, expected] of [
    [{ Name: "../App" }, /^400 .*its name/],
    [{ Config: twice, LayerBytes: [] }, /^400 .*one list/],
    [{ LayerBytes: [-1] }, /^400 .*size of each layer/],
    [{ LayerBytes: [3_000_000] }, /^413 .*the limit is 5 MB/],
    [{}, /^200/],
  ] as const)
    expect(await outcome("PUT", "images/push", { ...image.push, ...change })).toMatch(expected);
  expect(await outcome("PUT", pathOf(image, layer), layer)).toMatch(/^400 .*gzip/);
  expect(await outcome("PUT", pathOf(image, layer), gzipSync(Buffer.alloc(9_000_000)))).toMatch(
    /^400 .*does not match/,
  );
  expect(await outcome("PUT", pathOf(image, layerOf("unlisted")), gzipSync(layerOf("unlisted")))).toMatch(/^404/);
  await allHave(3);
});

test("an image that all servers have lost is a problem until it is pushed again", async () => {
  const isListed = async () => (await json("GET", "problems")).Problems.some(({ ID }) => ID === "image/default/app");
  for (const directory of directories) rmSync(directory, { recursive: true });
  await afterTime(isListed);
  expect(await push(IMAGE)).toHaveLength(3);
  await afterTime(async () => !(await isListed()));
  await allHave(3);
});

test("a restored snapshot finds the files of an image that was collected since, and later they are deleted", async () => {
  const snapshot = Buffer.from(await (await send("GET", "operator/snapshot")).arrayBuffer());
  await json("DELETE", "job/web?purge=true");
  await afterTime(async () => (await json("GET", "images")).Images.length === 0);
  expect(await outcome("PUT", "operator/snapshot", snapshot)).toBe("200 ");
  expect((await json("GET", "images")).Images).toContainEqual(
    expect.objectContaining({ Reference: IMAGE.reference, IsUsed: true }),
  );
  expect(await push(IMAGE)).toEqual([]);
  await json("DELETE", "job/web?purge=true");
  await afterTime(() => files().flat().length === 0);
});

test("a server whose disk is full passes an upload on, also after one that was broken off", async () => {
  const room = jest.spyOn(BlobFiles.prototype, "hasRoom").mockImplementation(async function () {
    return this.options.directory !== directories[0];
  });
  const headers = { "x-nomad-token": cluster.token, connection: "close" };
  const urlOf = (bytes: Buffer): string => `${cluster.servers[0].address}/v1/${pathOf(IMAGE, bytes)}`;
  await json("PUT", "images/push", IMAGE.push);
  const upload = request(urlOf(IMAGE.layers[0]), { method: "PUT", headers });
  upload.on("error", () => undefined).write(gzipSync(IMAGE.layers[0]).subarray(0, 1_000_000));
  await until(() => files().flat().length === 1);
  upload.destroy();
  await until(() => files().flat().length === 0);
  for (const bytes of IMAGE.files.values())
    expect(await (await fetch(urlOf(bytes), { method: "PUT", headers, body: gzipSync(bytes) })).text()).toBe("");
  expect(await push(IMAGE)).toEqual([]);
  expect(files().map(({ length }) => length)).toEqual([0, 3, 3]);
  room.mockRestore();
});

test("servers that would take no layer are a problem, once the cluster stores images", async () => {
  await cluster.stop();
  cluster = await createCluster({ acl: true, configuration: { client: { disk_min_free_mb: 100_000_000 } } });
  const find = async () => (await json("GET", "problems")).Problems.find(({ ID }) => ID === "disk/servers/images");
  await json("PUT", "images/push", IMAGE.push);
  expect(await outcome("PUT", pathOf(IMAGE, IMAGE.config), gzipSync(IMAGE.config))).toMatch(/^409 .*no room/);
  expect(await afterTime(find)).toMatchObject({
    Severity: "warning",
    Summary: expect.stringContaining("No new image can be pushed"),
    Detail: expect.stringContaining("images leave 200000000 MB free"),
  });
});
