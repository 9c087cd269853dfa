import { parseArgs } from "node:util";

import type { ConfigurationFile } from "@steppe/agent";

import { keyAndValue } from "./flags.js";

/** One flag of `steppe agent`: the kind of value it takes, and the configuration that it sets. */
interface Flag {
  readonly takes: "nothing" | "text" | "number" | "list";
  readonly help: string;
  readonly set?: (value: never) => ConfigurationFile;
}

export const FLAGS: Readonly<Record<string, Flag>> = {
  dev: {
    takes: "nothing",
    help: "server and client in one process, with temporary state",
    // Both roles are enabled even if a configuration file, such as a server's, disables one.
    set: () => ({ enable_debug: true, server: { enabled: true }, client: { enabled: true } }),
  },
  config: { takes: "list", help: "a configuration file or directory; may be repeated" },
  healthy: {
    takes: "nothing",
    help: "only check the agent that runs with this configuration; exit code 0 or 1",
  },
  "stop-left-tasks": {
    takes: "text",
    help: "for steppe-shutdown.service: at a shutdown, only stop the tasks of the agent that left this file",
  },
  node: { takes: "text", help: "the agent's name", set: (name: string) => ({ name }) },
  region: { takes: "text", help: "the region, `global` by default", set: (region: string) => ({ region }) },
  dc: { takes: "text", help: "the datacenter, `dc1` by default", set: (datacenter: string) => ({ datacenter }) },
  bind: { takes: "text", help: "the address to listen on", set: (address: string) => ({ bind_addr: address }) },
  "data-dir": {
    takes: "text",
    help: "the directory for the agent's state",
    set: (path: string) => ({ data_dir: path }),
  },
  "log-level": {
    takes: "text",
    help: "TRACE, DEBUG, INFO, WARN, ERROR or OFF",
    set: (level: string) => ({ log_level: level }),
  },
  "log-json": { takes: "nothing", help: "log lines as JSON", set: () => ({ log_json: true }) },
  "http-port": {
    takes: "number",
    help: "the port of the HTTP API, 4646 by default",
    set: (http: number) => ({ ports: { http } }),
  },
  "rpc-port": {
    takes: "number",
    help: "the port for requests between servers, 4647 by default",
    set: (rpc: number) => ({ ports: { rpc } }),
  },
  "serf-port": {
    takes: "number",
    help: "the port for gossip, 4648 by default",
    set: (serf: number) => ({ ports: { serf } }),
  },
  server: { takes: "nothing", help: "act as a server", set: () => ({ server: { enabled: true } }) },
  "bootstrap-expect": {
    takes: "number",
    help: "how many servers to wait for before the first election",
    set: (expect: number) => ({ server: { bootstrap_expect: expect } }),
  },
  "retry-join": {
    takes: "list",
    help: "a server to join, tried until it answers",
    set: (join: string[]) => ({ server: { server_join: { retry_join: join } } }),
  },
  join: {
    takes: "list",
    help: "a server to join, tried once",
    set: (join: string[]) => ({ server: { server_join: { start_join: join } } }),
  },
  "retry-interval": {
    takes: "text",
    help: "how long to wait between attempts to join",
    set: (interval: string) => ({ server: { server_join: { retry_interval: interval } } }),
  },
  "retry-max": {
    takes: "number",
    help: "accepted for compatibility: a server tries to join until one answers",
    set: (max: number) => ({ server: { server_join: { retry_max: max } } }),
  },
  "authoritative-region": {
    takes: "text",
    help: "the region that all regions copy ACLs and namespaces from",
    set: (region: string) => ({ server: { authoritative_region: region } }),
  },
  client: { takes: "nothing", help: "act as a client (node agent)", set: () => ({ client: { enabled: true } }) },
  servers: {
    takes: "list",
    help: "a server for the client to talk to",
    set: (servers: string[]) => ({ client: { servers } }),
  },
  "node-class": {
    takes: "text",
    help: "the client's node class",
    set: (value: string) => ({ client: { node_class: value } }),
  },
  "node-pool": {
    takes: "text",
    help: "the client's node pool",
    set: (value: string) => ({ client: { node_pool: value } }),
  },
  meta: {
    takes: "list",
    help: "metadata of the client, KEY=VALUE",
    set: (pairs: string[]) => ({
      client: { meta: Object.fromEntries(pairs.map((pair) => keyAndValue("meta", pair))) },
    }),
  },
  "network-interface": {
    takes: "text",
    help: "the network interface for tasks",
    set: (value: string) => ({ client: { network_interface: value } }),
  },
  "alloc-dir": {
    takes: "text",
    help: "the directory for allocations",
    set: (path: string) => ({ client: { alloc_dir: path } }),
  },
  "state-dir": {
    takes: "text",
    help: "the directory for the client's state",
    set: (path: string) => ({ client: { state_dir: path } }),
  },
  "plugin-dir": { takes: "text", help: "where plug-ins are", set: (path: string) => ({ plugin_dir: path }) },
  "log-include-location": {
    takes: "nothing",
    help: "accepted for compatibility",
    set: () => ({ log_include_location: true }),
  },
  "acl-enabled": { takes: "nothing", help: "require tokens", set: () => ({ acl: { enabled: true } }) },
  encrypt: {
    takes: "text",
    help: "the gossip key",
    set: (encrypt: string) => ({ server: { encrypt } }),
  },
  rejoin: {
    takes: "nothing",
    help: "accepted for compatibility: a server looks for the others at every start",
    set: () => ({ server: { rejoin_after_leave: true } }),
  },
  "host-volumes-dir": {
    takes: "text",
    help: "the directory for volumes created through the API",
    set: (path: string) => ({ client: { host_volumes_dir: path } }),
  },
  "client-intro-token": {
    takes: "text",
    help: "the client's introduction token",
    set: (token: string) => ({ client: { intro_token: token } }),
  },
  ...compatibilityFlags("consul", {
    text: "address auth ca-file cert-file client-http-check-name client-service-name key-file server-http-check-name server-service-name token",
    nothing: "auto-advertise checks-use-advertise client-auto-join server-auto-join ssl verify-ssl",
  }),
  ...compatibilityFlags("vault", {
    text: "address ca-file ca-path cert-file create-from-role jwt-auth-backend-path key-file namespace tls-server-name token",
    nothing: "allow-unauthenticated enabled tls-skip-verify",
  }),
};

/** Nomad's flags for Consul and Vault. They become settings, and the agent warns about those without effect. */
function compatibilityFlags(program: "consul" | "vault", names: Readonly<Record<"text" | "nothing", string>>) {
  const flags = (Object.keys(names) as (keyof typeof names)[]).flatMap((takes) =>
    names[takes].split(" ").map((name): [string, Flag] => [
      `${program}-${name}`,
      {
        takes,
        help: program === "vault" ? `sets vault.${name.replaceAll("-", "_")}` : "accepted for compatibility",
        set: (value: string | boolean) => ({ [program]: { [name.replaceAll("-", "_")]: value } }),
      },
    ]),
  );
  return Object.fromEntries(flags);
}

export function agentHelp(): string {
  const rows = Object.entries(FLAGS)
    .filter(([name]) => !/^(consul|vault)-/.test(name))
    .map(([name, { takes, help }]) => [`${name}${takes === "nothing" ? "" : "=VALUE"}`, help] as const);
  rows.push(["consul-*, -vault-*", "Nomad's flags: -vault-ca-file sets vault.ca_file, and so on"]);
  const width = Math.max(...rows.map(([name]) => name.length));
  const lines = rows.map(([name, help]) => `  -${name.padEnd(width)}  ${help}`);
  return `Usage: steppe agent [-dev] [-config=FILE_OR_DIR ...] [flags]\n\nStarts an agent: a server, a client (node agent), or both.\nFlags take one or two dashes, and override the configuration files.\n\n${lines.join("\n")}\n`;
}

/** Parses flags as Go does: `-flag` equals `--flag`, and `-flag value` equals `-flag=value`. */
export function parseAgentArguments(args: readonly string[]): {
  dev: boolean;
  paths: string[];
  flags: ConfigurationFile[];
  checkOnly: boolean;
  leftTasksFile: string | undefined;
} {
  const doubled = args
    .map((arg) => (/^-[a-z]/.test(arg) ? `-${arg}` : arg))
    // A switch may have a value: `-rejoin=true`.
    .flatMap((arg) => {
      const [, name = "", value] = /^--([\w-]+)=(true|false)$/.exec(arg) ?? [];
      return FLAGS[name]?.takes !== "nothing" ? [arg] : value === "true" ? [`--${name}`] : [];
    });
  const { values } = parseArgs({
    args: doubled,
    strict: true,
    allowPositionals: false,
    options: Object.fromEntries(
      Object.entries(FLAGS).map(([name, flag]) => [
        name,
        {
          type: flag.takes === "nothing" ? ("boolean" as const) : ("string" as const),
          multiple: flag.takes === "list",
        },
      ]),
    ),
  });
  const flags = Object.entries(values).flatMap(([name, value]) => {
    const flag = FLAGS[name];
    return flag?.set === undefined ? [] : [flag.set((flag.takes === "number" ? Number(value) : value) as never)];
  });
  const [dev, checkOnly] = [values["dev"] === true, values["healthy"] === true];
  const leftTasksFile = values["stop-left-tasks"] as string | undefined;
  return { dev, checkOnly, leftTasksFile, paths: (values["config"] ?? []) as string[], flags };
}

/** Runs an agent until it is stopped, or with -healthy checks a running one. Resolves with the exit code. */
export async function runAgent(args: readonly string[]): Promise<number> {
  const { checkOnly, leftTasksFile, ...parsed } = parseAgentArguments(args);
  const { checkAgentProcess, runAgentProcess, stopLeftTasks } = await import("@steppe/agent");
  if (leftTasksFile !== undefined) return stopLeftTasks(leftTasksFile);
  return checkOnly ? checkAgentProcess(parsed) : runAgentProcess(parsed);
}
