import { expect, test } from "@jest/globals";

import { HostNames } from "../../src/volumes/host-names.js";
import { temporaryDirectory } from "../fixtures.js";

const SHARED = { Source: "data", AccessMode: "single-node-multi-writer" };
const OWN = { Source: "data", AccessMode: "single-node-single-writer" };

/** Each call has a new agent. */
function choose(directory: string, ID: string, Name: string, volume?: object, held?: string, Namespace = "default") {
  const allocation = { ID, Name, Namespace, Job: { Type: "service" } };
  return new HostNames(directory).choose(allocation, { Volumes: volume ? { data: volume } : null }, held);
}

test("the name that 0.2.0 gave a copy with storage goes to its replacements, also after a rename", async () => {
  const node = await temporaryDirectory();
  await choose(node, "a", "shop.queue[0]", OWN, "f63bfb7f46d8");
  expect(await choose(node, "b", "shop.queue[0]", SHARED)).toBe("f63bfb7f46d8");
  expect(await choose(node, "c", "shop.broker[0]", OWN)).toBe("f63bfb7f46d8");
  expect(await choose(node, "d", "shop.queue[0]", OWN, undefined, "team")).not.toBe("f63bfb7f46d8");
});

test("a new service has the same name on the node to which its storage is moved", async () => {
  const name = await choose(await temporaryDirectory(), "a", "shop.queue[0]", OWN);
  expect(await choose(await temporaryDirectory(), "b", "shop.queue[0]", OWN)).toBe(name);
});

test("the name that 0.2.0 gave follows a backup to another node, and replaces none there", async () => {
  const [from, to] = [await temporaryDirectory(), await temporaryDirectory()];
  await choose(from, "a", "shop.queue[0]", OWN, "f63bfb7f46d8");
  for (const name of ["no\nhost name", await new HostNames(from).ofVolume("default", "data"), "000000000000"])
    await new HostNames(to).adopt("default", "data", name!);
  expect(await choose(to, "b", "shop.queue[0]", OWN)).toBe("f63bfb7f46d8");
});

test("copies that share a volume, and allocations without storage, have names of their own", async () => {
  const node = await temporaryDirectory();
  const names = [
    await choose(node, "a", "shop.web[0]", SHARED),
    await choose(node, "b", "shop.web[1]", SHARED),
    await choose(node, "c", "shop.worker[0]"),
    await choose(node, "d", "shop.worker[0]"),
  ];
  expect(new Set(names).size).toBe(4);
  expect(await choose(node, "d", "shop.worker[0]")).toBe(names[3]);
});
