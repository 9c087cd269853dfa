import { expect, test } from "@jest/globals";

import { externalConsul } from "../../src/configuration/external-consul.js";
import { configurationWarnings, loneServerWarning, validateConfiguration } from "../../src/configuration/index.js";

const address = "127.0.0.1:1";
const consul_api = { enabled: true };

test.each([
  [{}, false, []],
  [{ consul: { address } }, true, []],
  [{ consul: { address, enabled: false } }, false, []],
  [{ consul: { token: "t" } }, false, [/^consul.token has no effect: without consul.address/]],
  [{ consul: { address }, consul_api }, false, [/^consul.address has no effect: .*consul.enabled = true/]],
  [{ consul: { address, enabled: true }, consul_api }, true, []],
  [{ consul: { address, tags: ["a"], server_auto_join: false } }, true, [/^consul.tags has no/]],
  [{ consul: { address, adress: "x" } }, true, [/^consul.adress has no effect: there is no such setting/]],
])("%j: external Consul %s", (written, isExternal, warnings) => {
  const file = validateConfiguration(written, "FILE");
  expect(externalConsul(file)?.address).toBe(isExternal ? address : undefined);
  expect(configurationWarnings(file)).toEqual(warnings.map((pattern) => expect.stringMatching(pattern)));
});

test.each([
  [{ bootstrap_expect: 3 }, {}, [/^this server waits for 3 servers, and knows no other/]],
  [{}, {}, [/^this server waits for a cluster to join.*bootstrap_expect = 1/]],
  [{ bootstrap_expect: 3 }, { address, server_auto_join: false }, [/^this server waits for 3 servers/]],
  [{ bootstrap_expect: 3 }, { address }, []],
  [{ bootstrap_expect: 3, retry_join: ["exec=list"] }, {}, []],
  [{ bootstrap_expect: 1 }, { address, max_watches: 5 }, [/^consul.max_watches has no effect: only nodes/]],
])("the warnings of a server %j with the block %j", (server, consul, warnings) => {
  const file = validateConfiguration({ server: { enabled: true, ...server }, consul }, "FILE");
  const all = [loneServerWarning(file, file.server.bootstrap_expect ?? 0) ?? [], configurationWarnings(file)].flat();
  expect(all).toEqual(warnings.map((pattern) => expect.stringMatching(pattern)));
});
