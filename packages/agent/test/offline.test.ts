import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { encodeCommand } from "@steppe/state";
import { openDataDirectory, openLogStore, openRowStore } from "@steppe/storage";
import { ConfChangeType, encodeConfChange, EntryType } from "raft-ts";

import { entriesOf, openOffline, skipEntry, rowsOf } from "../src/offline.js";

let path = "";

/** What a server leaves on its disk: a member, an empty entry, a command with a secret in it; and a row that has one. */
beforeEach(async () => {
  path = mkdtempSync(join(tmpdir(), "steppe-offline-test-"));
  const directory = await openDataDirectory(path);
  const log = await openLogStore(directory.subdirectory("raft"));
  const server = { id: directory.nodeId, name: "one.global", address: "127.0.0.1:4647" };
  const context = Buffer.from(JSON.stringify(server));
  const confState = { voters: [1], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  const change = encodeConfChange({ version: 1, type: ConfChangeType.addNode, nodeId: 1, context });
  const secret = encodeCommand("metaSet", {
    key: "k",
    value: { SecretID: "hush", Tokens: [{ Secret: "hush" }] },
  } as never);
  await log.append({
    hardState: { term: 2, vote: 1, commit: 3 },
    entries: [
      { term: 1, index: 1, type: EntryType.confChange, data: change },
      { term: 2, index: 2, type: EntryType.normal, data: new Uint8Array(0) },
      { term: 2, index: 3, type: EntryType.normal, data: secret },
    ],
    configuration: { index: 1, confState, context: [server] },
  });
  await log.close();
  const rows = await openRowStore(directory.subdirectory("state"));
  await rows.write([{ table: "meta", key: "k", value: '{"Key":"k","Value":{"SecretID":"hush"}}' }], 3, { meta: 3 });
  await rows.close();
  await directory.close();
});

afterEach(() => rmSync(path, { recursive: true, force: true }));

/** Every file of the log and of the state, with what is in it. */
const contents = (): string[] =>
  ["raft", "state"].flatMap((part) =>
    readdirSync(join(path, part)).map((name) => {
      const bytes = readFileSync(join(path, part, name));
      return `${part}/${name} ${createHash("sha256").update(bytes).digest("hex")}`;
    }),
  );

describe("a server that does not run", () => {
  test("tells its log and its state without secrets, and nothing of it changes", async () => {
    const before = contents();
    const server = await openOffline(join(path, "raft"));
    expect(server.log.initialState().hardState).toEqual({ term: 2, vote: 1, commit: 3 });
    expect([...entriesOf(server)]).toMatchObject([
      { Index: 1, Term: 1, Type: "Configuration", Body: { Server: { name: "one.global" } } },
      { Index: 2, Term: 2, Type: "Noop" },
      {
        ...{ Index: 3, Term: 2, Type: "Command", Command: "metaSet" },
        Body: { key: "k", value: { SecretID: "redacted", Tokens: [{ Secret: "redacted" }] } },
      },
    ]);
    const rows: unknown[] = [];
    for await (const row of rowsOf(server)) rows.push(row);
    expect(rows).toEqual([{ table: "meta", key: "k", row: { Key: "k", Value: { SecretID: "redacted" } } }]);
    await server.close();
    expect(contents()).toEqual(before);
  });

  test("cannot be looked at while it runs, nor started while it is looked at", async () => {
    const running = await openDataDirectory(path);
    await expect(openOffline(path)).rejects.toMatchObject({ code: "directoryInUse" });
    await running.close();
    const server = await openOffline(path);
    await expect(openDataDirectory(path)).rejects.toMatchObject({ code: "directoryInUse" });
    await server.close();
    await (await openDataDirectory(path)).close();
  });

  test("what is no server's directory is refused, and not made into one", async () => {
    const empty = join(path, "empty");
    await expect(openOffline(empty)).rejects.toMatchObject({ code: "directoryMissing" });
    rmSync(join(path, "state"), { recursive: true });
    await expect(openOffline(path)).rejects.toMatchObject({ code: "databaseMissing" });
    expect(readdirSync(path)).not.toContain("empty");
    await (await openDataDirectory(path)).close();
  });

  test("has an entry that cannot be applied passed over; the rest of its log stays", async () => {
    const key = (index: number) => ({
      ...{ term: 2, index, type: EntryType.normal },
      data: encodeCommand("metaSet", { key: `k${index}`, value: index } as never),
    });
    const log = await openLogStore(join(path, "raft"));
    await log.append({ entries: [key(4), key(5), key(6)] });
    await log.close();
    await expect(skipEntry(path, 3)).rejects.toThrow("this server has applied entry 3, and the others will not");
    await expect(skipEntry(path, 7)).rejects.toThrow("has the entries 1 to 6: entry 7 is not there");
    expect(await skipEntry(path, 5)).toMatchObject({ Index: 5, Command: "metaSet", Body: { key: "k5" } });
    const server = await openOffline(path);
    const entries = [...entriesOf(server)].slice(3);
    await server.close();
    expect(entries.map(({ Index, Term, Type }) => [Index, Term, Type])).toEqual([
      [4, 2, "Command"],
      [5, 2, "Noop"],
      [6, 2, "Command"],
    ]);
  });
});
