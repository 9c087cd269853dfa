import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";
import { openRowStore } from "@steppe/storage";
import { Level } from "level";

import { withDirectory } from "../../storage/test/temporary-directory.js";
import { loadStoredState } from "../src/server/stored-state.js";

const log = (first: number) => ({ firstIndex: () => first, pendingRestore: undefined });

async function store(directory: string, value = '{"Key":"a"}'): Promise<string> {
  const rows = await openRowStore(join(directory, "state"));
  await rows.write([{ table: "meta", key: "a", value }], 7, {});
  await rows.close();
  return rows.path;
}

const DAMAGES: Record<string, (path: string) => unknown> = {
  "lacks CURRENT": (path) => rmSync(join(path, "CURRENT")),
  "has a row that does not parse": async (path) => {
    const database = new Level(path);
    await database.put("00000001/meta\0a", '{"Key"#"a"}');
    await database.close();
  },
};

test.each(Object.entries(DAMAGES))("a state that %s is moved aside if the log has all entries", (_, damage) =>
  withDirectory(async (directory) => {
    const path = await store(directory);
    await damage(path);
    const warnings: string[] = [];
    await expect(loadStoredState(path, log(5), (text) => warnings.push(text))).rejects.toThrow(
      "remove this server's data directory",
    );
    expect([warnings, existsSync(`${path}.damaged`)]).toEqual([[], false]);
    const { rows } = await loadStoredState(path, log(1), (text) => warnings.push(text));
    await rows.close();
    expect([rows.appliedIndex, existsSync(`${path}.damaged`)]).toEqual([0, true]);
    expect(warnings).toEqual([expect.stringMatching(/is damaged: [^;]*; rebuilding the state from the Raft log/)]);
  }),
);

test("a damaged state is moved aside if another server can send a new one", () =>
  withDirectory(async (directory) => {
    const path = await store(directory);
    rmSync(join(path, "CURRENT"));
    const warnings: string[] = [];
    const { rows } = await loadStoredState(path, log(5), (text) => warnings.push(text), { hasOtherServers: true });
    await rows.close();
    expect([rows.appliedIndex, existsSync(`${path}.damaged`)]).toEqual([0, true]);
    expect(warnings).toEqual([expect.stringContaining("rebuilding the state from the leader")]);
  }));

test("an undamaged state that this version cannot load stays where it is", () =>
  withDirectory(async (directory) => {
    const path = await store(directory, "not JSON");
    await expect(loadStoredState(path, log(1), () => undefined)).rejects.toThrow("JSON");
    expect(existsSync(`${path}.damaged`)).toBe(false);
  }));
