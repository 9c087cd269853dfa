import { createCipheriv } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";
import { emptyConfState, EntryType } from "raft-ts";

import { openLogStore } from "../src/log-store.js";
import { withDirectory } from "./temporary-directory.js";

const KIB = 1024;
const incompressible = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(
  Buffer.alloc(256 * KIB),
);
const sizeOf = (path) => readdirSync(path).reduce((sum, name) => sum + statSync(join(path, name)).size, 0);

test("the directory stays within three times what the log keeps, and a snapshot empties it", () =>
  withDirectory(async (path) => {
    const log = await openLogStore(path);
    for (let index = 1; index <= 64; index++) {
      await log.append({ entries: [{ type: EntryType.normal, term: 1, index, data: incompressible }] });
      if (index % 16 !== 0) continue;
      await log.compact(index - 8);
      expect(sizeOf(path)).toBeLessThan(3 * log.bytesSinceCompaction);
    }
    await log.append({ snapshot: { index: 100, term: 1, confState: emptyConfState } });
    expect(sizeOf(path)).toBeLessThan(256 * KIB);
    await log.close();
  }));
