import { expect, test } from "@jest/globals";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { withProgressLine } from "../src/progress-line.js";

async function written(isTTY: boolean): Promise<string> {
  let text = "";
  const stream = { isTTY, columns: 10, write: (piece: string) => (text += piece) } as unknown as NodeJS.WriteStream;
  const clock = new ManualClock();
  const work = (show: (line: string) => void): Promise<void> => {
    show("too early");
    clock.advance(2000);
    show("first");
    show("too soon");
    clock.advance(250);
    show("second and too long");
    return Promise.reject(new Error("failed"));
  };
  await expect(withProgressLine(work, stream, clock)).rejects.toThrow("failed");
  return text.replaceAll("\r\u001B[K", "|");
}

test("long work shows one line in a terminal, which is erased before an error, and nothing elsewhere", async () => {
  expect([await written(true), await written(false)]).toEqual(["|first|second an|", ""]);
});
