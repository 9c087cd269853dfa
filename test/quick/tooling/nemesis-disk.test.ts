import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "@jest/globals";

import { maskedChecksum } from "../../../packages/storage/src/crc32c.js";
import { checkWriteAheadFiles } from "../../../packages/storage/src/write-ahead-log.js";
import { tornRecord } from "../../support/nemesis/disk.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-torn-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** A whole record of so many bytes, header and all. */
function record(bytes: number): Buffer {
  const whole = Buffer.alloc(bytes, 7);
  whole.writeUInt16LE(bytes - 7, 4);
  whole[6] = 1;
  whole.writeUInt32LE(maskedChecksum(whole, 6, bytes), 0);
  return whole;
}

test("the torn tail that the nemesis makes is one wherever in a block it begins", async () => {
  const block = 32 * 1024;
  for (let left = 0; left < 120; left++) {
    const whole = Buffer.concat([record(100), record(block - 100 - left)]);
    writeFileSync(join(directory, "000003.log"), Buffer.concat([whole, tornRecord(whole)]));
    await expect(checkWriteAheadFiles(directory)).resolves.toBeUndefined();
  }
});
