import { expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { parseCheck } from "../../src/agent/check-definition.js";
import { CheckRunner } from "../../src/agent/check-runner.js";
import { probe } from "../../src/agent/probes.js";
import { Fields } from "../../src/fields.js";
import { until } from "../../../../test/support/until.js";

test("failures in a row make a check warn first, and critical later", async () => {
  const clock = new ManualClock();
  const runner = new CheckRunner({ clock, random: seededRandom(1), aliasStatus: () => ({ status: "", output: "" }) });
  const given = { Name: "c", TCP: "127.0.0.1:1", Interval: "1s", FailuresBeforeWarning: 2, FailuresBeforeCritical: 4 };
  const statuses: string[] = [];
  const check = runner.start(parseCheck(new Fields(given), "", "", ""), { Status: "passing", Output: "" }, (status) =>
    statuses.push(status),
  );
  for (let looks = 1; looks <= 4; looks++) {
    clock.advance(1000);
    await until(() => statuses.length === looks);
  }
  check.stop();
  expect(statuses).toEqual(["passing", "warning", "warning", "critical"]);
});

test.each(["1000h", "1m0.0005s"])("a check with a timeout of %s waits for its command", async (Timeout) => {
  const definition = parseCheck(new Fields({ Name: "c", Args: ["sleep", "0.1"], Interval: "1s", Timeout }), "", "", "");
  expect((await probe(definition, new AbortController().signal)).status).toBe("passing");
});
