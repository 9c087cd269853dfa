// Each of these texts is valid for `nomad config validate` 1.11.
import { expect, test } from "@jest/globals";

import { configurationWarnings, parseConfiguration } from "../../src/configuration/index.js";

const docker = { plugin: { docker: { config: { volumes: { enabled: true } } } } };

test.each([
  ["client { options { docker.volumes.enabled = true } }", { client: { options: { "docker.volumes.enabled": true } } }],
  ['client { options = { a.b = "1" c = "2" } }', { client: { options: { "a.b": "1", c: "2" } } }],
  ['client { meta { a.0.b-1 = "x"\n x-y.z = "y" } }', { client: { meta: { "a.0.b-1": "x", "x-y.z": "y" } } }],
  ['"plugin" = { "docker" = { config { volumes { enabled = true } } } }', docker],
  ['plugin = { docker "config" { volumes = { enabled = true } } }', docker],
  ['client { host_volume a.b { path = "/a" } }', { client: { host_volume: { "a.b": { path: "/a" } } } }],
  ['server\n{ enabled = "true" }\nacl { enabled = 0 }', { server: { enabled: true }, acl: { enabled: false } }],
  ["client { node_class =\n 5 }", { client: { node_class: "5" } }],
])("%j", (text, wanted) => {
  const asTexts = (value: unknown) => JSON.stringify(value).replaceAll('"true"', "true");
  expect(asTexts(parseConfiguration(text, "a.hcl"))).toBe(asTexts(wanted));
});

test("a server's own data_dir is accepted, with a warning", () => {
  const file = parseConfiguration('server { data_dir = "/a" }', "a.hcl");
  expect(configurationWarnings(file)).toEqual([expect.stringMatching(/^server.data_dir has no effect/)]);
});
