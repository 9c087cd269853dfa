import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { MemoryDirectories } from "@steppe/linux";
import { parseChecked, withChecksum } from "@steppe/shared/checksum";
import * as fc from "fast-check";

import { readState, writeState } from "../src/state/state-file.js";
import { TaskRecords } from "../src/state/task-records.js";
import { recordingLogger, removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

afterEach(removeTemporaryDirectories);

test("a record is read back as it was written, and not at all after a bit has flipped", async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.nat(), fc.nat(7), (value, position, bit) => {
      const text = withChecksum({ value });
      expect(JSON.stringify(parseChecked(text))).toBe(JSON.stringify({ value }));
      const bytes = Buffer.from(text);
      bytes[position % bytes.length] ^= 1 << bit;
      expect(parseChecked(bytes.toString())).toBeUndefined();
    }),
  );
});

test.each([
  ["a changed letter", (file: string) => writeFileSync(file, readFileSync(file, "utf8").replace("r12", "r13"))],
  ["zeros", (file: string) => writeFileSync(file, "\0\0\0")],
  ["a lost file", (file: string) => rmSync(file)],
])("a state file and its copy repair each other after %s", async (_, damage) => {
  const file = path.join(await temporaryDirectory(), "meta.json");
  await writeState(file, { rack: "r12" });
  for (const damaged of [file, `${file}.copy`, file]) {
    damage(damaged);
    expect(await readState(file, "")).toEqual({ rack: "r12" });
  }
});

test("a state file that is damaged together with its copy is refused with the way out", async () => {
  const file = path.join(await temporaryDirectory(), "meta.json");
  for (const damaged of [file, `${file}.copy`]) writeFileSync(damaged, "\0");
  await expect(readState(file, "the labels are lost")).rejects.toThrow(
    `delete it and ${file}.copy: the labels are lost`,
  );
  for (const damaged of [file, `${file}.copy`]) rmSync(damaged);
  expect(await readState(file, "")).toBeUndefined();
});

test("a task's record outlasts its agent, unless it is damaged, from another boot, or of an unknown allocation", async () => {
  const directory = await temporaryDirectory();
  const { logger, lines } = recordingLogger();
  const open = () => TaskRecords.open({ directory, memory: new MemoryDirectories("a test"), logger });
  const ids = ["kept", "damaged", "rebooted", "unknown"];
  const first = await open();
  for (const id of ids) {
    const record = first.of(id, "t");
    record.part("token").set(id);
    await record.save();
  }
  await first.close();
  const fileOf = (id: string) => path.join(directory, readdirSync(directory).find((name) => name.startsWith(id)) ?? id);
  writeFileSync(fileOf("damaged"), readFileSync(fileOf("damaged"), "utf8").replace("token", "tokem"));
  writeFileSync(fileOf("rebooted"), withChecksum({ boot: "another", parts: { token: "rebooted" } }));
  const second = await open();
  await second.sweep((id) => id !== "unknown");
  expect(ids.map((id) => second.of(id, "t").part("token").value)).toEqual(["kept", undefined, undefined, undefined]);
  expect(ids.filter((id) => existsSync(fileOf(id)))).toEqual(["kept"]);
  expect(lines.filter((line) => line.includes("a task's record is damaged"))).toHaveLength(1);
});
