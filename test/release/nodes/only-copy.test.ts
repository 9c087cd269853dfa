import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { OnlyCopySite } from "../../support/machines/only-copy-site.js";
import { missingForSite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";

unlessMissing(missingForSite).describe("a service's only copy is in use until its slow replacement is healthy", () => {
  let site: OnlyCopySite;

  beforeAll(async () => {
    site = await OnlyCopySite.start();
  });
  afterAll(() => site?.destroy());

  test.each([
    ["app", "the agent stays away", {}],
    ["nginx", "the agent stays away", {}],
    ["app", "it is released", { isReleased: true }],
    ["nginx", "it is released", { isReleased: true }],
  ])("%s, if %s meanwhile", async (service, _event, meanwhile) => {
    expect(await site.failuresWithoutAgent(service, meanwhile)).toEqual([]);
  });
});
