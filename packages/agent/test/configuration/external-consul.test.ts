import { expect, test } from "@jest/globals";

import { externalConsul } from "../../src/configuration/external-consul.js";
import { configurationWarnings, validateConfiguration } from "../../src/configuration/index.js";

const address = "127.0.0.1:1";
const consul_api = { enabled: true };

test.each([
  [{}, false, []],
  [{ consul: { address } }, true, []],
  [{ consul: { address, enabled: false } }, false, []],
  [{ consul: { token: "t" } }, false, [/^consul.token has no effect: without consul.address/]],
  [{ consul: { address }, consul_api }, false, [/^consul.address has no effect: .*consul.enabled = true/]],
  [{ consul: { address, enabled: true }, consul_api }, true, []],
  [{ consul: { address, auto_advertise: true, server_auto_join: false } }, true, [/^consul.auto_advertise has no/]],
  [{ consul: { address, adress: "x" } }, true, [/^consul.adress has no effect: there is no such setting/]],
])("%j: external Consul %s", (written, isExternal, warnings) => {
  const file = validateConfiguration(written, "FILE");
  expect(externalConsul(file)?.address).toBe(isExternal ? address : undefined);
  expect(configurationWarnings(file)).toEqual(warnings.map((pattern) => expect.stringMatching(pattern)));
});

test("a server without a node says that it does not use the block", () => {
  expect(configurationWarnings({ server: { enabled: true }, consul: { address } })).toEqual([
    "consul.address has no effect: only nodes contact Consul",
  ]);
});
