import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { HostVolumeReport, Node } from "@steppe/structs";
import { afterEach, beforeEach, expect, jest, test } from "@jest/globals";

import type { NodeRequest } from "../../src/http/message.js";
import { volumeOperations } from "../../src/http/volume-operations.js";
import { HostVolumes } from "../../src/volumes/host-volumes.js";
import { MkdirPlugin } from "../../src/volumes/mkdir-plugin.js";

let directory: string;
let changes: number;
let volumes: HostVolumes;
const ID = "0a1b2c3d-0000-4000-8000-000000000001";
const OTHER = "0a1b2c3d-0000-4000-8000-000000000002";

const open = (): Promise<HostVolumes> =>
  HostVolumes.open({
    directory: join(directory, "state"),
    volumesDirectory: join(directory, "volumes"),
    onChange: () => changes++,
  });

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "steppe-volumes-"));
  changes = 0;
  volumes = await open();
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

async function order(operation: string, body: object): Promise<HostVolumeReport> {
  const bytes = Buffer.from(JSON.stringify(body));
  const request = { readBody: () => Promise.resolve(bytes) } as unknown as NodeRequest;
  const answer = await volumeOperations(volumes)[`${operation}NodeVolume`]?.(request);
  return JSON.parse(String(answer?.body)) as HostVolumeReport;
}

const create = (fields: object = {}) => order("create", { ID, Name: "data", PluginID: "mkdir", ...fields });
const shown = (configured: Node["HostVolumes"] = null): Node =>
  volumes.fingerprint({ Attributes: {}, HostVolumes: configured } as unknown as Node, configured);

test("a volume is a directory with the mode that was asked for, in the node's fingerprint, also after a restart", async () => {
  const { HostPath, CapacityBytes } = await create({ Parameters: { mode: "0750" } });
  expect(statSync(HostPath).mode & 0o777).toBe(0o750);
  expect(CapacityBytes).toBeGreaterThan(0);
  expect(changes).toBe(1);
  volumes = await open();
  expect(shown().HostVolumes).toEqual({ data: { Name: "data", Path: HostPath, ReadOnly: false, ID } });
  expect(shown().Attributes?.["plugins.host_volume.mkdir.version"]).toBeDefined();
});

test("an order that comes again finds what is there", async () => {
  const first = await create();
  writeFileSync(join(first.HostPath, "kept"), "");
  expect((await create()).HostPath).toBe(first.HostPath);
  expect(existsSync(join(first.HostPath, "kept"))).toBe(true);
  await expect(create({ ID: OTHER })).rejects.toMatchObject({ code: "volumeNameTaken" });
});

test("what is deleted is gone, with what was in it; what was registered is only forgotten", async () => {
  const made = await create();
  const own = join(directory, "own");
  mkdirSync(own);
  await order("register", { ID: OTHER, Name: "own", HostPath: own });
  expect(Object.keys(shown().HostVolumes ?? {})).toEqual(["data", "own"]);
  await order("delete", { ID });
  await order("delete", { ID: OTHER });
  await order("delete", { ID: OTHER });
  expect([existsSync(made.HostPath), existsSync(own), shown().HostVolumes]).toEqual([false, true, null]);
});

test("a full disk does not keep a volume's files from being deleted", async () => {
  const { HostPath } = await create();
  writeFileSync(join(HostPath, "large"), "data");
  // A write through this link fails with ENOSPC.
  const temporary = join(directory, "state/host-volumes.json.copy.tmp");
  symlinkSync("/dev/full", temporary);
  await expect(order("delete", { ID })).rejects.toThrow("ENOSPC");
  expect([existsSync(HostPath), shown().HostVolumes]).toEqual([false, null]);
  rmSync(temporary);
  await order("delete", { ID });
  volumes = await open();
  expect(shown().HostVolumes).toBeNull();
});

test("a deletion that was interrupted offers the volume no more, and is finished by the next request", async () => {
  const { HostPath } = await create();
  const failing = jest.spyOn(MkdirPlugin.prototype, "delete").mockRejectedValue(new Error("interrupted"));
  await expect(order("delete", { ID }).finally(() => failing.mockRestore())).rejects.toThrow("interrupted");
  volumes = await open();
  expect([existsSync(HostPath), shown().HostVolumes]).toEqual([true, null]);
  await order("delete", { ID });
  expect(existsSync(HostPath)).toBe(false);
});

test("a volume of the configuration stands above a made one of the same name", async () => {
  await create();
  const configured = { data: { Name: "data", Path: "/srv", ReadOnly: true, ID: "" } };
  expect(shown(configured).HostVolumes).toEqual(configured);
});

test.each([
  ["another plugin", { PluginID: "zfs" }],
  ["an unknown parameter", { Parameters: { size: "1G" } }],
  ["a mode that is none", { Parameters: { mode: "rwx" } }],
  ["an ID that leads elsewhere", { ID: "../../../../etc/steppe-volume-test-00000" }],
])("%s is refused, and nothing is made", async (_, fields) => {
  await expect(create(fields)).rejects.toMatchObject({ status: 400 });
  expect([shown().HostVolumes, changes]).toEqual([null, 0]);
});

test("what is to be registered must be there", async () => {
  for (const HostPath of ["relative", join(directory, "nothing")])
    await expect(order("register", { ID, Name: "x", HostPath })).rejects.toMatchObject({ code: "volumePath" });
});
