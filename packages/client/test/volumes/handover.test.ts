import { existsSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { HostVolumes } from "../../src/volumes/host-volumes.js";

const [OLD, NEW] = ["a", "b"].map((digit) => `${digit.repeat(8)}-0000-0000-0000-000000000000`);

test("a node offers only a filled volume, and a former leader or an older state cannot undo the switch", async () => {
  const directory = mkdtempSync(join(tmpdir(), "steppe-volumes-"));
  // Each call is to a restarted agent.
  const open = () => HostVolumes.open({ directory, volumesDirectory: directory, onChange: () => undefined });
  const offered = async () => Object.values((await open()).fingerprint({}, null).HostVolumes ?? {}).map(({ ID }) => ID);
  const handOver = async (ID: string, State: string) => (await open()).handOver({ ID, Name: "data", State });
  const writes: number[] = [];
  const fill = async (index: number) => (await open()).fill(NEW, index, () => Promise.resolve(void writes.push(index)));
  await (await open()).create({ ID: OLD, Name: "data", PluginID: "mkdir", Parameters: null, HostPath: "" });

  await fill(1);
  await expect((await open()).fill(NEW, 2, () => Promise.reject(new Error("killed")))).rejects.toThrow("killed");
  await expect(handOver(NEW, "activating")).rejects.toThrow("has not been filled");
  await fill(2);
  await fill(2);
  await expect(fill(1)).rejects.toThrow();
  expect(await offered()).toEqual([OLD]);

  await handOver(OLD, "retired");
  await handOver(NEW, "activating");
  await expect(fill(3)).rejects.toThrow();
  await handOver(OLD, "activating");
  for (const id of [OLD, NEW]) await handOver(id, "discarded");
  expect([writes, await offered(), [OLD, NEW].every((id) => existsSync(join(directory, id)))]).toEqual([
    [1, 2],
    [NEW],
    true,
  ]);
});
