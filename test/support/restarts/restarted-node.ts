import { execFileSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { seededRandom } from "@steppe/shared";
import { build, stop } from "esbuild";

import { CsiCluster, missingForCsi, volumeRequest } from "../csi/cluster.js";
import { missingBridge } from "../peers/mesh/mesh-cluster.js";
import { startPeer } from "../peers/peer.js";
import { Target } from "../peers/target.js";
import { TestVault } from "../peers/vault-fixture.js";
import { missingPrograms } from "../prerequisite.js";
import { installSmi, smiReport } from "../containers/nvidia-smi.js";
import { SEED } from "../search.js";
import { until, witnesses } from "../until.js";
import { everyHookJob, type JobOptions, MARKER } from "./job.js";

export const missingForRestarts = missingForCsi ?? missingBridge ?? missingPrograms("vault", "consul");

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
/** Long enough for every hook's first attempt. The outcome does not depend on it. */
const OUTAGE_MS = 700;
const DEPENDENCIES = ["servers", "Vault", "Consul"] as const;
export type Dependency = (typeof DEPENDENCIES)[number];

/** A server, a real Vault, a real Consul or none, and a node whose agent is started again whenever it has ended. */
export class RestartedNode {
  readonly #random = seededRandom(SEED);
  readonly #bridge = "again";
  readonly #witness = (): string =>
    `--- starts:\n${this.notes("starts").join("\n")}\n--- steps:\n${this.tried.slice(-8).join("\n")}`;
  #program = "";
  #share = 0;
  #isUpgraded = false;
  #isSupervised = false;
  #supervising: Promise<void> | undefined;

  private constructor(
    readonly cluster: CsiCluster,
    readonly vault: TestVault,
    /** Consul's API, of the real one or of the server. */
    readonly consul: Target,
    readonly hasExternalConsul: boolean,
  ) {}

  /** `share`: of the steps at which the agent is ended. `program`: an earlier release, which is the first agent. */
  static async start(options: { externalConsul: boolean; share: number; program?: string }): Promise<RestartedNode> {
    const vault = await TestVault.start();
    const config = { vault: { enabled: true, address: vault.api.address } };
    const cluster = await CsiCluster.start([
      { name: "s", region: "global", role: "server", config },
      { name: "n", region: "global", role: "client", config },
    ]);
    const builtIn = new Target(`http://${cluster.agents.agent("s").consul}`, () => Promise.resolve());
    const consul = options.externalConsul ? await startPeer("consul") : builtIn;
    const node = new RestartedNode(cluster, vault, consul, options.externalConsul);
    node.#share = options.share;
    node.#isUpgraded = options.program !== undefined;
    await node.#setUp(options.program).catch(async (error: unknown) => {
      await node.dispose();
      throw error;
    });
    return node;
  }

  get dataDir(): string {
    return this.cluster.agents.agent("n").dataDir;
  }

  /** Each step at which an agent was ended, with the signal and what that agent could not reach at first. */
  get tried(): string[] {
    return readFileSync(this.#path("tried"), "utf8").split("\n").slice(0, -1);
  }

  /** The lines that tasks have appended to a file. */
  notes(name: string): string[] {
    const file = this.#path("notes", name);
    return existsSync(file) ? readFileSync(file, "utf8").split("\n").slice(0, -1) : [];
  }

  /** Each phase has steps of its own. In the phase "" the agent is left alone. */
  enter(phase: string): void {
    writeFileSync(this.#path("phase.new"), phase);
    execFileSync("mv", [this.#path("phase.new"), this.#path("phase")]);
  }

  submit(options: Pick<JobOptions, "tag" | "generation">): Promise<void> {
    const places = { notes: this.#path("notes"), artifacts: this.#path("artifacts") };
    return this.cluster.submit(
      everyHookJob({
        ...options,
        ...places,
        needsRecords: !this.#isUpgraded,
        gpu: !this.#isUpgraded,
        containerCheck: !this.#isUpgraded,
        mesh: !this.hasExternalConsul,
      }),
    );
  }

  async setVariable(name: string, value: string): Promise<void> {
    await this.cluster.send("PUT", `/v1/var/nomad/jobs/${name}`, { Items: { value } });
  }

  /** Registers or removes the one instance of a service that no job runs. */
  async setOutsideService(isPresent: boolean): Promise<void> {
    const instance = { Address: "192.0.2.1", Service: { Service: "outside", Port: 5432 } };
    await this.consul.json(`PUT /v1/catalog/${isPresent ? "register" : "deregister"}`, {
      Node: "outside",
      ...(isPresent && instance),
    });
  }

  /** Ends the agent, and starts the next. That one's own successors get outages at random. */
  async restart(
    signal: "SIGTERM" | "SIGKILL",
    unreachable: readonly Dependency[],
    meanwhile?: () => unknown,
  ): Promise<void> {
    await this.#stopSupervising();
    await this.cluster.agents.kill("n", signal);
    await meanwhile?.();
    this.#startAgent(unreachable);
    this.#isSupervised = true;
    this.#supervising = this.#supervise();
  }

  /** systemd reports that the machine stops when the agent gets its signal. Then the next agent starts. */
  shutDown(meanwhile: () => unknown): Promise<void> {
    writeFileSync(this.#path("stopping"), "");
    return this.restart("SIGTERM", [], () => (rmSync(this.#path("stopping")), meanwhile()));
  }

  async dispose(): Promise<void> {
    try {
      this.enter("");
      if (this.#isSupervised) await this.restart("SIGTERM", []);
      await this.#stopSupervising();
      await this.cluster.dispose();
    } finally {
      witnesses.delete(this.#witness);
      await Promise.all([this.vault.api.stop(), this.consul.stop()]);
      if (existsSync(`/sys/class/net/${this.#bridge}`)) execFileSync("ip", ["link", "delete", this.#bridge]);
      rmSync(`/var/run/cni/${this.#bridge}`, { recursive: true, force: true });
    }
  }

  async #setUp(released: string | undefined): Promise<void> {
    const { cluster, vault } = this;
    for (const name of ["notes", "artifacts", "bin"]) mkdirSync(this.#path(name), { recursive: true });
    chmodSync(this.#path("notes"), 0o777);
    for (const name of ["notes/starts", "tried"]) writeFileSync(this.#path(name), "");
    chmodSync(this.#path("notes/starts"), 0o666);
    const state = `if [ -e ${this.#path("stopping")} ]; then echo stopping; exit 1; fi; echo running`;
    for (const [name, script] of Object.entries({ systemctl: state, "systemd-notify": "" }))
      writeFileSync(this.#path("bin", name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    witnesses.add(this.#witness);
    writeFileSync(this.#path("artifacts/plain"), "plain");
    writeFileSync(this.#path("artifacts/secret"), MARKER);
    writeFileSync(this.#path("artifacts/source"), '{{ with nomadVar "nomad/jobs/backend" }}{{ .value }}{{ end }}');
    this.enter("");
    this.#program = await bundleAgent(this.#path("program"));
    await vault.trust(`http://${cluster.agents.agent("s").http}`);
    await vault.put("secret/data/app/marked", { data: { password: `${MARKER}-of-vault` } });
    const values = { password: `${MARKER}-of-variable`, domain: "one.test", backend: "first", constant: "constant" };
    for (const [name, value] of Object.entries(values)) await this.setVariable(name, value);
    await this.consul.json("PUT /v1/kv/all/key", "first");
    await this.setOutsideService(true);
    this.#configure();
    if (released === undefined) await this.restart("SIGTERM", []);
    else {
      await cluster.agents.kill("n", "SIGTERM");
      cluster.agents.start("n", { program: released });
    }
    await cluster.runPlugin({ id: "plugin", plugin: "mock", type: "monolith", nodes: ["n"] });
    await cluster.send("PUT", "/v1/volume/csi/data/create", volumeRequest("data", "mock"));
  }

  #configure(): void {
    const { file, config } = this.cluster.agents.agent("n") as { file: string; config: { client: object } };
    const client = {
      ...config.client,
      network_interface: "lo",
      cpu_total_compute: 10_000,
      options: { "driver.raw_exec.enable": "true", "driver.allowlist": "raw_exec,exec,mesh_proxy" },
      bridge_network_name: this.#bridge,
      bridge_network_subnet: "10.221.1.0/24",
      bridge_network_subnet_ipv6: "",
      host_volume: { notes: { path: this.#path("notes") } },
      artifact: { allowed_directories: [this.#path("artifacts")] },
    };
    const consul = { consul_api: {}, consul: { enabled: true, address: this.consul.address } };
    writeFileSync(file, JSON.stringify({ ...config, client, ...(this.hasExternalConsul && consul) }));
  }

  #startAgent(unreachable: readonly Dependency[]): void {
    const { agents } = this.cluster;
    const addresses = {
      servers: `http://${agents.agent("s").http}`,
      Vault: this.vault.api.address,
      Consul: this.consul.address,
    };
    const settings = {
      directory: this.#path(),
      seed: SEED,
      share: this.#share,
      unreachablePorts: unreachable.map((name) => Number(new URL(addresses[name]).port)),
      outageMs: OUTAGE_MS,
      description: `without ${unreachable.join(", ") || "nothing"}`,
    };
    // Tasks inherit the agent's environment, which differs each time, as systemd's INVOCATION_ID does.
    const PATH = installSmi(this.#path("bin"), smiReport([0, 1].map((minor) => ({ id: `GPU-${minor}`, minor }))));
    const env = { PATH, CRASH_POINTS: JSON.stringify(settings), AGENT_START: String(agents.startsOf("n")) };
    agents.start("n", { program: this.#program, env: { ...env, NOTIFY_SOCKET: this.#path("notify") } });
  }

  async #supervise(): Promise<void> {
    const { agents } = this.cluster;
    for (;;) {
      await until(() => !this.#isSupervised || !agents.isRunning("n"), "the agent's end", Infinity);
      if (!this.#isSupervised) return;
      this.#startAgent(DEPENDENCIES.filter(() => this.#random.next() < 0.4));
    }
  }

  async #stopSupervising(): Promise<void> {
    this.#isSupervised = false;
    await this.#supervising;
  }

  #path(...names: string[]): string {
    return join(this.cluster.agents.directory, "restarts", ...names);
  }
}

/** The compiled agent behind its crash points, in one file, because it starts a hundred times. */
export async function bundleAgent(directory: string): Promise<string> {
  const outfile = join(directory, "agent.mjs");
  await build({
    stdin: {
      contents: 'import "./test/support/restarts/crash-points.mjs"; import "./packages/cli/dist/process.js";',
      resolveDir: ROOT,
    },
    outfile,
    bundle: true,
    platform: "node",
    format: "esm",
    external: ["classic-level", "msgpackr-extract", "esbuild", "@grpc/grpc-js"],
    banner: {
      js: 'import { createRequire as requireFrom } from "node:module"; const require = requireFrom(import.meta.url);',
    },
    logLevel: "error",
  });
  await stop();
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
  return outfile;
}
