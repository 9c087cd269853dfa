import { expect, test } from "@jest/globals";
import { mergeConfiguration, resolveConfiguration } from "@steppe/agent";

import { agentHelp, FLAGS, parseAgentArguments } from "../src/agent-command.js";

const KEY = Buffer.alloc(32, 1).toString("base64");

/** Each flag of `steppe agent`, the setting that it must change, and the value. */
const SETTINGS: [flag: string, path: string, value: unknown][] = [
  ["-dev", "enable_debug", true],
  ["-node=n1", "name", "n1"],
  ["-region=eu", "region", "eu"],
  ["-dc=ams", "datacenter", "ams"],
  ["-bind=127.0.0.2", "bind_addr", "127.0.0.2"],
  ["-data-dir=/srv/a", "data_dir", "/srv/a"],
  ["-log-level=DEBUG", "log_level", "DEBUG"],
  ["-log-json", "log_json", true],
  ["-log-include-location", "log_include_location", true],
  ["-plugin-dir=/srv/p", "plugin_dir", "/srv/p"],
  ["-http-port=1001", "ports.http", 1001],
  ["-rpc-port=1002", "ports.rpc", 1002],
  ["-serf-port=1003", "ports.serf", 1003],
  ["-acl-enabled", "acl.enabled", true],
  ["-server", "server.enabled", true],
  ["-bootstrap-expect=1", "server.bootstrap_expect", 1],
  ["-retry-join=a:1", "server.server_join.retry_join", ["a:1"]],
  ["-join=b:1", "server.server_join.start_join", ["b:1"]],
  ["-retry-interval=7s", "server.server_join.retry_interval", "7s"],
  ["-retry-max=4", "server.server_join.retry_max", 4],
  ["-authoritative-region=us", "server.authoritative_region", "us"],
  [`-encrypt=${KEY}`, "server.encrypt", KEY],
  ["-rejoin", "server.rejoin_after_leave", true],
  ["-client", "client.enabled", true],
  ["-servers=c:1", "client.servers", ["c:1"]],
  ["-node-class=big", "client.node_class", "big"],
  ["-node-pool=gpu", "client.node_pool", "gpu"],
  ["-meta=a=b", "client.meta.a", "b"],
  ["-network-interface=lo", "client.network_interface", "lo"],
  ["-alloc-dir=/srv/l", "client.alloc_dir", "/srv/l"],
  ["-state-dir=/srv/s", "client.state_dir", "/srv/s"],
  ["-host-volumes-dir=/srv/v", "client.host_volumes_dir", "/srv/v"],
  ["-client-intro-token=jwt", "client.intro_token", "jwt"],
  ...Object.entries(FLAGS).flatMap(([name, { takes }]): [string, string, unknown][] => {
    const [, block, key] = /^(consul|vault)-(.*)/.exec(name) ?? [];
    if (block === undefined) return [];
    const text = name === "vault-address" ? "http://127.0.0.1:1" : "127.0.0.1:1";
    const path = `${block}.${key.replaceAll("-", "_")}`;
    return [takes === "nothing" ? [`-${name}`, path, true] : [`-${name}=${text}`, path, text]];
  }),
];

test.each(SETTINGS)("agent %s sets %s", (flag, path, value) => {
  const file = parseAgentArguments([flag]).flags.reduce(mergeConfiguration, {});
  expect(file).toHaveProperty(path, value);
  const base = { server: { enabled: true }, client: { enabled: true } };
  expect(() => resolveConfiguration(mergeConfiguration(base, file), { dev: true, dataDir: "/srv/d" })).not.toThrow();
});

test("-config and -healthy are no settings", () => {
  expect(parseAgentArguments(["-config=a", "-config", "b", "-healthy"])).toEqual({
    dev: false,
    checkOnly: true,
    paths: ["a", "b"],
    flags: [],
  });
});

test("-stop-left-tasks is no setting", () => {
  expect(parseAgentArguments(["-stop-left-tasks=/run/a"])).toMatchObject({ leftTasksFile: "/run/a", flags: [] });
});

test("every flag of the agent has been used", () => {
  const used = [...SETTINGS.map(([flag]) => flag.slice(1).split("=")[0]), "config", "healthy", "stop-left-tasks"];
  expect(used.sort()).toEqual(Object.keys(FLAGS).sort());
});

test("the help has one line for Consul's and Vault's flags, and straight columns", () => {
  const lines = agentHelp()
    .split("\n")
    .filter((line) => line.startsWith("  -"));
  expect(lines.filter((line) => /consul|vault/.test(line))).toHaveLength(1);
  expect(new Set(lines.map((line) => /^ {2}\S.*? {2,}/.exec(line)![0].length)).size).toBe(1);
});
