import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";

import { expect, test } from "@jest/globals";
import { parseBlobKey } from "@steppe/structs";

import { imageOf, layerOf, type TestImage } from "../../../test/support/images/archives.js";
import { TestStore } from "../../state/test/fixtures.js";
import { ImageBackups } from "../src/images.js";

const [OLD, NEW] = ["old", "new"].map((name) => imageOf(layerOf("base"), layerOf(name)));
const FILES = new Map([...OLD.files, ...NEW.files]);
const LATER_MS = 2 * 86_400_000;
const { signal } = new AbortController();

function setUp() {
  const state = new TestStore();
  const stored = new Map<string, { id: string; time: string; tags: string[]; bytes: Buffer }>();
  const faults = { truncates: false };
  let count = 0;
  const repository = {
    snapshots: async () => [...stored.values()],
    forget: async (ids) => ids.forEach((id) => stored.delete(id)),
    restoreStream: async (id, _name, output) => void output.write(stored.get(id)!.bytes),
    saveStream: async (name, input, tags) => {
      const [id, isCut] = [String(++count), faults.truncates && name === "image-file"];
      stored.set(id, {
        id,
        time: new Date(count).toISOString(),
        tags,
        bytes: (await buffer(input)).subarray(isCut ? 9 : 0),
      });
      if (isCut) throw new Error("interrupted");
      return id;
    },
  };
  const read = async (key) => Readable.from([FILES.get(parseBlobKey(key)!.Digest)]);
  const backups = new ImageBackups(state, { read }, () => repository);
  const saveOnly = async ({ digest: Digest, blobs: Blobs }: TestImage) => {
    state.run("imagesCollect", { keys: [`default\0${OLD.digest}`], pushedBeforeMs: 1 });
    const image = { Namespace: "default", Name: "app", Digest, Blobs, PushMs: 0 };
    state.run("imageComplete", { image: state.run("imageBegin", { image, limitBytes: 1e6 }) });
    const id = await repository.saveStream("state.snap", Readable.from(["state"]), []);
    return { id, errors: await backups.save(id, signal) };
  };
  const copies = (image: TestImage) =>
    [...image.files.values()].map((file) => [...stored.values()].filter(({ bytes }) => bytes.equals(file)).length);
  return { stored, faults, backups, saveOnly, copies };
}

test("a layer is saved once, and stays for as long as a backup of the state needs it", async () => {
  const { stored, backups, saveOnly, copies } = setUp();
  const first = await saveOnly(OLD);
  await saveOnly(NEW);
  await backups.expire(LATER_MS, signal);
  expect([...copies(OLD), ...copies(NEW)]).toEqual([1, 1, 1, 1, 1, 1]);
  stored.delete(first.id);
  await backups.expire(LATER_MS, signal);
  expect([...copies(OLD), ...copies(NEW)]).toEqual([0, 1, 0, 1, 1, 1]);
});

test("an interrupted upload fails the backup, and the next one does not take it for the file", async () => {
  const { faults, saveOnly, copies } = setUp();
  faults.truncates = true;
  expect((await saveOnly(NEW)).errors).toEqual(["the image app of default is not saved: interrupted"]);
  faults.truncates = false;
  expect((await saveOnly(NEW)).errors).toEqual([]);
  expect(copies(NEW)).toEqual([1, 1, 1]);
});
