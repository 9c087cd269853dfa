// The real Consul has the property that test/quick/consul-read-back.test.ts demands of Steppe.
import { afterAll, beforeAll, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../prerequisite.js";
import { checkReadBack, OBJECT_KINDS, prepareObjects, type Send } from "./consul-objects.js";
import { startPeer } from "./peer.js";
import type { Target } from "./target.js";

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
