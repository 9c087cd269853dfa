// Preloaded into an agent by the tests: its wall clock is ahead of the machine's by as many milliseconds as the file
// CLOCK_OFFSET_FILE says, and jumps when the file changes. The monotonic clock stays what it is, as on a real machine.
import { readFileSync } from "node:fs";

const RealDate = Date;
let offsetMs = 0;

function look() {
  try {
    offsetMs = Number(readFileSync(process.env.CLOCK_OFFSET_FILE, "utf8"));
  } catch {
    offsetMs = 0;
  }
}

globalThis.Date = class Date extends RealDate {
  constructor(...values) {
    if (values.length === 0) super(RealDate.now() + offsetMs);
    else super(...values);
  }

  static now() {
    return RealDate.now() + offsetMs;
  }
};

look();
setInterval(look, 50).unref();
