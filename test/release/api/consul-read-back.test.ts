// The real Consul has the property that test/quick/api/consul-read-back.test.ts demands of Steppe.
import { afterAll, beforeAll, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { checkReadBack, OBJECT_KINDS, prepareObjects, type Send } from "../../support/peers/consul-objects.js";
import { startPeer } from "../../support/peers/peer.js";
import type { Target } from "../../support/peers/target.js";

const TOKEN = "7d0c8f0e-3b1a-4c55-9a57-0f6f4f1d2e3b";

let consul: Target;

const send: Send = async (line, body) => {
  const response = await consul.request(line, body);
  const text = await response.text();
  if (!response.ok) throw new Error(`${line}: ${response.status} ${text}`);
  return text === "" ? undefined : JSON.parse(text);
};

unlessMissing(missingPrograms("consul")).describe("the real Consul", () => {
  beforeAll(async () => {
    const acl = { enabled: true, default_policy: "deny", tokens: { master: TOKEN, agent: TOKEN } };
    consul = await startPeer("consul", { primary_datacenter: "dc1", acl }, { token: TOKEN });
    await prepareObjects(send, { newer: false });
  });
  afterAll(() => consul.stop());

  test.each(OBJECT_KINDS.filter((kind) => !kind.isNewer))(
    "$name: what is written is what is read back",
    async (kind) => {
      await checkReadBack(send, kind, { newer: false, runs: 10 });
    },
  );
});
