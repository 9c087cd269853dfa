import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { createBase, NOMAD_OBJECTS, readBack } from "../../support/peers/nomad-objects.js";
import { startPeer } from "../../support/peers/peer.js";
import { startSingleAgent, type Target } from "../../support/peers/target.js";

unlessMissing(missingPrograms("nomad")).describe("what is read back equals the real Nomad's", () => {
  let nomad: Target;
  let steppe: Target;

  beforeAll(async () => {
    nomad = await startPeer("nomad", { acl: { enabled: true } }, { token: "3c5b1d0e-7a42-4f96-8b1d-52e9a6c40f77" });
    steppe = await startSingleAgent(true);
    await Promise.all([createBase(nomad), createBase(steppe)]);
  });
  afterAll(() => Promise.all([nomad?.stop(), steppe?.stop()]));

  test.each(Object.entries(NOMAD_OBJECTS))("%s", async (_name, object) => {
    // Steppe also has the fields of later versions of Nomad.
    expect(await readBack(steppe, object, "some text")).toMatchObject(await readBack(nomad, object, "some text"));
  });
});
