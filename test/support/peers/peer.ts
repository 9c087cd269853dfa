// Starts a real Nomad, Consul or Vault from the PATH. By default these programs look for updates, query cloud metadata
// addresses and talk to whatever listens on Consul's port or Docker's socket. The settings here keep them on loopback.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { killProcessesOf, unmountAllIn } from "../leaks.mjs";
import { freePorts } from "../ports.js";
import { notYet, until, witnesses } from "../until.js";
import { Target, waitForConsulNode } from "./target.js";

interface Program {
  /** The words before the configuration files. */
  readonly command: readonly string[];
  readonly configFlag: string;
  /** The API listens on `port`. The next two ports are free too. */
  configure(directory: string, port: number): object;
  waitUntilReady(target: Target): Promise<unknown>;
}

const PROGRAMS = {
  nomad: {
    command: ["agent"],
    configFlag: "-config",
    configure: (directory, port) => ({
      data_dir: join(directory, "data"),
      bind_addr: "127.0.0.1",
      advertise: { http: "127.0.0.1", rpc: "127.0.0.1", serf: "127.0.0.1" },
      ports: { http: port, rpc: port + 1, serf: port + 2 },
      disable_update_check: true,
      consul: { address: "127.0.0.1:1", auto_advertise: false, server_auto_join: false, client_auto_join: false },
      server: { enabled: true, bootstrap_expect: 1 },
      client: {
        enabled: true,
        network_interface: "lo",
        cpu_total_compute: 4000,
        options: {
          "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean",
          // Nomad's Docker driver deletes containers that it does not know, Steppe's too.
          "driver.allowlist": "mock_driver,raw_exec",
          "driver.raw_exec.enable": "true",
        },
      },
    }),
    waitUntilReady: (target) =>
      until(async () => (await target.json<{ Status: string }[]>("GET /v1/nodes"))[0]?.Status === "ready", "a node"),
  },
  consul: {
    command: ["agent"],
    configFlag: "-config-file",
    configure: (directory, port) => ({
      data_dir: join(directory, "data"),
      bind_addr: "127.0.0.1",
      ports: { http: port, server: port + 1, serf_lan: port + 2, serf_wan: -1, dns: -1, grpc: -1 },
      disable_update_check: true,
      server: true,
      bootstrap_expect: 1,
      connect: { enabled: true },
      performance: { raft_multiplier: 1 },
    }),
    waitUntilReady: waitForConsulNode,
  },
  // Vault starts sealed and uninitialized. The test's own configuration names its `storage`.
  vault: {
    command: ["server"],
    configFlag: "-config",
    configure: (_directory, port) => ({
      listener: { tcp: { address: `127.0.0.1:${port}`, tls_disable: true } },
      api_addr: `http://127.0.0.1:${port}`,
      disable_mlock: true,
    }),
    waitUntilReady: (target) => until(() => target.json("GET /v1/sys/seal-status"), "Vault's seal status"),
  },
} satisfies Record<string, Program>;

/**
 * Starts the program, and waits until it takes requests. `config` is merged into the settings above by the program.
 * `options.port` is the first of three free ports, and `options.token` a token that `config` defines or, for Nomad,
 * the secret with which its ACLs are bootstrapped. A Consul with ACLs needs it, whatever its default policy.
 * `options.without` leaves out a block of the settings above, and `options.executable` takes the place of the program.
 * With `options.isReady` false it does not wait, as for a server whose peers are yet to start.
 */
export async function startPeer(
  name: keyof typeof PROGRAMS,
  config: object = {},
  options: { port?: number; token?: string; without?: "server" | "client"; executable?: string; isReady?: false } = {},
): Promise<Target> {
  const program: Program = PROGRAMS[name];
  const directory = mkdtempSync(join(tmpdir(), `${name}-`));
  const port = options.port ?? (await freePorts(3));
  const base = Object.entries(program.configure(directory, port)).filter(([key]) => key !== options.without);
  const flags = [Object.fromEntries(base), config].map((content, index) => {
    const file = join(directory, `${index}.json`);
    writeFileSync(file, JSON.stringify(content));
    return `${program.configFlag}=${file}`;
  });
  // The environment is not inherited: NOMAD_ADDR, CONSUL_HTTP_ADDR or a proxy would lead to other machines.
  const env = { PATH: process.env["PATH"], HOME: directory, TMPDIR: directory, CHECKPOINT_DISABLE: "1" };
  let log = "";
  const start = () => {
    const child = spawn(options.executable ?? name, [...program.command, ...flags], {
      env,
      stdio: ["ignore", "pipe", "pipe"],
    });
    for (const output of [child.stdout, child.stderr])
      output.on("data", (chunk) => (log = `${log}${chunk}`.slice(-4000)));
    return { child, closed: once(child, "close") };
  };
  let { child, closed } = start();
  const witness = (): string => `--- the end of the log of ${name}:\n${log}`;
  witnesses.add(witness);

  const target = new Target(`http://127.0.0.1:${port}`, async () => {
    witnesses.delete(witness);
    child.kill("SIGTERM");
    await closed;
    // Nomad's tasks and their executors outlive the agent.
    killProcessesOf(directory);
    unmountAllIn(directory);
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  target.signal = (signal) => void child.kill(signal);
  target.killAndRestart = async (whileDown) => {
    child.kill("SIGKILL");
    await closed;
    await whileDown();
    ({ child, closed } = start());
  };
  target.token = options.token ?? "";
  try {
    if (options.token && name === "nomad")
      await until(() => target.json("PUT /v1/acl/bootstrap", { BootstrapSecret: options.token }), "the ACL bootstrap");
    // A new leader of Consul denies every request, anonymous ones too, until it has created its first tokens.
    if (options.token) await until(() => target.json("GET /v1/acl/token/self").catch(notYet), "a valid token");
    if (options.isReady !== false) await program.waitUntilReady(target);
  } catch (error) {
    await target.stop();
    throw error;
  }
  return target;
}
