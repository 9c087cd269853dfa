import { expect, test } from "@jest/globals";
import { LOG_VERSION } from "@steppe/state";

import { scriptOf, simulateProduct } from "../src/index.js";

test.each([1, 8])("machines shut down under releases and batch work, with seed %i", async (seed) => {
  const steps = Array.from({ length: 16 }, (_, at) => ({
    name: at % 3 === 0 ? "reboot" : "deploy",
    number: at + 1,
    atMs: at * 1000,
  }));
  const script = scriptOf(seed, { jobs: ["import", "web"], servers: 1, seconds: 16 });
  const { violation, story } = await simulateProduct({ ...script, steps, hasSlowStops: true, logVersion: LOG_VERSION });
  expect(violation?.message).toBeUndefined();
  expect(story.join("\n")).toMatch(/(n\d) shuts down.*import\S+ \w+ on \1 is stopped/s);
});

test("the replacement of a last copy starts when its machine begins to shut down", async () => {
  const steps = Array.from({ length: 14 }, (_, at) => ({
    name: at % 4 === 0 ? "scale" : "reboot",
    number: at + 1,
    atMs: at * 3000,
  }));
  const script = scriptOf(14, { jobs: ["web"], servers: 1, seconds: 42 });
  const { violation, story } = await simulateProduct({ ...script, steps, hasSlowStops: true, logVersion: LOG_VERSION });
  expect(violation?.message).toBeUndefined();
  // Other nodes can change their status while the old copy waits for the new one.
  expect(story.join("\n")).toMatch(
    /node (n\d) is silent\n.* (web\S+) \w+ on n\d starts.*\n(?:.* node (?!\1)n\d is \w+\n)*.* \2 \w+ on \1 is stopped/,
  );
});
