import { expect, test } from "@jest/globals";
import type { Setting } from "@steppe/structs/setting";

import { configurationWarnings, resolveConfiguration, SETTINGS } from "../../src/configuration/index.js";
import { describeConfiguration } from "../../src/apis/description.js";
import { usePrivateAddress } from "../private-address.js";

usePrivateAddress();

function* settings(block: Setting, path: readonly string[] = []): Iterable<{ name: string; row: Setting }> {
  const { properties, patternProperties = {} } = block as Record<string, Record<string, Setting> | undefined>;
  const [kind] = Object.values(patternProperties);
  if (kind?.["properties"] !== undefined) yield* settings(kind, path);
  else if (properties === undefined) yield { name: path.join("."), row: block };
  else for (const [name, row] of Object.entries(properties)) yield* settings(row, [...path, name]);
}

// test/cluster/jobs/fields-are-read.test.ts checks that each of them is read.
test("every setting says what it does, or what there is instead", () => {
  const silent = [...settings(SETTINGS)].filter(({ row }) => row.about === "" && row.instead === undefined);
  expect(silent.map(({ name }) => name)).toEqual([]);
  expect([...settings(SETTINGS)].filter(({ row }) => /no effect/i.test(row.about))).toEqual([]);
});

test("every setting without effect gives a warning, unless its value is what the agent does anyway", () => {
  const examples: Record<string, unknown> = { boolean: true, integer: 7, number: 7, string: "1s", array: ["x"] };
  const unused = [...settings(SETTINGS)].filter(({ row }) => row.instead !== undefined);
  expect(unused.length).toBeGreaterThan(60);
  for (const { name, row } of unused) {
    const warnings = (value: unknown) =>
      configurationWarnings(name.split(".").reduceRight((inner, key) => ({ [key]: inner }), value) as object);
    const value = row.always === true ? false : (examples[row["type"] as string] ?? { key: "value" });
    expect(warnings(value)).toEqual([expect.stringContaining(name)]);
    expect(warnings(row.always ?? false)).toEqual([]);
  }
});

test.each([
  [{ ui: { enabled: false } }, "ui has no effect"],
  [{ client: { options: { "driver.whitelist": "docker" } } }, 'client.options."driver.whitelist" has no effect'],
  [{ plugin: { "nomad-driver-lxc": { config: {} } } }, 'plugin "nomad-driver-lxc" has no effect'],
  [{ plugin: { exec: { config: { no_pivot_root: true } } } }, 'no_pivot_root of plugin "exec" has no effect'],
])("%j gives a warning", (file, warning) => {
  expect(configurationWarnings(file)).toEqual([expect.stringContaining(warning)]);
});

test("options that drivers read give no warning", () => {
  const keys = ["driver.raw_exec.enable", "docker.volumes.enabled", "docker.cleanup.image", "env.denylist"];
  expect(configurationWarnings({ client: { options: Object.fromEntries(keys.map((key) => [key, "1"])) } })).toEqual([]);
});

test("agent self shows what is in force, and no secret", () => {
  const secret = "do-not-show";
  const shown = describeConfiguration(
    resolveConfiguration(
      {
        data_dir: "/d",
        server: {
          enabled: true,
          encrypt: secret,
          job_gc_threshold: "3h",
          heartbeat_grace: "1m",
          job_max_priority: 200,
        },
        client: { enabled: true, intro_token: secret, gc_interval: "5m", meta: { rack: 1 } },
        acl: { replication_token: secret },
        tls: { key_file: secret },
        consul_api: { enabled: true, acl_token: secret, dns: { acl_token: secret } },
        controller_api: { enabled: true, registration_token: secret },
      },
      { dev: false },
    ),
  );
  expect(shown).toMatchObject({
    ACL: { ReplicationToken: "<redacted>" },
    Client: { GCInterval: 300e9, GCDiskUsageThreshold: 80, IntroToken: "<redacted>", Meta: { rack: "1" } },
    // Text where Nomad's API has text, nanoseconds where it has a number; what has no effect is not shown as if it had.
    Server: { JobGCThreshold: "3h", EvalGCThreshold: "1h", HeartbeatGrace: 60e9, JobMaxPriority: null },
    TLSConfig: { KeyFile: "<redacted>" },
  });
  expect(JSON.stringify(shown)).not.toContain(secret);
});
