import * as fc from "fast-check";

import { parseTimestampMs } from "../src/timestamps.js";

test("agrees with Date on every time and offset", async () => {
  const dates = fc.date({ min: new Date("0001-01-02Z"), max: new Date("9999-12-30Z"), noInvalidDate: true });
  const zones = fc.constantFrom("Z", "+00:00", "+05:30", "-08:00", "+14:00");
  await fc.assert(
    fc.property(dates, zones, (date, zone) => {
      const text = date.toISOString().replace("Z", zone);
      expect(parseTimestampMs(text)).toBeCloseTo(Date.parse(text), 0);
    }),
    { seed: 1 },
  );
});

test.each(["", "2027-01-05", "2027-01-05T10:00:00", "2027-01-05 10:00:00Z"])("%j is no timestamp", (text) => {
  expect(parseTimestampMs(text)).toBeUndefined();
});
