import { expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";

import { identityHook } from "../../../src/hooks/identity/hook.js";

const DAY_S = 86_400;
const encoded = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");

test.each([
  ["all clocks have stepped past its end", 40, 40, true],
  ["only the node's clock has", 40, 0, false],
  ["no clock has stepped", 0, 0, false],
])("a refused identity, when %s, is renewed or not", async (_, nodeDays, serverDays, isRenewed) => {
  let [nodeS, serverS] = [2e9, 2e9];
  const sign = () => {
    const claims = { iat: serverS, exp: serverS + 30 * DAY_S };
    const Expiration = new Date(claims.exp * 1000).toISOString();
    return Promise.resolve({ JWT: `${encoded({ kid: "key" })}.${encoded(claims)}.signature`, Expiration });
  };
  const record = { value: undefined, set: (value) => (record.value = value) };
  const nothing = () => undefined;
  const hook = identityHook({
    signer: { sign, keyIDs: () => Promise.resolve(new Set(["key"])) },
    clock: { ...systemClock, nowMs: () => nodeS * 1000 },
    random: seededRandom(1),
    logger: { warn: nothing },
  }).forTask({
    allocation: { ID: "a" },
    task: { Name: "t", Identity: { Env: true } },
    signal: new AbortController().signal,
    record: () => record,
    ensureAgain: nothing,
    applyNewToken: nothing,
  });
  await hook.ensure();
  const first = hook.token;
  [nodeS, serverS] = [nodeS + nodeDays * DAY_S, serverS + serverDays * DAY_S];
  expect(await hook.renewRevoked()).toBe(isRenewed);
  await hook.ensure();
  expect(hook.token !== first).toBe(isRenewed);
});
