import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { OnlyCopySite } from "../../support/machines/only-copy-site.js";
import { missingForSite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";

unlessMissing(missingForSite).describe("a service's only copy outlasts its agent's return", () => {
  let site: OnlyCopySite;

  beforeAll(async () => {
    site = await OnlyCopySite.start();
  });
  afterAll(() => site?.destroy());

  test.each([
    ["app", "nothing else happens", { returns: true }],
    ["nginx", "nothing else happens", { returns: true }],
    ["app", "the agent has left just after its start", { restartsFirst: true, returns: true }],
    ["app", "the node is drained", { isDrained: true, returns: true }],
  ])("%s, if %s meanwhile", async (service, _event, meanwhile) => {
    expect(await site.failuresWithoutAgent(service, meanwhile)).toEqual([]);
  });
});
