import { createHook } from "node:async_hooks";
import { tmpdir } from "node:os";

import { expect, test } from "@jest/globals";
import { PROBLEM_INTERVAL_MS } from "@steppe/leader";

import { TestServer } from "../../nomad/test/handlers/fixture.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { ServerProblems } from "../src/server/problems.js";

test("an idle server makes one request to its disk in each interval", async () => {
  const clock = new ManualClock();
  const parts = { clock, directory: { path: tmpdir() }, configuration: { settings: { client: {} } } };
  const stop = new ServerProblems(parts, new TestServer(clock).context, { routes: new Map() }).start(undefined);
  // The first interval also reads the record of the last alert.
  await clock.pass(PROBLEM_INTERVAL_MS);
  let requests = 0;
  const hook = createHook({ init: (_id, type) => void (requests += Number(type === "FSREQPROMISE")) }).enable();
  clock.advance(PROBLEM_INTERVAL_MS);
  hook.disable();
  await stop();
  expect(requests).toBe(1);
});
