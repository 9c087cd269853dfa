import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { expect, test } from "@jest/globals";
import type { Setting } from "@steppe/structs/setting";

import { resolveConfiguration, SETTINGS } from "../../src/configuration/index.js";
import { describeConfiguration } from "../../src/description.js";

const PACKAGES = fileURLToPath(new URL("../../../", import.meta.url));
/** `gc_interval: duration(`: the table itself. */
const ROW = /^\s*[a-z_]+: \w+\(/gm;
/** Handed on as it is. */
const READ_WHOLE = /^(autopilot|server\.default_scheduler_config)\./;

function* settings(block: Setting, path: readonly string[] = []): Iterable<{ name: string; row: Setting }> {
  const { properties, patternProperties = {} } = block as Record<string, Record<string, Setting> | undefined>;
  const [kind] = Object.values(patternProperties);
  if (kind?.["properties"] !== undefined) yield* settings(kind, path);
  else if (properties === undefined) yield { name: path.join("."), row: block };
  else for (const [name, row] of Object.entries(properties)) yield* settings(row, [...path, name]);
}

test("every setting is read, and says what it does", () => {
  const sources = ["agent", "client", "controller", "consul", "leader", "nomad"].flatMap((name) => {
    const directory = join(PACKAGES, name, "src");
    return readdirSync(directory, { recursive: true, encoding: "utf8" })
      .filter((file) => file.endsWith(".ts"))
      .map((file) => readFileSync(join(directory, file), "utf8"));
  });
  const words = new Set(sources.join("\n").replace(ROW, "").match(/\w+/g));
  const faults = [...settings(SETTINGS)].flatMap(({ name, row }) => {
    if (row.instead !== undefined) return [];
    const isRead = READ_WHOLE.test(name) || words.has(name.split(".").at(-1) ?? "");
    return [
      ...(isRead ? [] : [`${name} is read by nobody: read it, or write unused(TYPE, "what there is instead")`]),
      ...(row.about === "" ? [`${name} does not say what it does: give its row a text`] : []),
    ];
  });
  expect(faults).toEqual([]);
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
        consul_api: { enabled: true, acl_token: secret },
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
