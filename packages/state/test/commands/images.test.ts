import { expect, test } from "@jest/globals";

import { imageOf, layerOf, type TestImage } from "../../../../test/support/images/archives.js";
import { encodeCommand, imageKey } from "../../src/index.js";
import { groups, job, TestStore } from "../fixtures.js";

const HOUR_MS = 3_600_000;
const [A, B, C] = ["a", "b", "c"].map((name) => imageOf(layerOf("base", 50_000), layerOf(name, 10_000)));

const begin = (store: TestStore, { digest: Digest, blobs: Blobs }: TestImage, PushMs = 0, Namespace = "default") =>
  store.run("imageBegin", { image: { Namespace, Digest, Name: "app", Blobs, PushMs }, limitBytes: 75_000 });
const push = (...args: Parameters<typeof begin>) => args[0].run("imageComplete", { image: begin(...args) });
const payloadOf = (image: string, change = {}) => ({
  job: job({
    TaskGroups: [{ ...groups("g")[0], Tasks: [{ Name: "t", Resources: {}, Config: { image } }] }],
    ...change,
  }),
  evaluation: null,
});
const register = (store: TestStore, image: string, change = {}) => store.run("jobRegister", payloadOf(image, change));
const digests = (store: TestStore) => new Set([...store.scan("images")].map(({ Digest }) => Digest));
const collect = (store: TestStore) =>
  store.run("imagesCollect", { keys: [...store.scan("images")].map(imageKey), pushedBeforeMs: 1 });

test("a job names only a complete image of its own namespace, and not one of a deleted namespace", () => {
  const store = new TestStore();
  const create = () => store.run("namespaceUpsert", { namespaces: [{ Name: "team", Quota: "" }] });
  create();
  begin(store, A);
  push(store, A, 0, "team");
  expect(() => register(store, A.reference)).toThrow('namespace "default" of region global does not have the image');
  expect(() => register(store, `docker://${A.reference}`)).toThrow("does not have the image");
  expect(() => register(store, "steppe.invalid/app:1")).toThrow("is not a reference");
  store.run("namespaceDelete", { names: ["team"] });
  create();
  expect(() => register(store, A.reference, { Namespace: "team" })).toThrow("does not have the image");
  expect(begin(store, A, 0, "team").IsComplete).toBe(false);
});

test("an entry of an older leader is applied as the older servers apply it", () => {
  const store = new TestStore();
  store.apply([
    { index: store.appliedIndex + 1, term: 1, data: encodeCommand("jobRegister", payloadOf(A.reference), 7) },
  ]);
  expect(store.count("jobs")).toBe(1);
});

test("an image stays for as long as a version to revert to names it", () => {
  const store = new TestStore();
  push(store, A);
  register(store, A.reference);
  register(store, "redis");
  collect(store);
  expect(digests(store)).toEqual(new Set([A.digest]));
  for (let Priority = 1; Priority <= 10; Priority++) register(store, "redis", { Priority });
  collect(store);
  expect(() => register(store, A.reference)).toThrow("does not have the image");
});

test("a collection spares an image that was pushed again, and a push that it has overtaken begins anew", () => {
  const store = new TestStore();
  push(store, A);
  push(store, A, 5);
  const image = begin(store, B);
  collect(store);
  expect(digests(store)).toEqual(new Set([A.digest]));
  begin(store, B);
  expect(store.run("imageComplete", { image })).toBe(false);
});

test("a full namespace gives up only unused images that are older than an hour", () => {
  const store = new TestStore();
  for (const image of [A, B]) push(store, image);
  register(store, A.reference);
  expect(() => push(store, C, HOUR_MS / 2)).toThrow("raise server.images.namespace_max_mb");
  push(store, C, 2 * HOUR_MS);
  expect(digests(store)).toEqual(new Set([A.digest, C.digest]));
});
