import { readdir, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { loadIdentity } from "../src/servers/node-identity.js";
import { random, removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

afterEach(removeTemporaryDirectories);

const REMEDY = "Restore it from a backup, or delete client-id, secret-id and state/node-identity.jwt";

test("a node whose secret is lost refuses to start, and joins as a new node once its ID is deleted", async () => {
  const directory = await temporaryDirectory();
  const first = await loadIdentity(directory, random);
  await rm(path.join(directory, "secret-id"));
  await expect(loadIdentity(directory, random)).rejects.toThrow(`secret-id: it is missing. ${REMEDY}`);
  expect(await readdir(directory)).toEqual(["client-id"]);
  await rm(path.join(directory, "client-id"));
  expect((await loadIdentity(directory, random)).nodeId).not.toBe(first.nodeId);
});

test.each(["client-id", "secret-id"])("a damaged %s is refused with the way out", async (name) => {
  const directory = await temporaryDirectory();
  await loadIdentity(directory, random);
  await writeFile(path.join(directory, name), "");
  await expect(loadIdentity(directory, random)).rejects.toThrow(`${name}: not a UUID. ${REMEDY}`);
});
