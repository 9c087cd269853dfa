import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { SCENARIOS } from "../../support/peers/scenarios/index.js";
import { startSteppe, type Target } from "../../support/peers/target.js";

describe.each(SCENARIOS)("Steppe responds as recorded from the real $api", ({ api, scenarios }) => {
  let target: Target;
  beforeAll(async () => {
    target = await startSteppe(api);
  });
  afterAll(() => target.stop());

  test.each(scenarios)("$name", async (scenario) => {
    expect(await scenario.run(target)).toEqual(scenario.expected);
  });
});
